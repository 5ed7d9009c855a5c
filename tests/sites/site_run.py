"""A run at emulated sites, started with the commands of docs/sites.md."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

from tests import starling
from tests.netcluster import sites

PORTS = range(7470, 7475)

# Every worker has its own objective and noise, so the digest shows who took part in which step.
# ATC sends nothing again when it resumes, so the bytes are those of an undisturbed run, too.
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

# Sleeps for 10 ms a step instead of computing, so that an endless run leaves the cores to others.
PACED = """
name: "sites"
workers: 3
optimizer { name: "adam" config { lr: 0.01 } }
model { name: "paced" config { parameters: 512 tensors: 2 forward_ms: 10 backward_ms: 0 } }
dataset { name: "no_data" }
train { local_batch_size: 1 max_steps: 1000000 log_every_steps: 1 }
checkpoint { every_steps: 10 keep: 2 }
"""
GOSSIP = """
topology { name: "ring" }
algorithm { name: "gossip" config { order: ATC } }
"""


def shared_store() -> list[str]:
    """Returns the flags of `starling sites` for an empty store in a directory."""
    return ["--store=" + starling.scratch()]


def workers_below(pid: int) -> dict[int, int]:
    """Returns the process of each worker among the descendants of `pid`."""
    found: dict[int, int] = {}
    with contextlib.suppress(OSError):  # It has ended.
        variables = Path(f"/proc/{pid}/environ").read_bytes()
        if worker := re.search(rb"(?:^|\0)STARLING_WORKER=(\d+)\0", variables):
            return {int(worker[1]): pid}
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            for child in children.read_text().split():
                found.update(workers_below(int(child)))
    return found


def read(path: Path) -> str:
    try:
        return path.read_text()
    except FileNotFoundError:
        return ""


def records(path: Path) -> list[Any]:
    return [json.loads(line) for line in read(path).split("\n")[:-1]]


def latest_manifest(run: Path) -> Any:
    last = read(run / "checkpoints/last_checkpoint").strip()
    return json.loads(last and read(run / f"checkpoints/{last}/manifest.json") or "{}")


def writers(manifest: Any) -> list[int]:
    names = " ".join(manifest.get("crc64", {}))
    return sorted(map(int, re.findall(r"worker_(\d+)\.safetensors", names)))


def logged_step(run: Path) -> int:
    """Returns the step of the last whole line of metrics. Only the coordinator's is up to date."""
    with contextlib.suppress(FileNotFoundError), open(run / "metrics.jsonl", "rb") as file:
        file.seek(max(0, os.fstat(file.fileno()).st_size - 4000))
        if steps := re.findall(rb'"step":(\d+).*\n', file.read()):
            return int(steps[-1])
    return 0


def check_no_step_again(changes: Sequence[Any], reached: int) -> None:
    """Checks the lines of eras.jsonl that came after the metrics had shown step `reached`."""
    assert changes, "the change is not recorded"
    for era in changes:
        assert era["after_step"] == era["step"] >= reached, (reached, changes)


def check_gapless(run: Path) -> None:
    steps = list(range(1, starling.summary(run)["steps"] + 1))
    in_json = [line["step"] for line in records(run / "metrics.jsonl") if "train/loss" in line]
    assert in_json == steps, in_json
    in_csv = re.findall(r"^(\d+),.*,train/loss,", read(run / "metrics.csv"), re.MULTILINE)
    assert list(map(int, in_csv)) == steps, in_csv


def check_replay(run: Path, binary: str, *flags: str, timeout: float = 240) -> None:
    config = read(run / "config.textproto")
    result, again = starling.train(
        config, "--set=backend.name=threads", *flags, binary=binary, timeout=timeout
    )
    assert result.code == 0, result.err
    keys = ["state_digest"]
    if not re.search(r"\bchange \{", config):  # A lost worker's last counts are lost with it.
        keys += ["bytes_sent_per_worker", "bytes_per_link"]
    summary, repeated = starling.summary(run), starling.summary(again)
    for key in keys:
        assert repeated[key] == summary[key], (key, repeated[key], summary[key])


