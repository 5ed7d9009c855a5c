"""Builds and packs the optional parts, for a wheel or, as a script, for an installed base.

starling/_cli/_optional_parts.py runs the script, and reads why it failed from standard output.
"""

from __future__ import annotations

import argparse
import json
import signal
import sys
from pathlib import Path

import bazel
import contents
import libraries
import pytorch
import simgrid
from environment import BuildError, prefer_installed_cache
from vendor import Vendor

NAMES = ["torch", "sim", "cuda"]
_UNFIT = 3  # The exit code where another attempt would not help.


def torch_for(part: str, folder: Path | None, python: pytorch.Python) -> pytorch.Torch | None:
    """Returns the torch in `folder` if the part needs one. A BuildError says why it is unfit."""
    if part == "sim":
        return None
    if folder is None:
        raise BuildError("this environment has no torch")
    if not list(folder.glob(f"_C.cpython-{python.version.replace('.', '')}-*.so")):
        raise BuildError(f"{folder} holds no torch for Python {python.version}")
    torch = pytorch.inspect(folder.resolve(), "python")
    if part == "cuda":
        if not bazel.wants_cuda(torch):
            raise BuildError(
                "STARLING_CUDA_ARCHITECTURES is none"
                if torch.cuda
                else f"torch {torch.version} has no CUDA"
            )
        pytorch.check_cuda(str(torch.cuda))
    return torch


def download(part: str, torch: pytorch.Torch | None, prefix: Path) -> None:
    """Fetches what the part needs beyond the base, so that it builds without a network."""
    if part == "sim":
        simgrid.download(prefix)
    elif part == "cuda" and torch:
        pytorch.cuda_home(str(torch.cuda), prefix)


def lay_out(
    part: str, folder: Path, *, built: Path, base: Path, vendor: Vendor, built_for: dict[str, str]
) -> None:
    """Makes `folder`. `base` is the folder _native, and `built_for` has "torch" and "python"."""
    folder.mkdir()
    needs = contents.base_libraries(base, built_for["python"] if part == "torch" else None)
    needs += [Path("libstarling_torch.so")] if part == "cuda" else []
    vendor.copy(built / f"libstarling_{part}.so", folder / f"libstarling_{part}.so", needs)
    record = {**built_for, "from_base": sorted(vendor.from_base)}
    (folder / "built_for.json").write_text(json.dumps(record))


def pack(
    compiler: libraries.Compiler,
    part: str,
    torch: pytorch.Torch | None,
    *,
    built: Path,
    base: Path,
    folder: Path,
) -> set[Path]:
    """Packs what `compiler` has built, and returns the files of its environment that it took."""
    vendor = Vendor(compiler.prefix, compiler.tools, folder, base)
    built_for = {"torch": torch.version if torch else "", "python": compiler.python.version}
    lay_out(part, folder, built=built, base=base, vendor=vendor, built_for=built_for)
    return vendor.libraries


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("part", choices=NAMES)
    parser.add_argument("--base", type=Path, required=True)
    parser.add_argument("--out", type=Path, required=True)
    parser.add_argument("--torch", type=Path)
    options = parser.parse_args()
    signal.pthread_sigmask(signal.SIG_SETMASK, [])  # A training program blocks Ctrl-C.
    code = _UNFIT
    try:
        python = libraries.this_python()
        torch = torch_for(options.part, options.torch, python)
        code = 1
        prefer_installed_cache()
        with libraries.compiler(python) as compiler:
            built = compiler.compile([options.part], torch)
            pack(compiler, options.part, torch, built=built, base=options.base, folder=options.out)
    except (BuildError, OSError) as error:
        print(error)
        return code
    except KeyboardInterrupt:
        print("interrupted; another attempt resumes where this one stopped")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
