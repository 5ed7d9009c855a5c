"""./bazelw and install-packages on a pretended Debian, whose packages are files in a folder."""

import os
import pty
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

COPIED = """bazelw third_party/install-packages third_party/disabled_services/update-rc.d
    third_party/disabled_services/deb-systemd-helper tools/packages/needs.py
    tools/packages/report_missing.py tools/checks/bazel_inputs.py tools/checks/digests.py
    tools/checks/result_cache.py tools/case_times.py tools/bazel starling""".split()
REAL = "chmod date dirname env find ls mkdir readlink rm sed sort test touch true".split()
FAKE = {
    "id": 'echo "${USER_ID:-0}"',
    "grep": f'case "$*" in */etc/os-release) ;; *) exec {shutil.which("grep")} "$@" ;; esac',
    "dpkg-query": r"""
        line='%s=installed '
        case "$*" in *Version*) line="%s\t${VERSION:-1}\tinstalled\t\t\t\t\n" ;; esac
        for name in $(ls "$HOME/installed"); do printf "$line" "$name"; done""",
    "apt-get": """
        echo "$*" >> "$HOME/apt.log"
        case "$*" in *--assume-no*) echo 'Need to get 1 MB'; exit 1 ;; esac
        [ -z "$OFFLINE" ] || exit 100
        [ -z "$CTRL_C" ] || { kill -INT 0; exit 100; }
        for word; do [ "$word" != "$UNAVAILABLE" ] || exit 100; done
        cd "$HOME/installed"
        for word; do case $word in pkg-*) : > "$word"; chmod +x "$word" ;; esac; done""",
    "bazel-4": """
        echo "$* | ${STARLING_MISSING_PACKAGES:-}"
        echo 'Executed 1 test' >&2
        exit "${BAZEL_STATUS:-0}" """,
}
# Like Bazel, it ends with 8 when it is told to stop.
WAITING_BAZEL = f"""#!{sys.executable}
import signal, sys
stops = [signal.SIGINT, signal.SIGTERM]
signal.pthread_sigmask(signal.SIG_BLOCK, stops)
print("waiting", flush=True)
print(signal.sigwait(stops).name)
sys.exit(8)
"""


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)


class Machine(unittest.TestCase):
    def setUp(self):
        self.home = Path(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR"))).resolve()
        self.root = self.home / "a clone"
        for name in COPIED:
            write(self.root / name, Path(name).read_text())
        write(self.root / "WORKSPACE", "")
        write(self.root / "third_party/debian-packages.txt", "pkg-build\n")
        write(self.home / "installed/pkg-build", "")
        write(
            self.root / "third_party/debian-packages-test.txt",
            "# Tests.\n"
            + "".join(f"pkg-{x}  # program {self.home}/installed/pkg-{x}\n" for x in "ab"),
        )
        for name, script in FAKE.items():
            write(self.home / "bin" / name, "#!/bin/sh\n" + script)
        for name in REAL:
            (self.home / "bin" / name).symlink_to(shutil.which(name))
        self.variables = {
            "HOME": str(self.home),
            "PATH": f"{self.home}/bin",
            "STARLING_BUILD_PYTHON": sys.executable,
        }

    def bazelw(self, *words, cwd=None, **variables):
        return subprocess.run(
            [self.root / "bazelw", *words],
            cwd=cwd or self.root,
            env=self.variables | variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            start_new_session=True,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        )

    def at_terminal(self, command, on=None, act=None, **variables):
        """Returns the status and the output. `act(pid, terminal)` is called once `on` is shown."""
        child, terminal = pty.fork()
        if child == 0:
            signal.signal(signal.SIGINT, signal.SIG_DFL)
            os.chdir(self.root)
            os.execve("/bin/sh", ["sh", "-c", "exec " + command], self.variables | variables)
        self.addCleanup(os.close, terminal)
        shown = ""
        while True:
            try:
                shown += os.read(terminal, 4096).decode()
            except OSError:  # The other end is closed.
                return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), shown
            if on and on in shown:
                on = None
                act(child, terminal)

    def answer(self, command, keys, **variables):
        return self.at_terminal(command, "[Y/n]", lambda _, to: os.write(to, keys), **variables)

    def installed(self):
        return sorted(set(os.listdir(self.home / "installed")) - {"pkg-build"})


