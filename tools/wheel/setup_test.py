"""Tests what comes before and after compiling: the lock, torch, toolchain and licences."""

import json
import os
import shutil
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path
from unittest import mock

import backend
import environment
import licences
import pytorch
from environment import BuildError


def write(path, text=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)


class SetupTest(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp()).resolve()
        self.addCleanup(shutil.rmtree, self.folder)

    def torch(self, symbol="_ZN3c105ErrorC1ENSt7__cxx1112basic_string"):
        folder = self.folder / "torch"
        write(folder / "lib/libc10.so", symbol)
        write(folder / "include/pybind11/pybind11.h")
        write(folder / "version.py", "__version__ = '2.9.1+cu128'\ncuda = '12.8'")
        write(folder / "_C.cpython-311-x86_64-linux-gnu.so")
        return folder

    def test_the_locks_have_hashes_and_no_host(self):
        for name in ["linux-64.lock", "python-headers.lock"]:
            for line in (environment.HERE / name).read_text().splitlines():
                self.assertRegex(line, r"^(linux-64|noarch)/[\w.+-]+ [0-9a-f]{64}$")

    def test_the_lock_has_what_was_asked_for(self):
        lock = (environment.HERE / "linux-64.lock").read_text()
        for line in (environment.HERE / "packages.txt").read_text().splitlines():
            if line and not line.startswith("#"):
                name, _, version = line.partition("=")
                self.assertIn(f"/{name}-{version}", lock)

    def test_an_interrupted_installation_starts_over_and_a_complete_one_stays(self):
        def interrupted(folder):
            write(folder / "half")
            raise KeyboardInterrupt

        with self.assertRaises(KeyboardInterrupt):
            environment.made_once(self.folder / "env", interrupted)
        environment.made_once(self.folder / "env", lambda folder: write(folder / "whole"))
        environment.made_once(self.folder / "env", interrupted)
        self.assertEqual(sorted(os.listdir(self.folder / "env")), [".complete", "whole"])

    def test_a_second_installer_waits_for_the_first(self):
        started, say_started = os.pipe()
        child = os.fork()
        if child == 0:
            environment.made_once(
                self.folder / "env",
                lambda _: (os.write(say_started, b"."), threading.Event().wait(0.3)),
            )
            os._exit(0)
        os.read(started, 1)
        environment.made_once(self.folder / "env", lambda _: self.fail("installed twice"))
        self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_the_wheel_is_named_after_its_torch_and_pins_it(self):
        with mock.patch.dict(os.environ, LIBTORCH_HOME=str(self.torch())):
            name = backend.prepare_metadata_for_build_wheel(str(self.folder))
        self.assertRegex(name, r"^starling_train-[\d.]+\+torch2\.9\.1\.cu128\.dist-info$")
        self.assertIn(
            "Requires-Dist: torch==2.9.1\n", (self.folder / name / "METADATA").read_text()
        )

    def test_a_missing_torch_is_refused_with_the_remedy(self):
        bare = pytorch.Python(Path("/venv/bin/python"), "3.11", self.folder, None, None)
        with (
            mock.patch.object(pytorch, "probe", return_value=bare),
            mock.patch.dict(os.environ, clear=True),
        ):
            with self.assertRaisesRegex(SystemExit, "/venv/bin/python -m pip install torch"):
                backend.build_wheel(str(self.folder))

    def test_unfit_torches_are_refused_with_the_remedy(self):
        folder = self.torch("_ZN3c105ErrorC1ESs")
        with self.assertRaisesRegex(BuildError, "(?s)old C.. ABI.*pip install"):
            pytorch.inspect(folder)
        (folder / "lib/libc10.so").rename(self.folder / "libc10.so")
        (folder / "lib/libc10.so").symlink_to(self.folder / "libc10.so")
        with self.assertRaisesRegex(BuildError, "(?s)conda's.*pip install"):
            pytorch.inspect(folder)

    def test_every_library_needs_a_licence(self):
        record = {"name": "libzip", "version": "1", "files": ["lib/libzip.so.5"]}
        write(
            self.folder / "conda-meta/libzip.json",
            json.dumps({**record, "extracted_package_dir": f"{self.folder}/zip"}),
        )
        write(
            self.folder / "zip/info/about.json", '{"license": "BSD-3-Clause", "home": "its home"}'
        )
        write(self.folder / "simgrid/COPYING")

        def collect(name, library):
            libraries = {self.folder / "lib" / library}
            licences.collect(
                self.folder / name, libraries, self.folder, self.folder / "simgrid", self.torch()
            )

        with self.assertRaisesRegex(BuildError, "licenses is missing"):
            collect("a", "libzip.so.5")
        write(self.folder / "zip/info/licenses/LICENSE", "its terms")
        with self.assertRaisesRegex(BuildError, "no package owns lib/libother"):
            collect("b", "libother.so.1")
        collect("c", "libzip.so.5")
        self.assertEqual((self.folder / "c/libzip/LICENSE").read_text(), "its terms")
        self.assertIn(
            "libzip 1: BSD-3-Clause; source: its home", (self.folder / "c/PACKAGES").read_text()
        )

    def test_bazelw_chooses_the_toolchain(self):
        shutil.copy("bazelw", self.folder)
        write(
            self.folder / "third_party/conda/bazel.py", "import sys; print('locked', *sys.argv[1:])"
        )
        write(self.folder / "bin/bazel-4", '#!/bin/sh\necho debian "$@"')
        write(self.folder / "third_party/install-packages", '#!/bin/sh\nexit "$INSTALLER"')
        write(self.folder / "bin/grep", '#!/bin/sh\n[ "$SYSTEM" = bookworm ]')

        def chosen(system, installer=0, toolchain=""):
            variables = {
                "SYSTEM": system,
                "INSTALLER": str(installer),
                "STARLING_TOOLCHAIN": toolchain,
            }
            variables.update(HOME=str(self.folder), PATH=f"{self.folder}/bin:{os.environ['PATH']}")
            ended = subprocess.run(
                ["./bazelw", "info"], cwd=self.folder, env=variables, capture_output=True, text=True
            )
            return ended.stdout.strip() or ended.returncode

        self.assertEqual(chosen("bookworm"), "debian info")
        self.assertEqual(chosen("noble"), "locked info")
        self.assertEqual(chosen("bookworm", installer=3), "locked info")
        self.assertEqual(chosen("bookworm", installer=1), 1)
        self.assertEqual(chosen("bookworm", toolchain="locked"), "locked info")
        self.assertEqual(chosen("noble", toolchain="debian"), "debian info")
        self.assertEqual(chosen("bookworm", toolchain="conda"), 2)


if __name__ == "__main__":
    unittest.main(verbosity=2)
