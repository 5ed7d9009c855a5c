"""The build backend (PEP 517): builds Starling for the torch of the user's environment."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import bazel
import contents
import licences
import pytorch
import simgrid
from environment import BuildError, exclusively, locked_prefix, say

ROOT = Path(__file__).resolve().parents[2]


def _python_and_torch() -> tuple[pytorch.Python, pytorch.Torch]:
    if sys.version_info < (3, 10) or sys.implementation.name != "cpython":  # noqa: UP036
        raise BuildError("Starling needs CPython 3.10 or later")
    python = pytorch.probe(Path(sys.executable))
    if python is None:
        raise BuildError(f"{sys.executable} does not start")
    if python.torch is None and ("UV" in os.environ or "pip-build-env" in sys.prefix):
        # This Python is a throwaway one. The user's is the next in PATH.
        folders = [
            Path(entry) for entry in os.get_exec_path() if Path(entry) != python.executable.parent
        ]
        users = next(filter(None, (pytorch.probe(folder / "python3") for folder in folders)), None)
        python = users if users and users.version == python.version else python
    folder = Path(os.environ["LIBTORCH_HOME"]) if os.environ.get("LIBTORCH_HOME") else python.torch
    if folder is None:
        install = (
            "uv pip install torch"
            if "UV" in os.environ
            else f"{python.executable} -m pip install torch"
        )
        raise BuildError(
            "Starling is compiled against your PyTorch, and this environment has none. First "
            f"run\n  {install}\n"
            "If it has one, activate the environment, or set LIBTORCH_HOME to the folder of the "
            "package torch."
        )
    if not list(folder.glob(f"_C.cpython-{python.version.replace('.', '')}-*.so")):
        raise BuildError(
            f"{folder} holds no torch for Python {python.version}; correct or unset LIBTORCH_HOME"
        )
    return python, pytorch.inspect(folder.resolve(), str(python.executable))


def _build(wheel_directory: Path) -> str:
    python, torch = _python_and_torch()
    prefix = locked_prefix()
    headers = bazel.headers_of(python)
    if headers is None:
        raise BuildError(
            f"{python.headers} has no Python.h; install the headers of Python {python.version}"
        )
    variables = bazel.variables(prefix, torch, headers)
    # One folder for all builds, because pip clones into a new one each time.
    output = prefix / "share/bazel/wheel"
    command = [*bazel.startup(prefix), "--batch", "--nohome_rc", f"--output_base={output}", "build"]
    command += [
        "--experimental_convenience_symlinks=ignore",
        "--curses=no",
        "--show_progress_rate_limit=15",
    ]
    command += ["--config=cuda"] if bazel.wants_cuda(torch) else []
    command += shlex.split(os.environ.get("STARLING_BAZEL_FLAGS", ""))
    with exclusively(prefix / "share/wheel"), tempfile.TemporaryDirectory() as scratch:
        say(f"compiling for torch {torch.version} and Python {python.version}")
        targets = ["//python:libstarling_core.so", "//python:libstarling_program.so"]
        if subprocess.run(command + targets, cwd=ROOT, env=variables, check=False).returncode != 0:
            raise BuildError(
                "the build failed, for the reason above. Another attempt resumes where it stopped"
            )
        say("packing the wheel")
        built = output / "execroot/starling/bazel-out/k8-opt/bin/python"
        tree = Path(scratch)
        vendored = contents.lay_out(
            tree / "starling",
            sources=ROOT / "python/starling",
            engine=built / "libstarling_core.so",
            program=built / "libstarling_program.so",
            prefix=prefix,
            tools=[prefix / "compiler", prefix / "bin"],
            torch_version=torch.version,
        )
        info = contents.write_metadata(tree, torch.version, python.version)
        licences.collect(info / "licenses", vendored, prefix, simgrid.install(prefix), torch.folder)
        return contents.archive(tree, wheel_directory).name


def prepare_metadata_for_build_wheel(
    metadata_directory: str, config_settings: object = None
) -> str:
    try:
        python, torch = _python_and_torch()
    except BuildError as error:
        sys.exit(f"starling: {error}")
    return contents.write_metadata(Path(metadata_directory), torch.version, python.version).name


def build_wheel(
    wheel_directory: str, config_settings: object = None, metadata_directory: object = None
) -> str:
    try:
        return _build(Path(wheel_directory))
    except BuildError as error:
        sys.exit(f"starling: {error}")


def build_editable(
    wheel_directory: str, config_settings: object = None, metadata_directory: object = None
) -> str:
    sys.exit(
        "starling: there is no editable install. Leave out -e, or run `./bazelw build "
        "//python:package` "
        "and add bazel-bin/python to PYTHONPATH"
    )


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    """Packs the files that git tracks."""
    name = f"{contents.NAME}-{contents.VERSION}"
    listed = subprocess.run(
        ["git", "ls-files", "-z"], cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True
    )
    with (
        tarfile.open(f"{sdist_directory}/{name}.tar.gz", "w:gz") as archive,
        tempfile.TemporaryDirectory() as scratch,
    ):
        for path in filter(None, listed.stdout.split("\0")):
            archive.add(ROOT / path, f"{name}/{path}")
        summary = Path(scratch, "PKG-INFO")
        summary.write_text(
            f"Metadata-Version: 2.1\nName: starling-train\nVersion: {contents.VERSION}\n"
        )
        archive.add(summary, f"{name}/PKG-INFO")
    return f"{name}.tar.gz"
