"""The reuse of results, in a small repository."""

import contextlib
import io
import os
import tempfile
import unittest
from pathlib import Path

from tools.checks import cached, digests, prune_cache
from tools.checks.test_repository import Repository, commit, write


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