class SiteRun:
    patience: float = 240  # seconds that any event may take

    def __init__(
        self,
        net: sites.Sites,
        config: str,
        binary: str = starling.LIGHT_BINARY,
        flags: Sequence[str] = (),
    ) -> None:
        self.net, self.config, self.binary = net, config, binary
        self.processes: dict[int, subprocess.Popen[Any]] = {}
        self.make_folders(flags)

    def make_folders(self, flags: Sequence[str] = ()) -> None:
        """Gives all sites new folders, and with them an empty store. No site may be running."""
        self.folders = Path(starling.scratch())
        made = starling.run(
            "sites", f"--out={self.folders}", *flags, "host0", "host1", "host2", binary=self.binary
        )
        assert made.code == 0, made.err
        for site in range(3):
            shutil.rmtree(Path(self.net.disk(site), "site"), ignore_errors=True)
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
        self.wait("etcd's end", lambda: not any(map(self.net.processes, range(3))), share=0.25)

    def wait(self, what: str, condition: Callable[[], object], share: float = 1) -> None:
        has_come = sites.wait_until(condition, share * self.patience)
        assert has_come, f"no sign of {what}\n{self.logs()}"

    def await_worker(self, site: int) -> None:
        """Waits until the site has started its worker. From then on it handles signals."""

        def has_one() -> bool:
            assert self.processes[site].poll() is None, self.logs()
            return site in workers_below(self.processes[site].pid)

        self.wait(f"worker {site}", has_one)

    def await_checkpoint(self, workers: list[int]) -> None:
        """Waits until each of `workers` has a new checkpoint that exactly they have written."""
        before = max(map(self.step, workers))

        def has_one(site: int) -> bool:
            assert self.processes[site].poll() is None, self.logs()
            manifest = self.manifest(site)
            return writers(manifest) == workers and manifest["step"] > before

        self.wait(f"a checkpoint of {workers}", lambda: all([has_one(site) for site in workers]))

    def pids(self, workers: Iterable[int]) -> dict[int, int | None]:
        return {site: workers_below(self.processes[site].pid).get(site) for site in workers}

    @contextlib.contextmanager
    def undisturbed(self, survivors: list[int]) -> Iterator[None]:
        """Checks that the changes in its block cost `survivors` neither a process nor a step.

        The block must end after a checkpoint, at which the sites' records are equal.
        """
        pids = self.pids(survivors)
        assert all(pids.values()), (pids, self.logs())
        eras = len(self.records(survivors[0], "eras.jsonl"))
        reached = max(logged_step(self.path(site)) for site in self.processes)
        yield
        assert self.pids(survivors) == pids, f"a survivor was restarted\n{self.logs()}"
        check_no_step_again(self.records(survivors[0], "eras.jsonl")[eras:], reached)

    def logs(self) -> str:
        return "\n".join(f"--- site {i}\n{self.net.log(i)[-2500:]}" for i in range(3))

    def path(self, site: int, name: str = "") -> Path:
        return Path(self.net.disk(site), "run", name)

    def text(self, site: int, name: str) -> str:
        return read(self.path(site, name))

    def records(self, site: int, name: str) -> list[Any]:
        return records(self.path(site, name))

    def manifest(self, site: int) -> Any:
        return latest_manifest(self.path(site))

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
        check_gapless(self.path(0))
        models = set()
        for site in range(3):
            assert self.manifest(site) == self.manifest(0)
            own = {path.name for path in self.path(site).rglob("worker_*")}
            assert own == {f"worker_{site}.safetensors"}, own
            assert self.export(site).returncode == 0
            models.add(Path(self.net.disk(site), "model.safetensors").read_bytes())
        assert len(models) == 1
        check_replay(self.path(2), self.binary, *flags, timeout=self.patience)
