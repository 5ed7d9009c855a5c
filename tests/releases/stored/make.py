"""Makes the archives of a release: what its own program and Python package store.

    git worktree add ../release 8211d3ee
    (cd ../release && ./bazelw build //python:package //tests:starling)
    for part in runs relay; do
      unshare --uts python3 tests/releases/stored/make.py 8211d3ee ../release $part
    done

A fourth argument names a virtual environment with a pip installation of the release, which then
takes the place of the checkout's build; run the script with its Python. All parts but `runs`,
`sites`, `relay` and `loops` need that, with python/release_tests/requirements.txt.

`sites` needs root and etcd, `relay` root and sshd, and `loops` a Python 3.11 whose torch has FSDP2.
The UTS namespace lets the script hide the host name, which is in sealed checkpoint manifests. Each
archive also has the results that the release itself reached when it went on, and in writer.json
what wrote it. Archives of past releases are never made again.
"""

import functools
import json
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
import zlib
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
CPU = "--cpu=avx2"
# Replacing text would damage these files.
SEALED = (".bin", ".ckpt", ".distcp", ".metadata", ".pkl", ".pt", ".pth", "store-data")
LONGER = "--set=train.max_steps=24"

BOWL = 'model { name: "quadratic" config { tensors: 2 } } dataset { name: "no_data" }\n'
PACED = """model { name: "paced" config { parameters: 8 tensors: 2 forward_ms: 5 backward_ms: 5 } }
dataset { name: "no_data" }
"""
MLP = 'model { name: "mlp" config { hidden: [4, 4] } }\n'
RING = 'topology { name: "ring" }\n'
TABLE = """dataset { name: "tensor_file" config {
  field { name: "x" train: "table.csv:a,b,c" } field { name: "label" train: "table.csv:label" } } }
"""
ARRAYS = """dataset { name: "tensor_file" config {
  field { name: "x" train: "x.npy" } field { name: "label" train: "y.npy" } } }
"""
IMAGES = """model { name: "logistic_regression" }
dataset { name: "imagefolder" config {
  dir: "pictures" train_crop: 2 eval_resize: 2 eval_crop: 2 validation_fraction: 0.25 } }
"""
PYTHON = """model { name: "python" config { file: "net.py" net: "Net()" } }
dataset { name: "python" config {
  file: "net.py" train: "points(80, 0)" test: "points(16, 80)" validation_share: 0.2 } }
"""
GROUPS = """dataset { name: "tensor_file" config { group_by: "clinics.csv:clinic"
  field { name: "x" train: "clinics.csv:a,b,c" } field { name: "y" train: "clinics.csv:ill" } } }
partition { name: "natural" }
"""
METHOD = """algorithm { name: "python" config { file: "method.py" make: "Smoothed(beta=0.5)" } }
topology { name: "python" config { file: "method.py" make: "Pairs()" } }
mixing { compressor { name: "python" config { file: "method.py" make: "Halves()" } } gamma: 0.5 }
"""
# Arms share a process, which imports torch once.
ATTRIBUTES = """
algorithm { name: "python" config { file: "remembering.py" make: "Remembering(3)" } }
arm { name: "own" set: "topology.name=ring" }
arm { name: "scaffold" set: "algorithm.config={make: 'Scaffold()'}" set: "mixing.every_steps=4" }
"""
FEEDBACK = """
mixing { every_steps: 2 memory: 0.9 compressor { name: "top_k" config { fraction: 0.25 } } }
faults { leave { worker: 1 at_step: 6 return_at_step: 14 } }
"""
CONDITIONS = """mixing { every_steps: 3 }
conditions { sampled_workers: 3 message_loss: 0.1 byzantine_workers: 1 attack: NOISE }
"""
SAMPLED = "mixing { every_steps: 3 } conditions { sampled_workers: 2 }\n"
ONE_BIT = 'mixing { every_steps: 2 compressor { name: "one_bit" } }\n'
HADAMARD = 'mixing { compressor { name: "hadamard" config { bits: 2 } } memory: 0 }\n'
PACKAGE = 'algorithm { name: "python" config { file: "lab/method.py" make: "Halved()" } }\n'
FEDERATED = """model { name: "python" config { file: "normalized.py" net: "net()" } }
dataset { name: "python" config { file: "net.py" train: "points(80, 0)" test: "points(16, 80)" } }
algorithm { name: "python" config { make: "FedAvg()" } }
"""
SLOW_LINK = """algorithm { name: "overlapped_diloco"
  config { fragments: 16 scale_inner_lr: true outer_momentum: 0.6 row_weights: true
           bfloat16_state: true spike_factor: 10 } }
mixing { compressor { name: "one_bit" } memory: 0.9 every_steps: 4 }
"""
ADAMW = 'optimizer { name: "adamw" config { lr: 0.01 weight_decay: 0.3 } }\n'
SIM = 'backend { name: "sim" config { cluster: "laptop" compute_ms: 10 } }\n'


