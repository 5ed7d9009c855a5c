"""A run at emulated sites, started with the commands of docs/sites.md."""

from __future__ import annotations

import json
import re
import shutil
import signal
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from tests import starling
from tests.netcluster import sites

PORTS = range(7470, 7475)

# Every worker has its own objective and noise, so the digest shows who took part in which step.
# ATC sends nothing again after a restart, so the bytes are those of an undisturbed run, too.
CONFIG = """
name: "sites"
workers: 3
topology { name: "ring" }
algorithm { name: "gossip" config { order: ATC } }
optimizer { name: "adam" config { lr: 0.01 } }
model { name: "quadratic" config { dimension: 100 noise: 0.1 } }
dataset { name: "no_data" }
train { local_batch_size: 1 max_steps: 1000000 log_every_steps: 1 }
"""


class SiteRun:
    def __init__(
        self,
        net: sites.Sites,
        config: str,
        binary: str = starling.LIGHT_BINARY,
        flags: Sequence[str] = (),
    ) -> None:
        self.net, self.config, self.binary = net, config, binary
        self.folders = Path(starling.scratch())
        self.processes: dict[int, subprocess.Popen[Any]] = {}
        made = starling.run(
            "sites", f"--out={self.folders}", *flags, "host0", "host1", "host2", binary=binary
        )
        assert made.code == 0, made.err
        for site in range(3):
            self.install(site)

    def install(self, site: int) -> None:
        """Puts on an empty disk what its owner has a backup of."""
        disk = Path(self.net.disk(site))
        shutil.copytree(self.folders / f"host{site}", disk / "site")
        (disk / "mine.textproto").write_text(self.config)

    def start_store(self, site: int) -> subprocess.Popen[Any]:
        return self.net.start(site, [self.binary, "store", "--site=site"])

    def start(self, site: int, *flags: str) -> None:
        command = ["train", "--config=mine.textproto", "--site=site", "--run_dir=run", *flags]
        self.processes[site] = self.net.start(site, [self.binary, *command])

    def start_all(self) -> None:
        for site in range(3):
            self.start(site)

    def train(self, *flags: str) -> list[int]:
        """Runs all sites to their end, and returns the exit codes."""
        for site in range(3):
            self.start(site, *flags)
        return self.codes()

    def codes(self) -> list[int]:
        self.wait("the end", lambda: all(p.poll() is not None for p in self.processes.values()))
        return [process.returncode for _, process in sorted(self.processes.items())]

    def finish(self, steps: int = 10) -> list[int]:
        """Stops an endless run, and lets all sites train it to an end `steps` later."""
        for process in self.processes.values():
            process.send_signal(signal.SIGTERM)
        assert self.codes() == [75] * 3, self.logs()
        return self.train(f"--set=train.max_steps={max(map(self.step, range(3))) + steps}")

    def await_no_processes(self) -> None:
        self.wait("etcd's end", lambda: not any(map(self.net.processes, range(3))), 60)

    def wait(self, what: str, condition: Callable[[], object], seconds: float = 240) -> None:
        assert sites.wait_until(condition, seconds), f"no sign of {what}\n{self.logs()}"

    def await_checkpoint(self, workers: list[int]) -> None:
        """Waits until each of `workers` has a new checkpoint that exactly they have written."""
        before = max(map(self.step, range(3)))
        files = {f"worker_{worker}.safetensors" for worker in workers}

        def has_one(site: int) -> bool:
            assert self.processes[site].poll() is None, self.logs()
            manifest = self.manifest(site)
            written = {name for name in manifest.get("crc64", {}) if name.startswith("worker")}
            return written == files and manifest["step"] > before

        self.wait(f"a checkpoint of {workers}", lambda: all(map(has_one, workers)))

    def logs(self) -> str:
        return "\n".join(f"--- site {i}\n{self.net.log(i)[-2500:]}" for i in range(3))

    def path(self, site: int, name: str = "") -> Path:
        return Path(self.net.disk(site), "run", name)

    def text(self, site: int, name: str) -> str:
        try:
            return self.path(site, name).read_text()
        except FileNotFoundError:
            return ""

    def records(self, site: int, name: str) -> list[Any]:
        return [json.loads(line) for line in self.text(site, name).split("\n")[:-1]]

    def manifest(self, site: int) -> Any:
        last = self.text(site, "checkpoints/last_checkpoint").strip()
        return json.loads(last and self.text(site, f"checkpoints/{last}/manifest.json") or "{}")

    def step(self, site: int) -> int:
        return int(self.manifest(site).get("step", 0))

    def export(self, site: int, *flags: str) -> subprocess.CompletedProcess[Any]:
        command = ["export", "--run_dir=run", "--out=model.safetensors", *flags]
        return self.net.run(site, [self.binary, *command])

    def check_record(self, *flags: str) -> None:
        """All sites have the same gapless record and model, and `threads` repeats the run."""
        summary = json.loads(self.text(0, "summary.json"))
        assert summary["status"] == "done", summary
        for name in "summary.json", "metrics.jsonl", "metrics.csv", "eras.jsonl":
            assert len({self.text(site, name) for site in range(3)}) == 1, name
        logged = re.findall(r"^(\d+),.*,train/loss,", self.text(0, "metrics.csv"), re.MULTILINE)
        assert list(map(int, logged)) == list(range(1, summary["steps"] + 1)), logged
        models = set()
        for site in range(3):
            assert self.manifest(site) == self.manifest(0)
            own = {path.name for path in self.path(site).rglob("worker_*")}
            assert own == {f"worker_{site}.safetensors"}, own
            assert self.export(site).returncode == 0
            models.add(Path(self.net.disk(site), "model.safetensors").read_bytes())
        assert len(models) == 1
        result, again = starling.train(
            self.text(2, "config.textproto"),
            "--set=backend.name=threads",
            *flags,
            binary=self.binary,
        )
        assert result.code == 0, result.err
        repeated = starling.summary(again)
        for key in "state_digest", "bytes_sent_per_worker", "bytes_per_link":
            assert repeated[key] == summary[key], (key, repeated[key], summary[key])
