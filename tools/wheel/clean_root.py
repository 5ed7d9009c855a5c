"""Runs a command as an ordinary user on the oldest system that Starling supports. Needs root.

The system has glibc 2.28 and the libstdc++ of GCC 8, as Rocky 8 does, and a shell, git and Python
from conda-forge. It has no compiler, no MPI and none of Debian's packages.

    export PYTHONPATH=third_party/conda
    python3 tools/wheel/clean_root.py FOLDER [--show=PATH]... -- COMMAND...

The command starts in FOLDER/home, and sees each PATH at its own place.
"""

import argparse
import os
import shutil
import subprocess
import sys
from pathlib import Path

from environment import install_newest, made_once

_USER = 1000
_PROGRAMS = "bash coreutils findutils gawk git grep gzip procps-ng sed tar which pip"
# These builds have no ICU, which needs a newer libstdc++ and would make `import sqlite3` fail.
_SQLITE = 'libsqlite[build_number=">=100"]'
# How this machine reaches PyPI and conda-forge.
_NETWORK = ["/etc/hosts", "/etc/resolv.conf", "/etc/pip.conf", "/etc/ssl/certs/ca-certificates.crt"]


def _make_root(root: Path, base: Path) -> None:
    for folder in ["etc/ssl/certs", "usr", "tmp"]:
        (root / folder).mkdir(parents=True)
    (root / "tmp").chmod(0o1777)
    install_newest(["libstdcxx-ng 8.*", "libgcc-ng 8.*"], root / "old")
    glibc = base / "x86_64-conda-linux-gnu/sysroot"
    shutil.copytree(glibc / "lib64", root / "lib64", symlinks=True)
    shutil.copy(glibc / "usr/bin/ldd", base / "bin")
    for pattern in ["libstdc++.so.6*", "libgcc_s.so.1"]:
        for library in (root / "old/lib").glob(pattern):
            shutil.copy(library, root / "lib64")
    shutil.copy(base / "lib/libz.so.1", root / "lib64")  # Wheels on PyPI may count on it.
    for library in (base / "lib").glob("libstdc++.*"):  # Python would find this newer one first.
        library.unlink()
    (base / "bin/sh").unlink(missing_ok=True)
    (base / "bin/sh").symlink_to("bash")
    for link in ["bin", "usr/bin"]:
        (root / link).symlink_to(base / "bin")
    for file in filter(os.path.exists, _NETWORK):
        shutil.copy(file, root / file[1:])
    (root / "etc/passwd").write_text(
        f"root:x:0:0::/root:/bin/bash\nuser:x:{_USER}:{_USER}::{base.parent}/home:/bin/bash\n"
    )
    (root / "etc/nsswitch.conf").write_text("hosts: files dns\n")
    (root / "etc/gitconfig").write_text("[safe]\ndirectory = *\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--show", action="append", default=[])
    parser.add_argument("--python", default="3.11")
    parser.add_argument("command", nargs="+")
    options = parser.parse_args()
    folder = options.folder.resolve()
    specs = [*_PROGRAMS.split(), _SQLITE, f"python {options.python}.*", "sysroot_linux-64 2.28.*"]
    base = made_once(folder / "base", lambda to: install_newest(specs, to))
    root = made_once(folder / "root", lambda to: _make_root(to, base))
    home = folder / "home"
    home.mkdir(exist_ok=True)
    os.chown(home, _USER, _USER)

    # The mounts belong to a namespace of their own, and end with it.
    script = """
        root=$1 home=$2 && shift 2
        while [ "$1" != -- ]; do
          mkdir -p "$root$1" && mount --rbind "$1" "$root$1" && shift || exit
        done
        shift && exec chroot --userspec=$USER_ID:$USER_ID "$root" /bin/env -C "$home" "$@"
    """
    kept = ("PIP_CERT", "PIP_INDEX_URL", "SSL_CERT_FILE", "STARLING_", "UV_")
    variables = {name: value for name, value in os.environ.items() if name.startswith(kept)}
    variables.update(HOME=str(home), PATH="/usr/bin:/usr/sbin", USER="user", USER_ID=str(_USER))
    variables["GIT_CONFIG_SYSTEM"] = "/etc/gitconfig"
    shown = ["/dev", "/proc", "/sys", str(base), str(home), *map(os.path.realpath, options.show)]
    command = ["unshare", "--mount", "sh", "-c", script, "sh", str(root), str(home), *shown, "--"]
    sys.exit(subprocess.run(command + options.command, env=variables, check=False).returncode)


if __name__ == "__main__":
    main()