def train(more: str = "", steps: int = 10) -> str:
    """Ten steps end between two averages of the local methods."""
    return f"workers: 4 train {{ local_batch_size: 2 max_steps: {steps} {more} }}\n"


def algorithm(name: str, config: str = "") -> str:
    return f'algorithm {{ name: "{name}" config {{ {config} }} }}\n'


TRAIL = train("digest_every_steps: 5")
RUNS = {
    "gossip": BOWL + RING + TRAIL + 'optimizer { name: "accum_adam" }',
    "stale": BOWL + RING + TRAIL + "mixing { staleness: 2 gamma: 0.25 }",
    "allreduce": BOWL + TRAIL + algorithm("allreduce") + 'optimizer { name: "adam" }',
    "osgp": BOWL + TRAIL + algorithm("osgp") + 'topology { name: "exponential" }',
    "tracking": BOWL + RING + TRAIL + algorithm("gradient_tracking"),
    "leave": BOWL + RING + TRAIL + "faults { leave { worker: 2 at_step: 4 return_at_step: 14 } }",
    "images": IMAGES + RING + train(),
}
RUNS_OF = {
    "4f9cbba": {
        "local_sgd": BOWL + TRAIL + algorithm("local_sgd", "local_steps: 3"),
        "local_sgd_default": BOWL + TRAIL + algorithm("local_sgd") + "mixing { precision: F16 }",
        "slowmo": BOWL + TRAIL + algorithm("slowmo", "local_steps: 4"),
        "epochs": BOWL.replace('"no_data"', '"no_data" config { examples: 24 }')
        + RING
        + train("continue_from_average: true"),
        "labels_from_1": MLP + ARRAYS + RING + train(),
        "micro_batches": IMAGES + RING + train("micro_batches: 2"),
    },
    "09275f9": {
        "local_sgd": BOWL + TRAIL + algorithm("local_sgd") + "mixing { every_steps: 3 }",
        "diloco": BOWL + TRAIL + algorithm("diloco", "delay: 2") + "mixing { every_steps: 3 }",
        "choco": BOWL + RING + TRAIL + 'mixing { compressor { name: "sign" } gamma: 0.2 }',
        "python": PYTHON + RING + train("eval_every_steps: 4"),
        "table": MLP + TABLE + RING + train("eval_every_steps: 4"),
        "stages": MLP
        + TABLE
        + algorithm("allreduce")
        + train("micro_batches: 2")
        + "pipeline { stages: 2 }",
    },
    "0f58983e": {
        "local_sgd": BOWL + TRAIL + algorithm("local_sgd") + "mixing { every_steps: 3 }",
        "diloco": BOWL + TRAIL + algorithm("diloco", "delay: 2") + "mixing { every_steps: 3 }",
        "choco": BOWL + RING + TRAIL + 'mixing { compressor { name: "sign" } gamma: 0.2 }',
        "ad_psgd": BOWL + RING + SIM + train() + algorithm("ad_psgd"),
        "python": PYTHON + METHOD + train("eval_every_steps: 4"),
        "groups": MLP + GROUPS + RING + train("eval_every_steps: 4"),
    },
    "36e5f7e9": {
        "local_sgd": BOWL + TRAIL + algorithm("local_sgd") + "mixing { every_steps: 3 }",
        "diloco": BOWL + TRAIL + algorithm("diloco", "delay: 2") + "mixing { every_steps: 3 }",
        "ad_psgd": BOWL + RING + SIM + train() + algorithm("ad_psgd"),
        "feedback": BOWL + TRAIL + algorithm("diloco") + FEEDBACK,
        "conditions": BOWL + TRAIL + algorithm("local_sgd") + CONDITIONS,
        "attributes": BOWL + train() + ATTRIBUTES,
    },
    "d77703c9": {
        "local_sgd": BOWL + TRAIL + algorithm("local_sgd") + "mixing { every_steps: 3 }",
        "diloco": BOWL + TRAIL + algorithm("diloco", "delay: 2") + "mixing { every_steps: 3 }",
        # Without a trail of digests, the clients that are not sampled sleep.
        "sampled": BOWL + train() + algorithm("diloco") + SAMPLED,
        "federated": FEDERATED + train() + SAMPLED,
    },
    "49ad9885": {
        "local_sgd": BOWL + TRAIL + algorithm("local_sgd") + "mixing { every_steps: 3 }",
        # It ends with an exchange in flight.
        "overlapped": BOWL + TRAIL + algorithm("overlapped_diloco") + ONE_BIT,
    },
    "8211d3ee": {
        "local_sgd": BOWL + TRAIL + algorithm("local_sgd") + "mixing { every_steps: 3 }",
        # A user's copy of the recipe methods/slow_link.
        "fragments": BOWL + TRAIL + SLOW_LINK + ADAMW,
        "table": MLP + TABLE + RING + train("eval_every_steps: 4 gradient_norm_examples: 8"),
    },
    "53c977d4": {
        "local_sgd": BOWL + TRAIL + algorithm("local_sgd") + "mixing { every_steps: 3 }",
        "fragments": BOWL + TRAIL + SLOW_LINK.replace("16 ", "16 revision: 2 ", 1) + ADAMW,
    },
    "36e30b42": {
        "local_sgd": BOWL + TRAIL + algorithm("local_sgd") + "mixing { every_steps: 3 }",
        "fragments": BOWL + TRAIL + SLOW_LINK + ADAMW,
        "hadamard": BOWL + TRAIL + algorithm("allreduce") + HADAMARD,
    },
}
# A release that keeps the format of the one before it need not repeat all common runs.
UNCHANGED = {"allreduce", "leave", "osgp", "stale", "tracking"}
LEFT_OUT = {
    "d77703c9": UNCHANGED,
    "49ad9885": UNCHANGED | {"arms", "gossip"},
    "8211d3ee": UNCHANGED | {"arms", "lost_worker"},
    "53c977d4": UNCHANGED | {"arms", "lost_worker"},
    "36e30b42": UNCHANGED | {"arms", "lost_worker"},
}
ARMS = (
    BOWL
    + RING
    + train()
    + """mixing { every_steps: 2 }
arm { name: "gossip" }
arm { name: "local" set: "algorithm.name=local_sgd" }"""
)
SMALL = [
    '--set=model={name: "quadratic"}',
    '--set=dataset={name: "no_data"}',
    '--set=partition={name: "iid"}',
    '--set=schedule={name: "constant"}',
    "--set=workers=4",
    "--set=mixing.every_steps=4",
    "--set=train.max_steps=10",
]
# Runs that name a recipe, by their flags.
RECIPE_RUNS_OF = {
    "8211d3ee": {
        "slow_link": ["--config=methods/slow_link", *SMALL],
        "slow_link_adamw": [
            "--config=methods/slow_link",
            *SMALL,
            '--set=optimizer={name: "adamw" config {lr: 0.01 weight_decay: 0.3}}',
        ],
    },
    "53c977d4": {
        "slow_link": ["--config=methods/slow_link", *SMALL],
        "slow_link_v1": ["--config=methods/slow_link_v1", *SMALL],
        "gossip_accum_adam": [
            "--config=methods/gossip_accum_adam",
            *(flag for flag in SMALL if "every_steps" not in flag),
            "--set=workers_per_node=2",
        ],
    },
    "36e30b42": {
        "slow_link": ["--config=methods/slow_link", *SMALL],
        "quantized_allreduce": [
            "--config=methods/quantized_allreduce",
            *(flag for flag in SMALL if "every_steps" not in flag),
        ],
    },
}
SLOW_LINK_ARM = """arm { name: "slow_link" base_file: "methods/slow_link" }\n"""
QUANTIZED_ARM = """arm { name: "quantized" base_file: "methods/quantized_allreduce" }\n"""
IID = 'partition { name: "iid" }\n'
RATES = 'axis { path: "optimizer.config.lr" values: ["0.01", "0.03"] }'
SWEEPS = {"grid": f"base {{ {BOWL}{RING}{train()} }} {RATES} seeds: 2"}
# The range ends below the best rate, so the search is extended.
TUNED = f"""base {{ {BOWL}{RING}{train()} optimizer {{ name: "sgd" config {{ lr: 0.01 }} }} }}
seeds: 1 tune_metric: "eval_loss" tune_trials: 3 tune_extensions: 1 tune_extension_trials: 1
tune {{ path: "optimizer.config.lr" min: 0.005 max: 0.04 log: true }}
arm {{ name: "gossip" tune {{ path: "algorithm.config.order" values: ["AWC", "ATC"] }} }}
arm {{ name: "local" set: "algorithm.name=local_sgd" set: "mixing.every_steps=2" }}"""
SWEEPS_OF = {
    "4f9cbba": {
        "intervals": f"base {{ {BOWL}{algorithm('local_sgd')}{train()} }}"
        + 'axis { path: "algorithm.config.local_steps" values: ["2", "5"] }',
        "methods": f"base {{ {BOWL}{RING}{train()} mixing {{ every_steps: 2 }} }}"
        + """arm { label: "gossip" }
        arm { label: "local" set: "algorithm.name=local_sgd" }
        arm { label: "slowmo" set: "algorithm.name=slowmo" }""",
    },
    "09275f9": {
        "recipes": f"base {{ {BOWL}{train(steps=20)} partition {{ name: 'iid' }} }}"
        + """arm { name: "diloco" base_file: "methods/diloco" }
        arm { name: "sparta" base_file: "methods/sparta" }
        arm { name: "slowmo" base_file: "methods/slowmo" set: "mixing.every_steps=5" }""",
    },
    "0f58983e": {"tuned": TUNED, "half_tuned": TUNED},
    "36e5f7e9": {
        "tuned": TUNED,
        "tasks": f'base {{ {BOWL}{train()} }} metric: "worker_loss_mean" seeds: 2'
        + """ axis { path: "topology" values: ["ring", "complete"] }
        axis { path: "workers" values: ["4", "6"] }""",
    },
    "d77703c9": {},
    "49ad9885": {"package": f"base {{ {BOWL}{RING}{PACKAGE}{train()} }} {RATES}"},
    "8211d3ee": {
        "slow_link": f"base {{ {BOWL}{IID}{train()} }} {SLOW_LINK_ARM}{RATES}",
        "half_slow_link": f"base {{ {PACED}{IID}{train(steps=40)} }} {SLOW_LINK_ARM}seeds: 3",
        "task_axis": f'base {{ {BOWL}{train()} }} {RATES} task_axis: "topology.name"'
        + ' axis { path: "topology.name" values: ["ring", "complete"] }',
    },
    "53c977d4": {
        "slow_link": f"base {{ {BOWL}{IID}{train()} }} {SLOW_LINK_ARM}{RATES}",
        "half_slow_link": f"base {{ {PACED}{IID}{train(steps=40)} }} {SLOW_LINK_ARM}seeds: 3",
    },
    "36e30b42": {
        "half_quantized": f"base {{ {PACED}{IID}{train(steps=40)} }} {QUANTIZED_ARM}seeds: 3",
    },
}
HALF = f"base {{ {PACED}{RING}{train(steps=40)} }} seeds: 3"
LOST = (
    PACED
    + RING
    + train(steps=60)
    + """min_workers: 2 backend { name: "tcp" }
mixing { timeout_seconds: 8 } checkpoint { every_steps: 10 keep: 1 }"""
)
AUTO_JOB = ["auto_job", "auto_savers", "auto_task"]
# The modules that a part's script imports, besides small_task.
MODULES_OF = {
    "auto_checkpoint": ["auto_savers"],
    "auto_saves": ["auto_one_job", *AUTO_JOB],
    "auto_distributed": ["auto_one_job", *AUTO_JOB],
    "auto_nodes": ["auto_one_job", *AUTO_JOB],
    "auto_stages": ["auto_one_job", *AUTO_JOB],
    "gossip": ["auto_one_job", *AUTO_JOB],
    "quantized": ["auto_one_job", *AUTO_JOB],
    "auto_labs": AUTO_JOB,
    "auto_frameworks": ["auto_task", "fsdp2"],
    "auto_fsdp2": ["auto_frameworks", "auto_task", "fsdp2"],
}


