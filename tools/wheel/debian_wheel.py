"""Packs the libraries of a Bazel build on Debian into a wheel, which compiles nothing.

The wheel is for tests: it needs this machine's Debian packages, and cannot build a part. It has
the examples and the README only if the runfiles do, so that other tests do not depend on them.
"""

import re
import shutil
import subprocess
import sysconfig
from pathlib import Path

import contents
import examples
import parts
from vendor import Vendor

_BUILT = Path("python/native")
# These stand for all that a real wheel carries. Debian's LibTorch shares most others with the
# program.
_VENDORED = ("libhwy.", "libmetis.", "libnlopt.", "libstdc++.")


class DebianWheel:
    """Lays out the base in `scratch`. It must be made among the runfiles."""

    def __init__(self, scratch: Path) -> None:
        self._tree, self._prefix = scratch / "tree", scratch / "prefix"
        self.native = self._tree / "starling/_native"
        self._python = sysconfig.get_python_version()
        for folder in ["bin", "lib"]:
            (self._prefix / folder).mkdir(parents=True)
        needed = subprocess.check_output(["ldd", _BUILT / "libstarling_program.so"], text=True)
        for name, path in re.findall(r"(\S+) => (/\S+)", needed):
            if name.startswith(_VENDORED):
                (self._prefix / "lib" / name).symlink_to(path)
        for name in ["spm_encode", "spm_train"]:
            (self._prefix / "bin" / name).symlink_to(shutil.which(name) or name)
        package, vendor = self.native.parent, Vendor(self._prefix, [], self.native)
        sources = Path("python/starling")
        contents.lay_out(package, sources=sources, built=_BUILT, prefix=self._prefix, vendor=vendor)
        if Path("docs/quickstart.md").exists():
            examples.lay_out(Path("docs"), self.native / "examples")
        contents.add_python(package, self._python, built=_BUILT, vendor=vendor)
        (self.native / "sources.id").write_text("debian")
        contents.write_metadata(self._tree, [self._python], with_readme=Path("README.md").exists())

    def lay_out_part(self, part: str, folder: Path, torch: str) -> None:
        vendor = Vendor(self._prefix, [], folder, self.native)
        built_for = {"torch": torch, "python": self._python}
        parts.lay_out(
            part, folder, built=_BUILT, base=self.native, vendor=vendor, built_for=built_for
        )

    def archive(self, folder: Path) -> Path:
        return contents.archive(self._tree, folder)
