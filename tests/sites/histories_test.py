"""Starts, stops, wipes, backs up and restores three sites in random order.

Whatever the order:
  * No site loses its newest checkpoint, except to a later one of the same history.
  * No site exits while the run goes on, except with 75 on request.
  * The run goes on from no earlier step than the furthest checkpoint of the sites that run.
  * In the end all sites have the same record, and threads repeat the run.

HISTORY_SEED and HISTORY_LENGTH in the environment choose another history.
"""

from __future__ import annotations

import contextlib
import dataclasses
import os
import random
import shutil
import unittest
from collections.abc import Iterator
from pathlib import Path

from tests import starling
from tests.netcluster import sites
from tests.sites import site_run

# This seed has every action, and a site that starts alone although another is further.
SEED = int(os.environ.get("HISTORY_SEED", "40"))
LENGTH = int(os.environ.get("HISTORY_LENGTH", "20"))
ALL = {0, 1, 2}

# A site may train alone, so histories can branch. With full mixing the workers would be equal.
CONFIG = f"""{site_run.PACED} {site_run.GOSSIP}
min_workers: 1
mixing {{ gamma: 0.5 }}
backend {{ name: "tcp" config {{ silence_seconds: 4 }} }}
"""

WEIGHTS = {"stop": 3, "kill": 3, "start": 3, "wipe": 1, "back_up": 2, "restore": 2, "renew": 1}


def draw_actions(seed: int, length: int) -> Iterator[tuple[str, list[int]]]:
    """Yields methods of History with their sites. The last leaves all sites running.

    Some site always keeps a checkpoint, and none runs without a peer that has one, because it would
    wait a minute for the others.
    """
    chance = random.Random(seed)
    running, holders, backed_up = set(ALL), set(ALL), set()

    def shuffled(group: set[int]) -> list[int]:
        return chance.sample(sorted(group), len(group))

    for _ in range(length):
        down = ALL - running
        candidates = {
            "stop": running,
            "kill": running,
            "start": down if running else holders,
            "wipe": down & holders if len(holders) > 1 else set(),
            "back_up": down & holders,
            "restore": down & backed_up,
            "renew": ALL,
        }
        kinds = [kind for kind in WEIGHTS if candidates[kind]]
        (kind,) = chance.choices(kinds, [WEIGHTS[kind] for kind in kinds])
        chosen = shuffled(candidates[kind])
        if kind != "renew":
            del chosen[chance.randint(1, len(chosen)) if kind in ("kill", "start") else 1 :]
        yield kind, chosen
        if kind in ("stop", "kill"):
            running.difference_update(chosen)
        elif kind == "wipe":
            holders.difference_update(chosen)
        elif kind == "back_up":
            backed_up.update(chosen)
        else:
            holders.update(chosen)
            if kind != "restore":
                running.update(chosen)
    if running != ALL:
        yield "start", shuffled(ALL - running)


def losses(folder: Path) -> dict[int, float]:
    lines = site_run.records(folder / "metrics.jsonl")
    return {line["step"]: line["train/loss"] for line in lines if "train/loss" in line}


def own_files(folder: Path, site: int) -> dict[int, Path]:
    """Returns a site's files of checkpoints in a run directory, by step."""
    files = folder.glob(f"checkpoints/step_*/worker_{site}.safetensors")
    return {int(file.parent.name.removeprefix("step_")): file for file in files}


@dataclasses.dataclass(frozen=True)
class Checkpoint:
    site: int
    step: int
    loss: float | None  # It depends on all steps before, and so tells histories apart.
    content: bytes = dataclasses.field(repr=False)

    def is_kept(self, run: Path) -> bool:
        """Whether the site has this checkpoint or one that descends from it, perhaps set aside."""
        with contextlib.suppress(FileNotFoundError):  # The site has moved on; the caller retries.
            for folder in run, *run.glob("earlier/*"):
                for step, file in own_files(folder, self.site).items():
                    if step == self.step and file.read_bytes() == self.content:
                        return True
                    is_later = step > self.step and file.with_name("manifest.json").exists()
                    if is_later and losses(folder).get(self.step) == self.loss:
                        return True
        return False


