"""Lays out the wheel's files and packs them. python/native/libraries.bzl describes the libraries.

starling/               the package, with an _engine for each version of Python, and the kernels
starling/_native/       the rest of the base, the libraries that it needs, and the parts' sources
starling/_native/PART/  an optional part (parts.py)
starling/_native/examples/  the scripts and configs of the manual (examples.py)
"""

from __future__ import annotations

import base64
import hashlib
import re
import shutil
import zipfile
from pathlib import Path

import metadata
from vendor import MPI_STAND_IN, Vendor

_HERE = Path(__file__).resolve().parent
_PROGRAMS = ["spm_encode", "spm_train"]
_CORE, _PROGRAM = "libstarling_core.so", "libstarling_program.so"


def _suffix(python_version: str) -> str:
    return f".cpython-{python_version.replace('.', '')}-x86_64-linux-gnu.so"


def base_libraries(native: Path, python_version: str | None) -> list[Path]:
    """Returns the libraries that a part refers to; without a version, those that know no Python."""
    engine = [native.parent / f"_engine{_suffix(python_version)}"] if python_version else []
    return [native / _CORE, native / _PROGRAM, *engine]


def _write_mpi_stand_in(vendor: Vendor, program: Path, target: Path) -> None:
    names = re.findall(r" U ((?:MPI|ompi)_\w+)", vendor.run("nm", "-D", program))
    others = "".join(f"__attribute__((weak)) int {name}(void) {{ return 1; }}\n" for name in names)
    options = ["-shared", "-fPIC", f"-Wl,-soname,{target.name}", "-o", str(target)]
    vendor.run("gcc", *options, _HERE / "no_mpi.c", "-xc", "-", text=others)
    vendor.run("patchelf", "--remove-rpath", target)


def lay_out(package: Path, *, sources: Path, built: Path, prefix: Path, vendor: Vendor) -> None:
    """Fills the folder `package` with what is the same for every version of Python."""
    # Only sources: whatever else lies in the checkout may be private.
    for pattern in ("[!.]*.py", "[!.]*.pyi", "py.typed"):
        for file in sources.rglob(pattern):
            copy = package / file.relative_to(sources)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(file, copy)
    native = package / "_native"
    (native / "bin").mkdir(parents=True)
    vendor.copy(built / _CORE, native / _CORE)
    vendor.copy(built / _PROGRAM, native / _PROGRAM, needs=[native / _CORE])
    for name in _PROGRAMS:
        vendor.copy(prefix / "bin" / name, native / "bin" / name)
        vendor.libraries.add(prefix / "bin" / name)
    _write_mpi_stand_in(vendor, built / _PROGRAM, native / MPI_STAND_IN)


def add_python(package: Path, version: str, *, built: Path, vendor: Vendor) -> None:
    """Adds the two libraries that were built for this version of Python."""
    native = package / "_native"
    core, program, engine = base_libraries(native, version)
    vendor.copy(built / "libstarling_engine.so", engine, needs=[core])
    target = native / f"libstarling_python{_suffix(version)}"
    vendor.copy(built / "libstarling_python.so", target, needs=[core, program, engine])


def add_kernels(package: Path, *, built: Path) -> None:
    """Adds the CUDA kernels of scripts, which need no other library of the wheel."""
    shutil.copyfile(built / "libstarling_kernels.so", package / "_base/gpu/kernels.cuda.so")


def _abis(python_versions: list[str]) -> list[str]:
    return sorted("cp" + version.replace(".", "") for version in python_versions)


def write_metadata(tree: Path, python_versions: list[str], with_readme: bool = True) -> Path:
    """Makes the folder .dist-info in `tree`, and returns it."""
    info = tree / f"{metadata.file_stem()}.dist-info"
    info.mkdir()
    (info / "METADATA").write_text(metadata.core_metadata(with_readme), encoding="utf-8")
    tags = "".join(
        f"Tag: {abi.rstrip('td')}-{abi}-manylinux_2_28_x86_64\n" for abi in _abis(python_versions)
    )
    (info / "WHEEL").write_text(
        f"Wheel-Version: 1.0\nGenerator: starling\nRoot-Is-Purelib: false\n{tags}"
    )
    (info / "entry_points.txt").write_text(metadata.entry_points())
    for name in metadata.licence_files():
        copy = info / "licenses" / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(metadata.ROOT / name, copy)
    return info


def archive(tree: Path, folder: Path) -> Path:
    """Packs `tree` into a wheel in `folder`, and returns the wheel."""
    (info,) = tree.glob("*.dist-info")
    tags = re.findall(r"^Tag: (\w+)-(\w+)-(\w+)$", (info / "WHEEL").read_text(), re.M)
    tag = "-".join(".".join(dict.fromkeys(column)) for column in zip(*tags, strict=True))
    wheel = folder / f"{info.stem}-{tag}.whl"
    record = []
    with zipfile.ZipFile(wheel, "w", zipfile.ZIP_DEFLATED, strict_timestamps=False) as packed:
        for path in sorted(path for path in tree.rglob("*") if path.is_file()):
            data, name = path.read_bytes(), str(path.relative_to(tree))
            digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
            record.append(f'"{name}",sha256={digest},{len(data)}\n')
            packed.write(path, name)
        packed.writestr(f"{info.name}/RECORD", "".join(record) + f"{info.name}/RECORD,,\n")
    return wheel
