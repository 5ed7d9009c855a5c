"""The reuse of results and the choice of tests, in a small repository."""

import contextlib
import io
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from tools.checks import cached, changed, digests, prune_cache


def git(*arguments):
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.org"]
    subprocess.run(["git", *identity, *arguments], check=True, capture_output=True)


def commit():
    git("add", "--all")
    git("commit", "--allow-empty", "--message=files")


def write(name, text=""):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


@unittest.skipUnless(shutil.which("git"), "needs git")
class Repository(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, XDG_CACHE_HOME=str(self.folder)))
        git("init", "--initial-branch=main", self.folder / "first")
        self.enterContext(contextlib.chdir(self.folder / "first"))
        for name in "core/BUILD", "core/a.cc", "data/BUILD", "page.md":
            write(name, name)
        write(".gitignore", "*.log\n")
        write(changed.TABLE, "# Comment\n*.md *.svg | //docs:a //docs:b\n*.md | //never\n")
        commit()

    def enter_clone(self):
        git("clone", ".", "../second")
        os.chdir("../second")


class CachedTest(Repository):
    def runs(self, *inputs, script="", status=0):
        """Says whether the check ran. Its output must be there either way."""
        with contextlib.redirect_stdout(io.StringIO()) as output:
            found = cached.main([*inputs, "--", "sh", "-c", f"echo 3 cases; : > ran.log; {script}"])
        has_run = Path("ran.log").exists()
        Path("ran.log").unlink(missing_ok=True)
        self.assertEqual(found, status)
        self.assertEqual(output.getvalue(), "3 cases\n" + ("" if has_run else cached.REUSED + "\n"))
        return has_run

    def test_a_result_holds_for_another_commit_in_another_clone(self):
        write("core/new.cc")
        self.assertTrue(self.runs())
        commit()
        self.enter_clone()
        commit()
        self.assertFalse(self.runs())

    def test_every_change_of_an_input_runs_the_check(self):
        self.runs("core")
        for change in (
            lambda: write("core/a.cc", "edited"),
            lambda: write("core/untracked.cc"),
            lambda: os.chmod("core/a.cc", 0o755),
            lambda: os.rename("core/a.cc", "core/b.cc"),
            lambda: os.remove("core/BUILD"),
        ):
            change()
            self.assertTrue(self.runs("core"))
            self.assertFalse(self.runs("core"))
        self.assertTrue(self.runs("core", script="true"))

    def test_of_other_files_at_most_the_names_count(self):
        self.runs("core")
        self.runs("--names", "core")
        write("page.md", "edited")
        self.assertFalse(self.runs("--names", "core"))
        write("new.md")
        self.assertFalse(self.runs("core"))
        self.assertTrue(self.runs("--names", "core"))

    def test_a_failure_is_not_reused(self):
        for _ in range(2):
            self.assertTrue(self.runs(script="exit 3", status=3))

    def test_a_check_during_which_an_input_changed_is_not_reused(self):
        for _ in range(2):
            write("page.md", "first")
            self.assertTrue(self.runs(script="echo second > page.md"))

    def test_reuse_can_be_turned_off(self):
        self.runs()
        os.environ["STARLING_NO_REUSE"] = "1"
        self.assertTrue(self.runs())


class ChangedTest(Repository):
    def chosen(self, *base):
        with contextlib.redirect_stdout(io.StringIO()) as output:
            changed.main(*base)
        return output.getvalue().split()

    def test_commits_and_edits_since_the_origin_count(self):
        self.enter_clone()
        write("core/README.md")
        commit()
        commit()
        write("data/deep/new.cc")
        self.assertEqual(self.chosen(), ["//data:all", "//docs:a", "//docs:b"])
        self.assertEqual(self.chosen("HEAD"), ["//data:all"])

    def test_without_changes_the_last_commit_counts(self):
        self.assertEqual(self.chosen(), [])
        git("mv", "core/a.cc", "data")
        commit()
        self.assertEqual(self.chosen(), ["//core:all", "//data:all"])

    def test_a_deleted_package_has_no_tests(self):
        shutil.rmtree("core")
        self.assertEqual(self.chosen(), [])

    def test_a_subpackage_needs_a_rule_of_its_own(self):
        files = [f"python/starling/{name}__init__.py" for name in ("", "a/", "a/b/", "c/")]
        rules = [changed.Rule(["python/starling/a/*"], ["//a"])]
        self.assertEqual(
            changed.subpackages_without_rule(files, rules),
            ["python/starling/a/b", "python/starling/c"],
        )

    def test_mistakes_are_named(self):
        with self.assertRaisesRegex(SystemExit, "mian names no commit"):
            self.chosen("mian")
        write(changed.TABLE, "\ncore/* |\n")
        with self.assertRaisesRegex(SystemExit, "tests.txt:2: expected FILES"):
            self.chosen()


