"""Compiles the libraries of python/native with Bazel, in the locked environment."""

from __future__ import annotations

import contextlib
import os
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import bazel
import pytorch
import simgrid
from environment import BuildError, exclusively, locked_prefix, python_headers, say

ROOT = Path(__file__).resolve().parents[2]

# The base's kernels have a runtime of their own, which runs on drivers for CUDA 12 and 13.
KERNELS_CUDA = "12.8"
# Volta to Blackwell. Code for a capability also runs on the later ones of its generation.
_KERNELS_ARCHITECTURES = "70,80,90,100,120"


def this_python() -> pytorch.Python:
    if sys.version_info < (3, 10) or sys.implementation.name != "cpython":  # noqa: UP036
        raise BuildError("Starling needs CPython 3.10 or later")
    python = pytorch.probe(Path(sys.executable))
    if python is None:
        raise BuildError(f"{sys.executable} does not start")
    return python


class Compiler:
    def __init__(self, prefix: Path, python: pytorch.Python) -> None:
        self.prefix, self.python = prefix, python
        self.tools = [prefix / "compiler", prefix / "bin"]

    def _headers(self, version: str) -> Path:
        own = version == self.python.version
        headers = bazel.headers_of(self.python) if own else python_headers(version)
        if headers is None:
            raise BuildError(
                f"{self.python.headers} has no Python.h; install the headers of Python {version}"
                if own
                else f"third_party/conda/python-headers.lock has no Python {version}"
            )
        return headers

    def compile(self, names: list[str], torch: pytorch.Torch | None, version: str = "") -> Path:
        """Returns the folder with libstarling_NAME.so, which is valid until the next call."""
        version = version or self.python.version
        variables = bazel.variables(self.prefix, torch, self._headers(version))
        if "sim" in names:
            simgrid.install(self.prefix)
        # One folder for all builds, because pip clones into a new one each time.
        output = self.prefix / "share/bazel/wheel"
        command = [*bazel.startup(self.prefix), "--batch", "--nohome_rc", f"--output_base={output}"]
        command += [
            "build",
            "--experimental_convenience_symlinks=ignore",
            "--curses=no",
            "--show_progress_rate_limit=15",
            "--define=unity=on",
            "--define=optimize=hot_code",
            # A warning that another torch or Python brings must not stop an installation.
            "--per_file_copt=.*@-Wno-error",
        ]
        if "kernels" in names:
            variables["CUDA_HOME"] = str(pytorch.cuda_home(KERNELS_CUDA, self.prefix))
            variables.setdefault("STARLING_CUDA_ARCHITECTURES", _KERNELS_ARCHITECTURES)
        if "cuda" in names and torch:
            variables["CUDA_HOME"] = str(pytorch.cuda_home(str(torch.cuda), self.prefix))
            command.append("--config=cuda")
        command += shlex.split(os.environ.get("STARLING_BAZEL_FLAGS", ""))
        command += [f"//python/native:libstarling_{name}.so" for name in names]
        for_torch = f" and torch {torch.version}" if torch else ""
        say(f"compiling {', '.join(names)} for Python {version}{for_torch}")
        ended = subprocess.run(command, cwd=ROOT, env=variables, stdout=sys.stderr, check=False)
        if ended.returncode != 0:
            raise BuildError(
                "the build failed, for the reason above. Another attempt resumes where it stopped"
            )
        return output / "execroot/starling/bazel-out/k8-opt/bin/python/native"


@contextlib.contextmanager
def compiler(python: pytorch.Python) -> Iterator[Compiler]:
    """Installs the environment if need be, and keeps other builds out of it."""
    prefix = locked_prefix()
    with exclusively(prefix / "share/wheel"):
        yield Compiler(prefix, python)
