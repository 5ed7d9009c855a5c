"""Counts what one synchronization of 1.1 B parameters asks of each GPU of a site, on the emulator.

    PYTHON -m tests.peers.sync_cost.gpu_counts [--gpus 2] [--fsdp] [--bfloat16] [--interval 16]

PYTHON has Starling and a CUDA build of torch. python/release_tests/sync_counts.py has the method.
"""

import argparse
import pathlib
import sys
import warnings

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "python/release_tests"))

import gpus  # noqa: E402, F401

# isort: split
import sync_counts  # noqa: E402
import torch  # noqa: E402


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--method", default="auto")
    parser.add_argument("--interval", type=int, default=2)
    parser.add_argument("--gpus", type=int, default=1, help="of a site")
    parser.add_argument("--gpt2", action="store_true", help="takes its 124 M parameters instead")
    parser.add_argument("--fsdp", action="store_true")
    parser.add_argument("--bfloat16", action="store_true")
    parser.add_argument("--offload", action=argparse.BooleanOptionalAction)
    args = parser.parse_args()
    warnings.simplefilter("ignore")
    setup = sync_counts.Setup(
        sync_counts.gpt2() if args.gpt2 else sync_counts.tiny_llama(),
        args.method,
        args.interval,
        args.gpus,
        is_sharded=args.fsdp,
        dtype=torch.bfloat16 if args.bfloat16 else torch.float32,
        offload=args.offload,
        has_adam=True,
        first_step=32,
    )
    counts = sync_counts.count(setup)
    print(
        f"{counts['operations']} launches, {counts['host_waits']} host waits and "
        f"{counts['nccl_kernels']} NCCL kernels. Bytes per parameter: "
        f"{counts['awaited_bytes']:.2f} in blocking copies, {counts['device_bytes']:.0f} of "
        f"traffic in GPU memory, and {counts['held_bytes']:.1f} held there."
    )


if __name__ == "__main__":
    main()