RELEASE = """source .ci/parts.sh
source .ci/records.sh
inputs_of() { echo "$1"; }
[ -z "${1:-}" ] || { print_status core data; exit; }
repeated=(${REPEATED:-})
resume run_check core sh -c 'echo core >> ran.log'
resume run_check data sh -c "echo data >> ran.log; ${IN_DATA:-}"
finish
"""
SCRIPTS = {name: Path(name).read_text() for name in (".ci/parts.sh", ".ci/records.sh")}
TOOLS = os.getcwd()


class ResumeTest(Repository):
    def setUp(self):
        super().setUp()
        for name, text in (SCRIPTS | {".ci/allowed-skips.txt": "", "release": RELEASE}).items():
            write(name, text)
        write("bin/dpkg-query", "#!/bin/sh\n")  # The real one would take most of the time.
        os.chmod("bin/dpkg-query", 0o755)
        os.environ["PATH"] = f"{os.getcwd()}/bin:{os.environ['PATH']}"

    def release(self, *arguments, **variables):
        """Returns the exit code, the parts that ran, and the output."""
        write("ran.log")
        variables = os.environ | variables | {"PYTHONPATH": TOOLS, "CI": ""}
        command = ["bash", "release", *arguments]
        ended = subprocess.run(command, env=variables, capture_output=True, text=True)
        return ended.returncode, Path("ran.log").read_text().split(), ended.stdout

    def test_only_parts_that_have_not_passed_on_their_inputs_run(self):
        self.assertEqual(self.release(IN_DATA="exit 1")[:2], (1, ["core", "data"]))
        code, _, status = self.release("--status")
        self.assertEqual(code, 1)
        self.assertRegex(status, "core +passed on .*\ndata +has not passed")
        code, ran, output = self.release()
        self.assertEqual((code, ran), (0, ["data"]))
        self.assertTrue(output.endswith("2 passed, 0 failed\n"), output)
        write("core/a.cc", "edited")
        self.assertEqual(self.release()[:2], (0, ["core"]))
        self.assertEqual(self.release("--status")[0], 0)

    def test_a_skip_an_edit_or_a_failed_repetition_leaves_no_record(self):
        self.release()
        for script in "echo SKIPPED: a: b", "echo edited >> data/BUILD":
            self.assertEqual(self.release(IN_DATA=script, REPEATED="data")[1], ["data"])
            git("checkout", "data")
            self.assertEqual(self.release("--status")[0], 1)


class PruneTest(unittest.TestCase):
    def test_the_files_that_were_read_or_written_last_stay(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, times in {"a/read": (9, 1), "b/unused": (5, 5), "written": (2, 8)}.items():
            write(folder / name, "1234")
            os.utime(folder / name, times)
        self.assertEqual(prune_cache.prune(folder, 12), 12)
        self.assertEqual(prune_cache.prune(folder, 11), 8)
        self.assertFalse((folder / "b/unused").exists())


class PackagesTest(unittest.TestCase):
    def test_dependencies_count_and_other_packages_do_not(self):
        table = (
            "torch\t1\tinstalled\tno\t\tpython3:any\tlibblas.so.3 | absent, libc++1 (>= 2)\n"
            "python3\t2\tinstalled\tno\t\t\ttorch\n"
            "openblas\t3\tinstalled\tno\tlibblas.so.3 (= 3)\t\t\n"
            "libc++1\t4\tinstalled\tno\t\t\t\n"
            "bash\t5\tinstalled\tyes\t\t\t\n"
            "editor\t6\tinstalled\tno\t\t\t\n"
            "etcd\t7\tconfig-files\tno\t\t\teditor\n"
        )
        self.assertEqual(
            digests.installed_versions(["torch", "etcd"], table),
            ["bash=5", "libc++1=4", "openblas=3", "python3=2", "torch=1"],
        )


if __name__ == "__main__":
    unittest.main(verbosity=2)