class History:
    def __init__(self, net: sites.Sites) -> None:
        self.run = site_run.SiteRun(net, CONFIG, flags=site_run.shared_store())
        self.run.patience = 100
        self._running: set[int] = set()
        self._last_members = set(ALL)
        self._backups: dict[int, Path] = {}

    def apply(self, kind: str, chosen: list[int]) -> None:
        spared = ALL.difference(chosen) if kind in ("wipe", "restore") else ALL
        precious = [each for site in sorted(spared) if (each := self._newest(site))]
        for site in self._running:
            assert self.run.processes[site].poll() is None, self.run.logs()
        getattr(self, kind)(chosen)
        self._check_kept(precious)

    def finish(self) -> None:
        precious = [each for site in sorted(ALL) if (each := self._newest(site))]
        assert self.run.finish(30) == [0] * 3, self.run.logs()
        self._check_kept(precious)
        self.run.check_record()

    def start(self, chosen: list[int]) -> None:
        is_left_behind = not self._running and self._last_members.isdisjoint(chosen)
        self._running.update(chosen)
        furthest = max((each.step for each in map(self._newest, self._running) if each), default=0)
        for site in chosen:
            self.run.start(site)
            self.run.await_worker(site)
        if is_left_behind:  # They wait for the last members, until their user accepts a branch.
            command = [self.run.binary, "store", "--site=site", "--give_up"]
            self.run.wait("their wait", lambda: self.run.net.start(chosen[0], command).wait() == 0)
        self._settle()
        # Steps alone would prove nothing: a run that went back would soon pass `furthest` again.
        eras = self.run.records(chosen[0], "eras.jsonl")
        assert eras[-1]["step"] >= furthest, (furthest, eras, self.run.logs())

    def stop(self, chosen: list[int]) -> None:
        (site,) = chosen
        process = self.run.processes[site]
        process.terminate()
        self.run.wait(f"the end of site {site}", lambda: process.poll() is not None)
        assert process.returncode == 75, self.run.logs()
        self._running.remove(site)
        self._settle()

    def kill(self, chosen: list[int]) -> None:
        for site in chosen:
            self.run.net.kill(site)
        self._running.difference_update(chosen)
        self._settle()

    def wipe(self, chosen: list[int]) -> None:
        for site in chosen:
            if self.run.path(site).exists():
                shutil.rmtree(self.run.path(site))

    def back_up(self, chosen: list[int]) -> None:
        for site in chosen:
            self._backups[site] = Path(starling.scratch(), "run")
            shutil.copytree(self.run.path(site), self._backups[site], symlinks=True)

    def restore(self, chosen: list[int]) -> None:
        self.wipe(chosen)
        for site in chosen:
            shutil.copytree(self._backups[site], self.run.path(site), symlinks=True)

    def renew(self, order: list[int]) -> None:
        """Switches all sites off, and starts them with new folders and an empty store."""
        self.kill(order)
        self.run.make_folders(site_run.shared_store())
        held = [each for each in map(self._newest, order) if each]
        furthest = max(each.step for each in held)
        self.start(order)
        # An empty store waits for all, so no other branch has had time to overtake.
        loss = losses(self.run.path(0))[furthest]
        assert any((each.step, each.loss) == (furthest, loss) for each in held), (held, loss)

    def _settle(self) -> None:
        if self._running:
            self._last_members = set(self._running)
            self.run.await_checkpoint(sorted(self._running))

    def _newest(self, site: int) -> Checkpoint | None:
        """Returns the latest committed checkpoint of which the site has its own file."""
        folder = self.run.path(site)
        while True:
            committed = self.run.step(site)
            with contextlib.suppress(FileNotFoundError):  # Later ones have just replaced it.
                files = own_files(folder, site)
                if steps := [step for step in files if step <= committed]:
                    step = max(steps)
                    content = files[step].read_bytes()
                    return Checkpoint(site, step, losses(folder).get(step), content)
                if committed == self.run.step(site):
                    return None

    def _check_kept(self, checkpoints: list[Checkpoint]) -> None:
        for each in checkpoints:
            folder = self.run.path(each.site)
            self.run.wait(str(each), lambda e=each, f=folder: e.is_kept(f), share=0.1)


class HistoriesTest(unittest.TestCase):
    def test_the_newest_history_wins_and_none_is_deleted(self) -> None:
        history = History(self.enterContext(sites.Sites(3)))
        history.start([0, 1, 2])
        for kind, chosen in draw_actions(SEED, LENGTH):
            steps = [history.run.step(site) for site in range(3)]
            print(f"seed {SEED}, checkpoints {steps}: {kind} {chosen}", flush=True)
            history.apply(kind, chosen)
        history.finish()


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
