"""Trains the rows of the leaderboard that have no result yet, and writes docs/leaderboard.md.

    ./bazelw run //experiments:league                  # goes on where it was stopped
    ./bazelw run //experiments:league -- --only=NAME   # one row, again if it has a result
    ./bazelw run //experiments:league -- --quick       # all rows with their settings, and one seed
    ./bazelw run //experiments:league -- --replay=3    # three rows again, to compare their bits

Each row ends as a file in tools/league/results. Flags that are not listed go to
`starling sweep`, such as --jobs=1.
"""

import argparse
import dataclasses
import hashlib
import os
import random
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from tools import debian_python
from tools.league import definition, divisions, finetune, gates, gpu, page, piece, store
from tools.league.definition import Division, Row
from tools.league.program import Program, Refused

Place = tuple[Division, Row]
TASKS = {"images": ("iid", "non_iid", "trouble"), "text": ("rare_exchanges", "every_step")}


def select(all_divisions: Sequence[Division], only: Sequence[str]) -> list[Place]:
    """Returns the rows of these names, or all. A name without a row stands for all NAME.*."""
    unique: dict[tuple[str, str], Place] = {}
    for division in all_divisions:
        for row in division.rows:
            unique.setdefault((division.task.name, row.name), (division, row))
    places = list(unique.values())
    known, wanted = {row.name for _, row in places}, set()
    for name in only:
        found = {name} & known or {other for other in known if other.startswith(name + ".")}
        if not found:
            sys.exit(f"No division has a row {name}. They have {', '.join(sorted(known))}.")
        wanted |= found
    return [place for place in places if not only or place[1].name in wanted]


def smoke(division: Division) -> Division:
    """Returns a division that tries every part of a piece, and finds nothing."""
    task = division.task
    return dataclasses.replace(
        division,
        task=dataclasses.replace(
            task, steps=2 * task.interval, trials=1, extensions=0, seeds=1, validations=2
        ),
    )


@dataclasses.dataclass
class League:
    program: Program
    divisions: Sequence[Division]
    runs: Path
    results: store.Store
    docs: Path | None  # None in a trial, which passes no gates and changes no page
    deadline: float = float("inf")

    def write_page(self) -> None:
        if self.docs:
            page.write(self.divisions, self.results, self.docs)

    def _admit(self, part: piece.Piece) -> None:
        problems = gates.of_entry(part.division, part.row, part.resolve)
        if problems:
            sys.exit("The row breaks the rules:\n  " + "\n  ".join(problems))

    def _failures(self, division: Division) -> list[str]:
        return gates.of_table(division, self.results.trained(division))

    def _anew(self) -> Path:
        """Returns the folder for rows that train again, whose earlier runs must not count."""
        return self.runs / hashlib.sha256(self.program.binary.read_bytes()).hexdigest()[:8]

    def train(self, places: Sequence[Place], again: bool = False) -> None:
        """Trains the rows that have no result, and with `again` the others too."""
        for division, row in places:
            trained = self.results.read(division, row)
            if trained and not again:
                continue
            if time.monotonic() > self.deadline:
                print("The time is up. Start the league again to resume.")
                break
            gated = self.docs and division.name != finetune.NAME
            if gated and not trained and self._failures(division):
                continue  # Its table cannot be shown, and write_page says why.
            print(f"\n== {division.name}: {row.name}", flush=True)
            part = piece.Piece(self.program, division, row, self._anew() if trained else self.runs)
            if gated:
                self._admit(part)
            result = finetune.train(part) if division.name == finetune.NAME else part.train()
            self.results.write(division, row, result)
            print(f"== wrote {self.results.path(division, row)}", flush=True)
            if not any(map(self._failures, self.divisions)):
                self.write_page()
        self.write_page()

    def replay(self, places: Sequence[Place], count: int | None) -> bool:
        """Trains a random seed of `count` rows again, or the first of all. Compares digests."""
        trained = [(place, result) for place in places if (result := self.results.read(*place))]
        if not trained or not 1 <= (1 if count is None else count) <= len(trained):
            sys.exit(
                f"Cannot replay {'any' if count is None else count} of these rows: "
                f"{len(trained)} have a result."
            )
        chosen, same = random.sample(trained, count) if count else trained, 0
        for (division, row), result in chosen:
            index = random.randrange(len(result["seeds"])) if count else 0
            with tempfile.TemporaryDirectory() as runs:
                now = piece.Piece(self.program, division, row, Path(runs)).replay(result, index)
            before = result["seeds"][index]["digest"]
            same += now == before
            print(
                f"== {division.name}, {row.name}, seed {result['definition']['seeds'][index]}: "
                f"the digest is {now}, and the table has {before}",
                flush=True,
            )
        print(f"{same} of {len(chosen)} rows end in the bits of the table")
        return same == len(chosen)