def png(pixels: bytes) -> bytes:
    """Returns an RGB image of 4 x 4 pixels."""

    def chunk(kind: bytes, body: bytes) -> bytes:
        crc = zlib.crc32(kind + body)
        return struct.pack(">I", len(body)) + kind + body + struct.pack(">I", crc)

    rows = b"".join(b"\0" + pixels[i : i + 12] for i in range(0, 48, 12))
    return (
        b"\x89PNG\r\n\x1a\n"
        + chunk(b"IHDR", struct.pack(">IIBBBBB", 4, 4, 8, 2, 0, 0, 0))
        + chunk(b"IDAT", zlib.compress(rows))
        + chunk(b"IEND", b"")
    )


def npy(code: str, shape: tuple[int, ...], values: Sequence[float]) -> bytes:
    """Returns an array of float32 (struct's code f) or int64 (q)."""
    kind = "<f4" if code == "f" else "<i8"
    header = f"{{'descr': '{kind}', 'fortran_order': False, 'shape': {shape}, }}".ljust(117) + "\n"
    return b"\x93NUMPY\1\0v\0" + header.encode() + struct.pack(f"<{len(values)}{code}", *values)


def write_inputs() -> None:
    for name in "net.py", "method.py", "normalized.py", "remembering.py":
        shutil.copy(HERE / "inputs" / name, ".")
    shutil.copytree(HERE / "inputs/lab", "lab")
    rows = [(i % 7 - 3, i % 5 - 2, i % 3 - 1) for i in range(80)]
    lines = [f"{a / 4},{b / 4},{c / 4},{int(a + b + c > 0)}\n" for a, b, c in rows]
    Path("table.csv").write_text("a,b,c,label\n" + "".join(lines))
    clinics = ["Oslo", "Lima", "Pune", "Oslo", "Kobe", "Graz", "Oslo", "Lima", "Cork"]
    lines = [f"{clinics[i % 9]},{line}" for i, line in enumerate(lines)]
    Path("clinics.csv").write_text("clinic,a,b,c,ill\n" + "".join(lines))
    Path("x.npy").write_bytes(npy("f", (80, 3), [value / 4 for row in rows for value in row]))
    Path("y.npy").write_bytes(npy("q", (80,), [1 + (sum(row) > 0) for row in rows]))
    for split, count in (("train", 8), ("val", 2), ("test", 3)):
        for label in range(2):
            folder = Path(f"pictures/{split}/class{label}")
            folder.mkdir(parents=True)
            for i in range(count):
                pixels = bytes((37 * k * (i + count) + 90 * label) % 256 for k in range(48))
                (folder / f"{i}.png").write_bytes(png(pixels))