class InstallTest(Machine):
    def test_testing_installs_the_test_packages_once(self):
        ended = self.bazelw("--output_base", "there", "--batch", "test", "//a b")
        self.assertEqual(self.installed(), ["pkg-a", "pkg-b"])
        cache = f"--disk_cache={self.home}/.cache/starling-bazel"
        self.assertEqual(ended.stdout, f"--output_base there --batch test {cache} //a b | none\n")
        self.assertTrue(ended.stderr.endswith("Executed 1 test\n"), ended.stderr)
        log = self.home / "apt.log"
        self.assertIn(f"DPkg::Path={self.root}/third_party/disabled_services:", log.read_text())
        log.unlink()
        self.assertEqual(self.bazelw("test").stderr, "Executed 1 test\n")
        self.assertFalse(log.exists())

    def test_the_caller_may_name_another_list_of_packages(self):
        own = self.root / "third_party/debian-packages-gate.txt"
        write(own, "pkg-a\n")
        self.bazelw("test", "//...", STARLING_TEST_PACKAGES=str(own))
        self.assertEqual(self.installed(), ["pkg-a"])

    def test_the_quick_tests_alone_get_only_their_own_packages(self):
        first = (self.root / "third_party/debian-packages-test.txt").read_text().splitlines()[1]
        write(self.root / "third_party/debian-packages-quick.txt", first + "\n")
        ended = self.bazelw("test", "//tests:quick", STARLING_NO_INSTALL="1")
        self.assertRegex(ended.stderr, r"missing: pkg-a\n.*\n.*debian-packages-quick\.txt")
        ended = self.bazelw("test", "--jobs", "2", "--profile=a/b", "//tests:quick")
        self.assertEqual(self.installed(), ["pkg-a"])
        self.assertTrue(ended.stdout.endswith("| none\n"), ended.stdout)
        self.bazelw("test", "//tests:quick", "core/...")
        self.assertEqual(self.installed(), ["pkg-a", "pkg-b"])

    def test_coverage_in_a_subfolder_installs_too(self):
        self.bazelw("coverage", cwd=self.root / "tools")
        self.assertEqual(self.installed(), ["pkg-a", "pkg-b"])

    def test_other_commands_and_other_workspaces_do_not(self):
        write(self.root / "mine/WORKSPACE", "")
        for ended in (
            self.bazelw("build", "test"),
            self.bazelw("run", "//a", "--", "test"),
            self.bazelw("help", "test"),
            self.bazelw(),
            self.bazelw("test", cwd=self.root / "mine"),
        ):
            self.assertEqual((ended.returncode, ended.stderr), (0, "Executed 1 test\n"))
        self.assertEqual(self.installed(), [])

    def test_what_cannot_be_installed_is_named_last_and_bazels_status_is_kept(self):
        for variables, missing in (
            ({"STARLING_NO_INSTALL": "1"}, "pkg-a pkg-b"),
            ({"USER_ID": "1000"}, "pkg-a pkg-b"),
            ({"OFFLINE": "1"}, "pkg-a pkg-b"),
            ({"UNAVAILABLE": "pkg-a"}, "pkg-a"),
        ):
            with self.subTest(variables):
                ended = self.bazelw("test", BAZEL_STATUS="3", **variables)
                self.assertEqual(ended.returncode, 3)
                self.assertTrue(ended.stdout.endswith(f"| {missing}\n"), ended.stdout)
                *_, named, _, remedy = ended.stderr.splitlines()
                self.assertEqual(named, f"bazelw: missing: {missing}")
                self.assertIn("third_party/install-packages", remedy)

    def test_the_named_command_installs(self):
        write(self.home / "bin/sudo", '#!/bin/sh\nSTARLING_NO_INSTALL= exec "$@"')
        remedy = self.bazelw("test", STARLING_NO_INSTALL="1").stderr.splitlines()[-1]
        variables = self.variables | {"STARLING_NO_INSTALL": "1"}
        subprocess.run(remedy, shell=True, env=variables, input="", capture_output=True, check=True)
        self.assertEqual(self.installed(), ["pkg-a", "pkg-b"])

    def test_a_no_is_remembered_until_the_user_installs(self):
        status, shown = self.answer("./bazelw test", b"n\n")
        self.assertEqual(status, 0)
        self.assertRegex(shown, "(?s)not asked again.*Executed 1 test.*missing: pkg-a pkg-b")
        self.assertNotIn("[Y/n]", self.answer("./bazelw test", b"y\n")[1])
        self.bazelw("test")
        self.assertEqual(self.installed(), [])
        self.answer("third_party/install-packages third_party/debian-packages-test.txt", b"\n")
        self.assertEqual(self.installed(), ["pkg-a", "pkg-b"])

    def test_sudo_is_tried_again_only_if_nobody_could_type_a_password(self):
        write(self.home / "bin/sudo", "#!/bin/sh\nexit 1")
        self.assertIn("sudo does not let us in", self.bazelw("test", USER_ID="1000").stderr)
        self.assertIn("[Y/n]", self.answer("./bazelw test", b"y\n", USER_ID="1000")[1])
        self.assertNotIn("[Y/n]", self.answer("./bazelw test", b"y\n", USER_ID="1000")[1])

    def test_end_of_input_at_the_prompt_is_no_consent(self):
        self.assertIn("missing: pkg-a pkg-b", self.answer("./bazelw test", b"\x04")[1])

    def test_ctrl_c_while_installing_ends_everything(self):
        ended = self.bazelw("test", CTRL_C="1")
        self.assertIn(ended.returncode, (130, -signal.SIGINT))
        self.assertEqual(ended.stdout, "")
        status, shown = self.answer("./bazelw test", b"\x03")
        self.assertIn(status, (130, -signal.SIGINT))
        self.assertNotIn("Executed", shown)

    def test_bazel_gets_ctrl_c_and_the_signals_sent_to_bazelw(self):
        write(self.home / "bin/bazel-4", WAITING_BAZEL)
        for name, act in (
            ("SIGINT", lambda _, terminal: os.write(terminal, b"\x03")),
            ("SIGTERM", lambda child, _: os.kill(child, signal.SIGTERM)),
        ):
            status, shown = self.at_terminal(
                "./bazelw test", "waiting", act, STARLING_NO_INSTALL="1"
            )
            self.assertEqual(status, 8)
            self.assertRegex(shown, f"(?s){name}.*missing: pkg-a pkg-b")

    def test_the_locked_environment_gets_modules_from_pip(self):
        write(
            self.root / "third_party/debian-packages-test.txt",
            "clang-14  # program absent\npython3-absent\npython3-json\nabsent-program\nlocked\n",
        )
        write(self.home / "share/programs/locked", "")
        ended = subprocess.run(
            [sys.executable, "-BEs", self.root / "tools/packages/report_missing.py", "true"],
            env=self.variables | {"STARLING_PREFIX": str(self.home)},
            capture_output=True,
            text=True,
        )
        self.assertRegex(
            ended.stderr,
            "missing: python3-absent absent-program\n.*\n.* -m pip install absent\n"
            ".*apt-get install absent-program ",
        )

    def test_only_the_tests_servers_are_kept_from_being_enabled(self):
        def call(package, *words):
            path = f"{self.root}/third_party/disabled_services:{self.home}/bin"
            write(self.home / "bin" / words[0], '#!/bin/sh\nprintf %s "$*"')
            variables = {"PATH": path, "DPKG_MAINTSCRIPT_PACKAGE": package}
            ended = subprocess.run(words, env=variables, capture_output=True, text=True)
            return ended.returncode or ended.stdout

        asks = ("deb-systemd-helper", "--quiet", "was-enabled", "x.service")
        self.assertEqual(call("munge", *asks), 1)
        self.assertEqual(call("dbus", *asks), "--quiet was-enabled x.service")
        self.assertEqual(call("munge", "update-rc.d", "x", "defaults"), "x defaults-disabled")
        self.assertEqual(call("dbus", "update-rc.d", "x", "defaults"), "x defaults")


