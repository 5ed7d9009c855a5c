"""Collects the licences of the third-party code in the wheel, and says where its source is."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import simgrid
from environment import BuildError

# Packages that are compiled in from their headers.
_HEADERS_ONLY = ["cppzmq", "libboost-headers", "nlohmann_json", "pybind11-global", "python"]


def _collect_gccs(folder: Path, prefix: Path) -> None:
    """GCC's packages hold only the exception to the GPL. The GPL's text comes with the linker."""
    shutil.copytree(prefix / "share/licenses/libstdc++", folder)
    (record,) = prefix.glob("conda-meta/ld_impl_linux-64-*.json")
    linker = Path(json.loads(record.read_text())["extracted_package_dir"])
    shutil.copy(linker / "info/licenses/COPYING3", folder)


def _collect_torchs(folder: Path, torch: Path) -> None:
    """Inline functions of LibTorch are compiled in."""
    folder.mkdir()
    for pattern in ["LICENSE*", "NOTICE*", "licenses/LICENSE*", "licenses/NOTICE*"]:
        for path in torch.parent.glob(f"torch-*.dist-info/{pattern}"):
            shutil.copy(path, folder)


def _collect_cudas(folder: Path, cuda: Path) -> str:
    """Returns the line of the CUDA runtime, which is linked into the kernels."""
    (record,) = cuda.glob("packages/conda-meta/cuda-cudart-static_linux-64-*.json")
    package = json.loads(record.read_text())
    shutil.copytree(Path(package["extracted_package_dir"], "info/licenses"), folder)
    return f"{folder.name} {package['version']}: {package['license']}; linked statically"


def collect(
    folder: Path,
    vendored: set[Path],
    prefix: Path,
    of_simgrid: Path | None,
    torch: Path | None,
    *,
    cuda: Path | None = None,
) -> None:
    """Fills `folder` with PACKAGES and a folder for each. A file without a licence is an error."""
    folder.mkdir(exist_ok=True)
    lines = []
    if of_simgrid:
        shutil.copytree(of_simgrid, folder / "simgrid", ignore=shutil.ignore_patterns(".*"))
        lines.append(
            f"simgrid {simgrid.VERSION}: LGPL-2.1-only; source: the archive "
            f"simgrid=={simgrid.VERSION} on PyPI"
        )
    if cuda:
        lines.append(_collect_cudas(folder / "cuda-cudart", cuda))
    if torch:
        _collect_torchs(folder / "torch", torch)
        lines.append("torch: only code from its headers; see torch/")
    unknown = {
        str(path.relative_to(prefix))
        for path in vendored
        if not path.name.startswith("libsimgrid.")
    }
    for record in sorted((prefix / "conda-meta").glob("*.json")):
        package = json.loads(record.read_text())
        if unknown.isdisjoint(package["files"]) and package["name"] not in _HEADERS_ONLY:
            continue
        unknown -= set(package["files"])
        info = Path(package["extracted_package_dir"], "info")
        if package["name"] in ["libgcc", "libstdcxx"]:
            _collect_gccs(folder / package["name"], prefix)
        elif (info / "licenses").is_dir():
            shutil.copytree(info / "licenses", folder / package["name"])
        else:
            raise BuildError(
                f"{info}/licenses is missing, and a wheel must carry it; "
                f"delete {prefix} and build again"
            )
        about = json.loads((info / "about.json").read_text())
        source = about.get("dev_url") or about.get("home")
        lines.append(
            f"{package['name']} {package['version']}: {about['license']}; source: {source}"
        )
    if unknown:
        raise BuildError(
            f"no package owns {', '.join(sorted(unknown))} in {prefix}, so the licence is not known"
        )

    heading = (
        "What this wheel holds besides Starling. The libraries are shared ones that you can\n"
        "replace; only their names, search paths and some symbols' names are changed, by\n"
        "tools/wheel/vendor.py of starling/_native/sources.tar.gz. All but SimGrid are\n"
        "conda-forge's builds, whose recipes name the exact source archives.\n\n"
    )
    (folder / "PACKAGES").write_text(heading + "\n".join(sorted(lines)) + "\n")