def parse(arguments: Sequence[str]) -> tuple[argparse.Namespace, list[str]]:
    parser = argparse.ArgumentParser(
        description=__doc__,
        allow_abbrev=False,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--starling", required=True, help="the program; Bazel passes its own")
    add("--dir", default="sweeps/league", help="where the runs are")
    add("--only", action="append", default=[], help="a row, and no other")
    add(
        "--division",
        action="append",
        default=[],
        help="a division, and no other",
        choices=[division.name for division in divisions.DIVISIONS],
    )
    add("--task", action="append", default=[], choices=TASKS, help="the divisions of a task")
    add("--minutes", type=float, help="begin no row after this time")
    add("--finetune", action="store_true", help="take the rows that fine-tune DistilGPT-2")
    add("--smoke", action="store_true", help="try rows for a few steps; results stay in --dir")
    add(
        "--set",
        action="append",
        default=[],
        metavar="base.PATH=VALUE",
        help="change the task; results stay in --dir",
    )
    add("--quick", action="store_true", help="replay the first seed of every trained row")
    add("--replay", type=int, metavar="N", help="replay a random seed of N random rows")
    add("--pages", action="store_true", help="only write the page and the GPU tier's configs")
    return parser.parse_known_args(arguments)


def varied(division: Division, settings: Sequence[str]) -> Division:
    """Returns the division with the assignments of --set."""
    task, more = division.task, []
    for setting in settings:
        path, _, value = setting.partition("=")
        if path == "seeds" and value.isdigit():
            task = dataclasses.replace(task, seeds=int(value))
        elif path == "base.train.max_steps" and value.isdigit():
            task = dataclasses.replace(
                task, steps=int(value), validations=max(2, min(task.validations, int(value) // 4))
            )
        elif path.startswith("base."):
            more.append(setting.removeprefix("base."))
        else:
            sys.exit(f"--set={setting}: the league takes seeds=N and base.PATH=VALUE")
    return dataclasses.replace(
        division,
        task=task,
        rows=tuple(dataclasses.replace(row, set=(*row.set, *more)) for row in division.rows),
    )


def run(flags: argparse.Namespace, for_sweep: Sequence[str]) -> None:
    here = Path(os.environ.get("BUILD_WORKING_DIRECTORY", Path.cwd()))
    # Bazel's own path is relative to where the process runs, and a user's to where they stand.
    binary = shutil.which(flags.starling) or shutil.which(here / flags.starling)
    if not binary:
        sys.exit(f"--starling={flags.starling} is no program")
    league = League(
        Program(Path(binary).absolute(), tuple(for_sweep)),
        divisions.DIVISIONS,
        here / flags.dir,
        store.Store(definition.HERE / "results"),
        definition.ROOT / "docs",
    )
    if flags.pages:
        for name, text in gpu.files().items():
            store.replace(definition.HERE / "gpu" / name, text)
        return league.write_page()
    wanted = flags.division + [name for task in flags.task for name in TASKS[task]]
    chosen = [division for division in league.divisions if division.name in wanted or not wanted]
    if flags.finetune:
        source = next(other for other in league.divisions if other.name == finetune.SOURCE)
        tuned = (
            finetune.all_candidates(source)
            if flags.smoke
            else finetune.division(source, league.results.trained(source))
        )
        if not tuned:
            sys.exit(
                "--finetune takes its methods from the finished table of rare exchanges. "
                f"First run the league with --division={source.name}."
            )
        chosen = [tuned]
    if flags.quick or flags.replay is not None:
        same = league.replay(select(chosen, flags.only), flags.replay)
        sys.exit(0 if same or flags.quick else 1)
    if flags.smoke or flags.set:
        chosen = [
            varied(smoke(division) if flags.smoke else division, flags.set) for division in chosen
        ]
        league.runs /= "trial"
        league.results, league.docs = store.Store(league.runs / "results"), None
    if flags.minutes is not None:
        league.deadline = time.monotonic() + 60 * flags.minutes
    league.train(select(chosen, flags.only), again=bool(flags.only))


def main(arguments: Sequence[str]) -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the sweep ends too
    try:
        run(*parse(arguments))
    except KeyboardInterrupt:
        sys.exit("The league has stopped. Start it again to resume.")
    except (Refused, OSError) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    debian_python.use_docs_packages()
    main(sys.argv[1:])