class ReuseTest(Machine):
    def seen(self, variable, *flags, **variables):
        write(self.home / "bin/bazel-4", f'#!/bin/sh\nprintf %s "${variable}"')
        return self.bazelw("test", *flags, **variables).stdout

    def test_tests_see_a_digest_of_their_packages(self):
        first = self.seen("STARLING_PACKAGES_DIGEST")
        write(self.home / "installed/pkg-unrelated", "")
        self.assertEqual(self.seen("STARLING_PACKAGES_DIGEST"), first)
        self.assertNotEqual(self.seen("STARLING_PACKAGES_DIGEST", VERSION="2"), first)

    def test_the_quick_tests_depend_only_on_their_own_packages(self):
        write(self.root / "third_party/debian-packages-quick.txt", "pkg-a\n")
        quick = ("STARLING_PACKAGES_DIGEST", "//tests:quick")
        without_own = self.seen(*quick, STARLING_NO_INSTALL="1")
        first = self.seen(*quick)
        self.assertNotEqual(first, without_own)
        write(self.home / "installed/pkg-b", "")
        self.assertEqual(self.seen(*quick), first)
        self.assertNotEqual(self.seen(*quick, VERSION="2"), first)

    def test_without_git_no_test_of_the_whole_tree_is_reused(self):
        first = self.seen("STARLING_SOURCE_DIGEST")
        self.assertNotEqual(self.seen("STARLING_SOURCE_DIGEST"), first)

    def test_the_path_of_the_data_follows_their_contents(self):
        paths = []
        for copy, text in ("a", "old"), ("b", "old"), ("b", "new"):
            write(self.home / copy / "set/input.txt", text)
            path = self.seen("STARLING_DATA", "--config=ci", STARLING_DATA=str(self.home / copy))
            self.assertEqual(Path(path).resolve(), self.home / copy)
            paths.append(path)
        self.assertEqual(paths[0], paths[1])
        self.assertNotEqual(paths[1], paths[2])

    def test_reuse_can_be_turned_off_in_any_workspace(self):
        write(self.root / "mine/WORKSPACE", "")
        for folder in self.root, self.root / "mine":
            ended = self.bazelw("test", "//a", cwd=folder, STARLING_NO_REUSE="1")
            self.assertIn(" --nocache_test_results //a", ended.stdout)