def result_of(run: Path) -> dict[str, Any]:
    summary = json.loads((run / "summary.json").read_text())
    return {key: summary[key] for key in ("steps", "eval_loss", "state_digest")}


def wait_for(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError
        time.sleep(0.002)


class Maker:
    def __init__(self, binary: str) -> None:
        self.binary = binary
        self.cases: dict[str, dict[str, Any]] = {"runs": {}, "sweeps": {}}

    def start(self, *words: str) -> "subprocess.Popen[bytes]":
        return subprocess.Popen([self.binary, *words, CPU], stdout=subprocess.DEVNULL)

    def call(self, *words: str) -> None:
        if self.start(*words).wait() != 0:
            raise RuntimeError(f"failed: {words}")

    def resume_copy(self, name: str, flags: list[str], more: list[str]) -> None:
        shutil.copytree(name, "copy")
        self.call("train", *flags, "--run_dir=copy", "--resume", *more)
        results = {
            os.path.relpath(path.parent, "copy"): result_of(path.parent)
            for path in sorted(Path("copy").glob("**/summary.json"))
        }
        self.cases["runs"][name] = {"flags": flags, "resume_flags": more, "resumed": results}
        shutil.rmtree("copy")

    def run(self, name: str, flags: list[str]) -> None:
        self.call("train", *flags, f"--run_dir={name}")
        self.resume_copy(name, flags, [LONGER])

    def stopped_run(self, name: str, flags: list[str]) -> None:
        process = self.start("train", *flags, f"--run_dir={name}")
        wait_for(lambda: list(Path(name).glob("checkpoints/last_checkpoint")))
        process.terminate()
        process.wait()
        self.resume_copy(name, flags, [])

    def run_with_lost_worker(self, name: str, flags: list[str]) -> None:
        """Starts four workers as a launcher does, and kills the last one with its parent."""
        workers = [
            subprocess.Popen(
                [self.binary, "train", *flags, f"--run_dir={name}", CPU],
                env=dict(os.environ, PMI_RANK=str(rank), PMI_SIZE="4"),
            )
            for rank in range(4)
        ]
        wait_for(lambda: list(Path(name).glob("checkpoints/last_checkpoint")))
        children = Path(f"/proc/{workers[3].pid}/task/{workers[3].pid}/children").read_text()
        for pid in [workers[3].pid, *map(int, children.split())]:
            os.kill(pid, signal.SIGKILL)
        if [worker.wait() for worker in workers[:3]] != [0, 0, 0]:
            raise RuntimeError("the run did not survive")
        shutil.rmtree(f"{name}/workers")  # addresses and the shared secret
        recorded = [f"--config={name}/config.textproto", '--set=backend={name: "threads"}']
        self.resume_copy(name, recorded, ["--set=train.max_steps=70"])

    def sweep(self, name: str, text: str, stop: bool = False) -> None:
        Path(f"{name}.sweep").write_text(f'name: "{name}"\n{text}\n')
        words = ["sweep", f"--config={name}.sweep", "--jobs=1"]
        if stop:
            process = self.start(*words)
            wait_for(lambda: len(list(Path().glob(f"sweeps/{name}-*/runs/*/metrics.jsonl"))) > 1)
            process.terminate()
            process.wait()
        else:
            self.call(*words)
        (directory,) = Path("sweeps").glob(f"{name}-*")
        shutil.copytree(directory, "copy")
        self.call(*words, "--sweep_dir=copy", "--resume")
        results = {run.name: result_of(run) for run in sorted(Path("copy/runs").iterdir())}
        self.cases["sweeps"][name] = {"directory": str(directory), "resumed": results}
        if Path("copy/trials.csv").exists():
            self.cases["sweeps"][name]["trials"] = Path("copy/trials.csv").read_text()
        shutil.rmtree("copy")


def config(name: str, text: str) -> list[str]:
    Path(f"{name}.textproto").write_text(f'name: "{name}"\n{text}\n')
    return [f"--config={name}.textproto"]


def anonymize(binary: str) -> None:
    """Removes reports and this machine's paths, none of which lie in files with a checksum."""
    for folder in [*Path().glob("**/figures"), *Path().glob("**/__pycache__")]:
        shutil.rmtree(folder)
    for path in list(Path().glob("**/report.html")):
        path.unlink()
    for path in sorted(Path().glob("**/*")):
        if path.is_dir():
            continue
        before = path.read_bytes()
        after = before.replace(binary.encode(), b"starling").replace(os.getcwdb(), b".")
        after = re.sub(rb'"kernel": "[^"]*"', b'"kernel": "Linux"', after)
        if after == before:
            continue
        if {"checkpoints", "etcd-data"} & set(path.parts) or path.name.endswith(SEALED):
            raise RuntimeError(f"{path} names this machine")
        path.write_bytes(after)


def make_runs(release: str, binary: str) -> None:
    maker = Maker(binary)
    write_inputs()
    for name, text in {**RUNS, **RUNS_OF[release], "arms": ARMS}.items():
        if name not in LEFT_OUT.get(release, ()):
            maker.run(name, config(name, text))
    stopped = PACED + RING + train(steps=60) + "checkpoint { every_steps: 10 keep: 1 }"
    maker.stopped_run("stopped", config("stopped", stopped))
    if release != "4f9cbba":
        maker.run("recipe", ["--config=methods/diloco", *SMALL])
    if release != "4f9cbba" and "lost_worker" not in LEFT_OUT.get(release, ()):
        maker.run_with_lost_worker("lost_worker", config("lost_worker", LOST))
    for name, flags in RECIPE_RUNS_OF.get(release, {}).items():
        maker.run(name, flags)
    for name, text in {**SWEEPS, **SWEEPS_OF[release]}.items():
        maker.sweep(name, text, stop=name.startswith("half"))
    maker.sweep("half", HALF, stop=True)
    Path("cases.json").write_text(json.dumps(maker.cases, indent=2) + "\n")


def make_sites(checkout: Path, binary: str, script: str) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        # The tests' helpers look for their programs where Bazel would put them.
        bazel = {"TEST_SRCDIR": str(checkout), "TEST_WORKSPACE": "bazel-bin"}
        warm_start = shutil.copytree(checkout / "tools/warm_start", f"{scratch}/tools/warm_start")
        for name in "client", "server.so":
            os.symlink(checkout / "bazel-bin/tools/warm_start" / name, f"{warm_start}/{name}")
        env = dict(os.environ, PYTHONPATH=f"{scratch}:{checkout}", TEST_TMPDIR=scratch, **bazel)
        subprocess.run([sys.executable, HERE / script, binary], env=env, check=True)


def make_by_script(python_path: list[Path], call: str, *inputs: str) -> None:
    """The archive keeps the `inputs`, so that the tests run the script that the release ran."""
    for name in inputs:
        shutil.copy(HERE / f"inputs/{name}.py", ".")
    script = f"import {inputs[0]} as script, workers; folder = {os.getcwd()!r}; {call}"
    env = dict(os.environ, PYTHONPATH=":".join(map(str, python_path)))
    subprocess.run([sys.executable, "-c", script], env=env, check=True)


def record_writer(release: str, binary: str, has_script: bool) -> None:
    writer = {
        "release": release,
        "version": subprocess.check_output([binary, "--version"], text=True).splitlines()[0],
    }
    if has_script:
        from script_archives import arithmetic  # Runs need no torch in this Python.

        writer["arithmetic"] = arithmetic()
    Path("writer.json").write_text(json.dumps(writer, indent=2) + "\n")


def main(release: str, checkout: Path, part: str, installation: Path | None) -> None:
    socket.sethostname("localhost")
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    built = checkout / "bazel-bin/experiments/starling"
    binary = os.path.realpath(installation / "bin/starling" if installation else built)
    python_path = [checkout / "python/loop", checkout / "python/release_tests"]
    if not installation:
        python_path.insert(0, checkout / "bazel-bin/python")
    by_script = functools.partial(make_by_script, python_path)
    in_processes = "workers.run({}, lambda: script.store(folder))".format
    name = release if part == "runs" else f"{release}.{part}"
    os.mkdir(name)
    os.chdir(name)
    makers = {
        "runs": lambda: make_runs(release, binary),
        "sites": lambda: make_sites(checkout, binary, "site_disks.py"),
        "relay": lambda: make_sites(checkout, binary, "relay_disks.py"),
        "loops": lambda: by_script(in_processes(4), "loop"),
        "checkpoints": lambda: by_script(in_processes(2), part, "remembering", "small_task"),
    }
    # Any other part has a script of its name, which starts its own processes.
    modules = [part, "small_task", *MODULES_OF.get(part, ())]
    makers.get(part, lambda: by_script("script.store(folder)", *modules))()
    record_writer(release, binary, has_script=Path("small_task.py").exists())
    anonymize(binary)
    tar = "tar --create --xz --sparse --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner"
    subprocess.run([*tar.split(), f"--file={HERE}/{name}.tar.xz", "-C", "..", name], check=True)


if __name__ == "__main__":
    source = Path(sys.argv[2]).resolve()
    installed = Path(sys.argv[4]).resolve() if sys.argv[4:] else None
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        main(sys.argv[1], source, sys.argv[3], installed)
