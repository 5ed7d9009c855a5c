"""Starts Starling."""

import dataclasses
import os
import re
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from tools.league.definition import ROOT, arm

STOPPED = (75, 130)  # exit codes of a sweep that was asked to stop


class Refused(Exception):
    """Starling does not accept a config."""


def flatten(text: str) -> dict[str, str]:
    """Returns the fields of a config, as Starling prints it, by their paths."""
    found, path = {}, []
    for line in map(str.strip, text.splitlines()):
        if line.endswith("{") and not line.startswith("#"):
            path.append(line.split()[0])
        elif line == "}":
            path.pop()
        elif line == "# algorithm_warns: true":
            found["algorithm_warns"] = "true"
        elif field := re.match(r"(\w+): (.*)", line):
            names = [name for name in path if not name.startswith("[")]
            found[".".join([*names, field[1]])] = field[2].strip('"')
    return found


@dataclasses.dataclass(frozen=True)
class Program:
    binary: Path
    sweep_flags: tuple[str, ...] = ()

    def run(self, *words: str, progress: bool = False) -> subprocess.CompletedProcess[str]:
        # Configs name their files relative to the source tree.
        environment = dict(os.environ, BUILD_WORKING_DIRECTORY=str(ROOT))
        return subprocess.run(
            [str(self.binary), *words],
            cwd=ROOT,
            env=environment,
            text=True,
            stdout=subprocess.PIPE,
            stderr=None if progress else subprocess.PIPE,
        )

    def resolve(self, base: str, arms: Mapping[str, Sequence[str]]) -> dict[str, dict[str, str]]:
        """Returns all fields of each arm with their defaults, and the flag "algorithm_warns"."""
        with tempfile.NamedTemporaryFile("w", suffix=".textproto") as file:
            file.write("\n".join([base, *(arm(*named) for named in arms.items())]))
            file.flush()
            done = self.run("train", "--dry_run", "--config=" + file.name)
        if done.returncode != 0:
            raise Refused(done.stderr.strip())
        texts = re.split(r"^# arm .*$", done.stdout, flags=re.MULTILINE)[-len(arms) :]
        return {name: flatten(text) for name, text in zip(arms, texts, strict=True)}

    def sweep(self, text: str, directory: Path) -> None:
        """Runs a sweep, or what is left of it. Ends the program if that is stopped or fails."""
        directory.parent.mkdir(parents=True, exist_ok=True)
        config = directory.with_name(directory.name + ".textproto")
        config.write_text(text, encoding="utf-8")
        # Every commit makes another build, also that of a finished row, so builds are accepted.
        # All processors with AVX2 can compute these bits, and newer ones would choose others.
        done = self.run(
            "sweep",
            f"--config={config}",
            f"--sweep_dir={directory}",
            "--resume",
            "--retry_failed",
            "--accept_build",
            "--cpu=avx2",
            *self.sweep_flags,
            progress=True,
        )
        if done.returncode in STOPPED:
            raise KeyboardInterrupt
        if done.returncode != 0:
            raise SystemExit(
                f"{done.stdout}The sweep in {directory} is not complete; the reason stands above."
            )
