"""Gives the processes of `workers` the GPUs of tools/referee. Import it before torch."""

import pathlib
import subprocess
import sys
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools/referee"))

import referee  # noqa: E402

# isort: split
import apis  # noqa: E402, F401 (It finds `workers`.)
import workers  # noqa: E402

workers.use_gpus()
counts, report_lost_peers = referee.counts, referee.report_lost_peers
set_capacity, set_link = referee.set_capacity, referee.set_link
use_one_queue, load_kernels_lazily = referee.use_one_queue, referee.load_kernels_lazily
simulate_time, compute, sleep = referee.simulate_time, referee.compute, referee.sleep


def torchrun(processes: int, *script: Any, folder: str) -> "subprocess.CompletedProcess[str]":
    command = [sys.executable, "-m", "torch.distributed.run", "--standalone"]
    command += ["--local_addr=127.0.0.1", f"--nproc_per_node={processes}", referee.__file__]
    return subprocess.run(
        [*command, *script], cwd=folder, capture_output=True, text=True, timeout=600, check=False
    )