class WrapperTest(Machine):
    def as_bazelisk(self, *words):
        variables = {"PATH": f"{self.root}/tools:{self.home}/bin", "BAZEL_REAL": "/bin/echo"}
        command = [self.root / "tools/bazel", *words]
        return subprocess.check_output(
            command, cwd=self.root, env=self.variables | variables, text=True, timeout=60
        )

    def test_bazelisk_accepts_the_version(self):
        self.assertRegex(Path(".bazelversion").read_text(), r"\A\d+\.\d+\.\d+\n\Z")

    def test_it_installs_the_packages_and_runs_the_bazel_of_bazelw(self):
        (self.home / "installed/pkg-build").unlink()
        self.assertRegex(self.as_bazelisk("run", "//a", "b c"), "run --disk_cache=.* //a b c ")
        self.assertTrue((self.home / "installed/pkg-build").exists())

    def test_a_bazel_that_hands_over_again_makes_no_loop(self):
        (self.home / "bin/bazel-4").unlink()
        write(self.home / "bin/bazel", '#!/bin/sh\nexec tools/bazel "$@"')
        self.assertEqual(self.as_bazelisk("version"), "version\n")


class OldProgramTest(Machine):
    def setUp(self):
        super().setUp()
        self.program = self.root / "bazel-bin/experiments/starling"
        write(self.root / "optim/mine.cc", "")
        write(self.program, "#!/bin/sh\necho ran")

    def edit(self, name):
        """Waits for the file system's clock, which is coarse."""
        built = max(file.stat().st_ctime_ns for file in self.program.parent.iterdir())
        write(self.root / name, "edited")
        while (self.root / name).stat().st_ctime_ns <= built:
            write(self.root / name, "edited")

    def warning(self):
        ended = subprocess.run(
            [self.root / "starling"], env=self.variables, capture_output=True, text=True
        )
        self.assertEqual((ended.returncode, ended.stdout), (0, "ran\n"))
        return ended.stderr

    def test_only_an_edit_of_the_programs_sources_is_named(self):
        for name in "optim/mine_test.cc", "optim/README.md", "mine.textproto", "runs/a/net.py":
            self.edit(name)
        self.assertEqual(self.warning(), "")
        self.edit("optim/mine.cc")
        os.utime(self.root / "optim/mine.cc", (0, 0))  # as after `cp --preserve`
        self.assertIn("older than its source optim/mine.cc", self.warning())

    def test_only_a_successful_build_ends_the_warning_even_if_it_links_nothing(self):
        self.edit("python/starling/methods.py")
        build = "build", "//experiments:starling"
        self.assertEqual(self.bazelw(*build, BAZEL_STATUS="1").returncode, 1)
        self.bazelw(*build, "--config=asan")
        self.bazelw("build", "//optim")
        self.assertIn("python/starling/methods.py", self.warning())
        self.assertEqual(self.bazelw(*build).returncode, 0)
        self.assertEqual(self.warning(), "")
        self.edit("optim/BUILD")
        self.assertIn("optim/BUILD", self.warning())


class NeedsTest(Machine):
    def launch(self, names):
        write(self.root / "a_test.py", "import sys; print(__name__, *sys.argv[1:]); sys.exit(5)")
        return subprocess.run(
            [sys.executable, "tools/packages/needs.py", names, "a_test.py", "--flag"],
            cwd=self.root,
            env=self.variables | {"TEST_TARGET": "//:a_test"},
            capture_output=True,
            text=True,
        )

    def test_a_test_skips_without_its_packages_and_runs_with_them(self):
        write(self.home / "installed/pkg-a", "")
        ended = self.launch("pkg-a,pkg-b")
        self.assertEqual(ended.returncode, 0)
        self.assertEqual(ended.stdout, "SKIPPED: //:a_test: not installed: pkg-b\n")
        ended = self.launch("pkg-a")
        self.assertEqual((ended.returncode, ended.stdout), (5, "__main__ --flag\n"))

    def test_a_package_that_bazelw_would_not_install_is_an_error(self):
        ended = self.launch("pkg-c")
        self.assertEqual(ended.returncode, 1)
        self.assertIn("needs pkg-c; add it to third_party/debian-packages-test.txt", ended.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
