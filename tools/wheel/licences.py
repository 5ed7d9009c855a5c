"""Collects the licences of all that is in the wheel, and says where its source is."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import simgrid
from environment import BuildError

_ROOT = Path(__file__).resolve().parents[2]
# Packages that are compiled in from their headers.
_HEADERS_ONLY = ["cppzmq", "libboost-headers", "nlohmann_json", "python"]


def _collect_gccs(folder: Path, prefix: Path) -> None:
    """GCC's packages hold only the exception to the GPL. The GPL's text comes with the linker."""
    shutil.copytree(prefix / "share/licenses/libstdc++", folder)
    (record,) = prefix.glob("conda-meta/ld_impl_linux-64-*.json")
    linker = Path(json.loads(record.read_text())["extracted_package_dir"])
    shutil.copy(linker / "info/licenses/COPYING3", folder)


def collect(folder: Path, vendored: set[Path], prefix: Path, of_simgrid: Path, torch: Path) -> None:
    """Fills `folder` with PACKAGES and a folder for each. A file without a licence is an error."""
    (folder / "starling").mkdir(parents=True)
    shutil.copy(_ROOT / "LICENSE", folder / "starling")
    shutil.copytree(of_simgrid, folder / "simgrid", ignore=shutil.ignore_patterns(".*"))
    lines = [
        f"simgrid {simgrid.VERSION}: LGPL-2.1-only; source: the archive "
        f"simgrid=={simgrid.VERSION} on PyPI"
    ]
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
        if package["name"] == "libstdcxx":
            _collect_gccs(folder / "libstdcxx", prefix)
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

    # Inline functions of LibTorch and of its pybind11 are compiled in.
    (folder / "torch").mkdir()
    for pattern in [
        "LICENSE*",
        "NOTICE*",
        "licenses/LICENSE*",
        "licenses/NOTICE*",
        "licenses/*/pybind11/LICENSE",
    ]:
        for path in torch.parent.glob(f"torch-*.dist-info/{pattern}"):
            shutil.copy(
                path,
                folder / "torch" / (path.name + (".pybind11" if "pybind11" in pattern else "")),
            )
    heading = (
        "What this wheel holds besides Starling. The libraries are shared ones that you can "
        "replace; only their\n"
        "names and search paths are changed. All but SimGrid are conda-forge's builds, whose "
        "recipes name the exact\n"
        "source archives. Of PyTorch and pybind11 there is only code from headers (see torch/).\n\n"
    )
    (folder / "PACKAGES").write_text(heading + "\n".join(sorted(lines)) + "\n")
