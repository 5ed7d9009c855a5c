"""Runs docs/own_loop/sites.py on emulated sites, undisturbed and with changes of members.

    PYTHON -m tests.sites.own_loop_proof --text=FILE      # as root; PYTHON has Starling and torch

Three sites of two processes have 100 Mbit/s and a round trip of 150 ms. In the disturbed run site 1
is killed and returns with an empty disk, and then a fourth site joins.
"""

import argparse
import re
import shutil
import signal
import statistics
import subprocess
import sys
from pathlib import Path

from tests.netcluster import sites

ROOT = Path(__file__).resolve().parents[2]
LINK = sites.Link(delay=0.075, rate=100e6)
PATIENCE_SECONDS = 3600
LIMIT = 0.01


class Run:
    def __init__(self, net: sites.Sites, args: argparse.Namespace, seed: int) -> None:
        self._net, self._args, self._seed = net, args, seed
        self._folders = Path(net.disk(0), "sites")
        self._jobs: dict[int, subprocess.Popen[bytes]] = {}

    def write_folders(self, *arguments: str) -> None:
        command = [sys.executable, "-m", "starling", "sites", f"--out={self._folders}"]
        subprocess.run([*command, *arguments], check=True, capture_output=True)

    def start(self, site: int) -> None:
        shutil.copytree(self._folders / f"host{site}", Path(self._net.disk(site), "site"))
        command = [sys.executable, "-m", "torch.distributed.run", "--nproc_per_node=2"]
        command += ["--master_addr=127.0.0.1"]
        command += [str(ROOT / "tools/referee/referee.py")] * self._args.referee
        command += [str(ROOT / "docs/own_loop/sites.py"), "site", f"--seed={self._seed}"]
        command += [f"--text={self._args.text.resolve()}", f"--steps={self._args.steps}"]
        command += ["--method=methods/sparseloco", "--log_steps=16"]
        variables = {"GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1"}
        variables["XDG_CACHE_HOME"] = str(Path.home() / ".cache")  # The referee compiles once.
        self._jobs[site] = self._net.start(site, command, variables)

    def kill(self, site: int) -> None:
        del self._jobs[site]
        self._net.signal(site, signal.SIGKILL)
        self._net.kill(site)
        self._net.wipe(site)

    def _wait(self, condition) -> None:
        def checked() -> bool:
            for site, job in self._jobs.items():
                assert not job.poll(), f"site {site} has failed:\n{self._net.log(site)}"
            return bool(condition())

        assert sites.wait_until(checked, PATIENCE_SECONDS), self._net.log(0)

    def _steps(self) -> list[int]:
        return [int(step) for step in re.findall(r"^step (\d+):", self._net.log(0), re.M)]

    def reach(self, share: float) -> None:
        self._wait(lambda: max(self._steps(), default=0) >= share * self._args.steps)

    def end(self) -> float:
        self._wait(lambda: all(job.poll() == 0 for job in self._jobs.values()))
        assert self._steps() == list(range(16, self._args.steps + 1, 16)), "site 0 has lost steps"
        logs = [self._net.log(site) for site in self._jobs]
        (loss,) = {re.findall(r"validation loss (\S+)", log)[0] for log in logs}
        print(*re.findall(r"^starling: (.*)", logs[0], re.M), sep="\n", flush=True)
        return float(loss)


def final_loss(args: argparse.Namespace, seed: int, is_disturbed: bool) -> float:
    with sites.Sites(4, LINK) as net:
        run = Run(net, args, seed)
        run.write_folders(f"--store={args.store}", "host0", "host1", "host2")
        for site in range(3):
            run.start(site)
        if is_disturbed:
            run.reach(0.15)
            run.kill(1)
            run.reach(0.2)
            run.start(1)
            run.reach(0.45)
            run.write_folders("--add", "host3")
            run.start(3)
        return run.end()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--text", type=Path, required=True)
    parser.add_argument("--steps", type=int, default=1600)
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--store", default="embedded")
    parser.add_argument("--referee", action="store_true", help="only the disturbed run, on GPUs")
    args = parser.parse_args()
    if args.referee:
        print(f"validation loss {final_loss(args, 0, True)}")
        return 0
    ratios = []
    for seed in range(args.seeds):
        calm, disturbed = (final_loss(args, seed, one) for one in (False, True))
        print(f"seed {seed}: undisturbed {calm}, disturbed {disturbed}", flush=True)
        ratios.append(disturbed / calm)
    print(f"ratios {[round(ratio, 4) for ratio in ratios]}, mean {statistics.mean(ratios):.4f}")
    return int(any(abs(ratio - 1) > LIMIT for ratio in ratios))


if __name__ == "__main__":
    sites.isolate()
    sys.exit(main())
