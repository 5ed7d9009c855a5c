"""The build backend (PEP 517). It takes two settings, as in `pip install -C parts=none`:

parts    `all` that this environment can use, `none`, or some of torch,sim,cuda. By default
         `torch` is built, and what the others need is downloaded
pythons  further versions of Python for the base, such as 3.10,3.11,3.12,3.13,3.14
"""

from __future__ import annotations

import contextlib
import os
import re
import sys
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

import contents
import examples
import libraries
import licences
import parts
import pytorch
import simgrid
import sources
import users_torch
from environment import BuildError, say
from libraries import ROOT
from vendor import Vendor

if TYPE_CHECKING:  # An older Python must get as far as being refused.
    Settings = Mapping[str, str | list[str]] | None


@contextlib.contextmanager
def _without_traceback() -> Iterator[None]:
    try:
        yield
    except BuildError as error:
        sys.exit(f"starling: {error}")


def _setting(settings: Settings, name: str) -> list[str]:
    """Returns the words of a setting, which may be given several times."""
    value = (settings or {}).get(name, [])
    return re.findall(r"[^,\s]+", value if isinstance(value, str) else ",".join(value))


def _pythons(settings: Settings, python: pytorch.Python) -> list[str]:
    versions = _setting(settings, "pythons")
    if not all(re.fullmatch(r"3\.\d\d", version) for version in versions):
        raise BuildError(f"pythons is {','.join(versions)}; it takes versions such as 3.10,3.11")
    return list(dict.fromkeys([python.version, *versions]))


def chosen_parts(settings: Settings, python: pytorch.Python) -> dict[str, pytorch.Torch | None]:
    """Returns the parts to build, each with the torch that it needs."""
    asked = _setting(settings, "parts")
    if asked == ["none"]:
        return {}
    if asked in ([], ["all"]):
        return _fitting(parts.NAMES if asked else ["torch"], python, required=False)
    if not set(asked) <= set(parts.NAMES):
        raise BuildError(
            f"parts is {','.join(asked)}; it must be all, none, or some of {','.join(parts.NAMES)}"
        )
    named = [part for part in parts.NAMES if part in asked or (part == "torch" and "cuda" in asked)]
    return _fitting(named, python, required=True)


def _fitting(
    names: list[str], python: pytorch.Python, *, required: bool
) -> dict[str, pytorch.Torch | None]:
    folder = users_torch.find(python)
    fitting = {}
    for part in names:
        try:
            fitting[part] = parts.torch_for(part, folder, python)
        except BuildError as error:
            if required or (part == "torch" and os.environ.get("LIBTORCH_HOME")):
                raise BuildError(f"the part {part} cannot be built: {error}") from error
            say(f"leaving out the part {part}, which is built on first need: {error}")
    return fitting


def _download_for_later(python: pytorch.Python, prefix: Path, has_torch: bool) -> None:
    """A failure ends the installation, because pip shows no message of one that succeeds."""
    for part, torch in _fitting(["sim", "cuda"], python, required=False).items():
        try:
            parts.download(part, torch, prefix)
        except BuildError as error:
            raise BuildError(
                f"what the part {part} needs could not be downloaded: {error}\n"
                f"With `-C parts={'torch' if has_torch else 'none'}` pip installs the same "
                "without these downloads. The other parts then need the network on first use."
            ) from error


def _fill(
    tree: Path,
    compiler: libraries.Compiler,
    chosen: dict[str, pytorch.Torch | None],
    pythons: list[str],
) -> None:
    package, native = tree / "starling", tree / "starling/_native"
    torch = chosen.get("torch")
    vendor = Vendor(compiler.prefix, compiler.tools, native)
    on_host = [part for part in chosen if part != "cuda"]
    has_kernels = os.environ.get("STARLING_CUDA_ARCHITECTURES") != "none"
    base = ["core", "engine", "program", "python", *(["kernels"] if has_kernels else [])]
    built = compiler.compile([*base, *on_host], torch)
    say("packing the libraries")
    package_sources = ROOT / "python/starling"
    contents.lay_out(
        package, sources=package_sources, built=built, prefix=compiler.prefix, vendor=vendor
    )
    if has_kernels:
        contents.add_kernels(package, built=built)
    examples.lay_out(ROOT / "docs", package / "_native/examples")
    contents.add_python(package, pythons[0], built=built, vendor=vendor)
    vendored = set()
    for part in chosen:
        if part == "cuda":  # It is the last, and needs another configuration.
            built = compiler.compile([part], torch)
        vendored |= parts.pack(
            compiler, part, torch, built=built, base=native, folder=native / part
        )
    for version in pythons[1:]:
        built = compiler.compile(["engine", "python"], None, version)
        contents.add_python(package, version, built=built, vendor=vendor)
    sources.pack_for_parts(ROOT, native)
    licences.collect(
        contents.write_metadata(tree, pythons) / "licenses",
        vendored | vendor.libraries,
        compiler.prefix,
        simgrid.install(compiler.prefix) if "sim" in chosen else None,
        torch.folder if torch else None,
        cuda=pytorch.cuda_home(libraries.KERNELS_CUDA, compiler.prefix) if has_kernels else None,
    )


def prepare_metadata_for_build_wheel(
    metadata_directory: str, config_settings: Settings = None
) -> str:
    with _without_traceback():
        pythons = _pythons(config_settings, libraries.this_python())
        return contents.write_metadata(Path(metadata_directory), pythons).name


def build_wheel(
    wheel_directory: str, config_settings: Settings = None, metadata_directory: object = None
) -> str:
    with _without_traceback(), tempfile.TemporaryDirectory() as tree:
        python = libraries.this_python()
        chosen, pythons = chosen_parts(config_settings, python), _pythons(config_settings, python)
        with libraries.compiler(python) as compiler:
            if not _setting(config_settings, "parts"):
                _download_for_later(python, compiler.prefix, "torch" in chosen)
            _fill(Path(tree), compiler, chosen, pythons)
        return contents.archive(Path(tree), Path(wheel_directory)).name


def build_editable(
    wheel_directory: str, config_settings: object = None, metadata_directory: object = None
) -> str:
    sys.exit(
        "starling: there is no editable install. Leave out -e, or run `./bazelw build "
        "//python:package` "
        "and add bazel-bin/python to PYTHONPATH"
    )


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    with _without_traceback():
        return sources.pack_sdist(ROOT, Path(sdist_directory))
