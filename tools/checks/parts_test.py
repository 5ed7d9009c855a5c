"""The table of parts, its check, the record of passes, and the tests of a change."""

import contextlib
import io
import os
import shutil
import unittest
from pathlib import Path

from tools.checks import changed, membership, parts, record, table, targets
from tools.checks.test_repository import TABLE, Repository, commit, edit_table, git, write

QUICK = {"//core:quick_test", "//tests:gate_test"}
LABELS = QUICK | {"//core:a_test", "//core/deep:b_test", "//data:c_test"}


def workspace(*more, manual=()):
    return targets.Tests(LABELS | {*more, *manual}, set(manual), {"//tests:quick": QUICK})


def ask(*arguments):
    """Returns the exit code and all output."""
    with contextlib.redirect_stdout(io.StringIO()) as output, contextlib.redirect_stderr(output):
        code = parts.main(list(arguments))
    return code, output.getvalue()


class PatternsTest(unittest.TestCase):
    def test_they_mean_what_they_mean_to_bazel(self):
        tests = workspace("//core2:d_test", manual=["//core:manual_test"])
        for patterns, expected in [
            ("//core:all", {"//core:a_test", "//core:quick_test"}),
            ("//core/... -//core:all", {"//core/deep:b_test"}),
            ("//core:all -//tests:quick", {"//core:a_test"}),
            ("//core:manual_test //core:absent_test", {"//core:manual_test"}),
            ("//...", LABELS | {"//core2:d_test"}),
        ]:
            self.assertEqual(tests.chosen_by(patterns.split()), expected, patterns)


class TableTest(Repository):
    def test_names_choose_parts_steps_and_groups(self):
        both = "core core-tests core-script\ndata data-tests asan\n"
        self.assertEqual(ask("plan", "data", "core", "asan"), (0, both))
        self.assertEqual(ask("plan", "both"), (0, both))
        self.assertEqual(ask("plan", "core-script"), (0, "core core-script\n"))
        self.assertEqual(ask("matrix"), (0, '["core", "data"]\n'))

    def test_an_unknown_name_is_refused_with_the_known_ones(self):
        code, output = ask("plan", "croe")
        self.assertEqual(code, 2)
        self.assertIn("no part or step croe; choose from: core data core-tests", output)

    def test_mistakes_are_named(self):
        for old, new, message in [
            ("asan.rerun", "asan.rerunn", "step asan: .*rerunn"),
            ("core-script.command", "core-tests.command", "either tests or a command"),
            ("steps.data-tests", "steps.core", "more than one part or step is called core"),
            ('folders = ["data"]', "", "data must have folders and steps"),
            ('"core", "data"]', '"core", "date"]', "no part or step date"),
            ("[groups]", "[groups", r"parts.toml: .*line \d+"),
        ]:
            write(table.PATH, TABLE.replace(old, new))
            with self.assertRaisesRegex(table.TableError, message):
                table.read()


class MembershipTest(Repository):
    def problems(self, tests=None, proofs=(), for_gpus=(), sampled=()):
        rows = table.read()
        tests = tests or workspace()
        kinds = membership.Kinds(set(proofs), set(for_gpus), set(sampled))
        return [
            *membership.misplaced_tests(rows, tests, kinds),
            *membership.wrong_patterns(rows, tests),
            *membership.wrong_folders(rows),
            *membership.wrong_records(rows),
        ]

    def test_a_part_may_repeat_the_gate_and_a_sanitizer_any_part(self):
        self.assertEqual(self.problems(sampled=["//core:quick_test"]), [])

    def test_a_test_needs_a_row_that_is_no_rerun(self):
        self.assertEqual(
            self.problems(workspace("//data/deep:new_test")),
            ["//data/deep:new_test is neither in the gate nor in a part"],
        )

    def test_a_manual_test_must_be_named_or_a_proof(self):
        manual = ["//core:manual_test"]
        tests = workspace(manual=manual)
        self.assertEqual(len(self.problems(tests)), 1)
        self.assertEqual(self.problems(tests, proofs=manual), [])
        self.assertEqual(len(self.problems(tests, for_gpus=manual)), 1)
        edit_table('["//..."]', '["//core:manual_test"]')
        self.assertEqual(self.problems(tests, for_gpus=manual), [])

    def test_a_test_in_two_parts(self):
        edit_table('"//data:all"', '"//data:all", "//core:a_test"')
        self.assertEqual(self.problems(), ["//core:a_test is in more than one part: core, data"])

    def test_a_sampled_test_needs_a_part(self):
        [problem] = self.problems(sampled=["//tests:gate_test"])
        self.assertIn("//tests:gate_test samples its loops in the gate", problem)

    def test_no_row_may_take_everything(self):
        edit_table('"//core/..."', '"//...", "-//data:all"')
        [problem] = self.problems()
        self.assertIn("core-tests: //... would hide", problem)

    def test_patterns_and_folders_must_match(self):
        edit_table('"//data:all"', '"//data:all", "//gone/...", "-//data:gone_test"')
        edit_table('folders = ["data"]', 'folders = ["data", "gone"]')
        record.write("gone", self.first_commit)
        self.assertEqual(
            self.problems(),
            [
                "data-tests: //gone/... matches no test",
                "data-tests: -//data:gone_test matches no test",
                "data: gone matches no file",
                "there is no part gone, which .ci/passed.txt names",
            ],
        )

    def test_a_tracked_folder_needs_a_row(self):
        write("new/deep/a.py")
        self.assertEqual(self.problems(), [])
        commit()
        self.assertEqual(self.problems(), ["new/deep has files that are in no row's folders"])


class RecordTest(Repository):
    def setUp(self):
        super().setUp()
        record.write("core", self.first_commit)
        record.write("data", self.first_commit)
        commit()

    def planned(self, *arguments):
        return [line.split()[0] for line in ask("plan", *arguments)[1].splitlines()]

    def test_over_500_added_and_deleted_lines_make_a_part_due(self):
        write("core/a.cc", "line\n" * 499)
        self.assertEqual(ask("due"), (0, "No part of .ci/release is due.\n"))
        commit()
        write("core/a.cc", "line\n" * 500)
        self.assertEqual(self.planned("--due"), ["core"])
        self.assertEqual(self.planned("--due", "data"), [])
        self.assertRegex(ask("due")[1], "are due.*: core\n")

    def test_any_change_counts_for_a_release(self):
        self.assertEqual(self.planned(), [])
        self.assertEqual(ask("status")[0], 0)
        write("data/binary", "\0")
        commit()
        self.assertEqual(self.planned(), ["data"])
        self.assertEqual(ask("status", "core-script")[0], 0)
        code, output = ask("status")
        self.assertEqual(code, 1)
        self.assertRegex(output, "core +current .*\ndata +changed .*lines since: 1\n")
        os.environ["STARLING_NO_REUSE"] = "1"
        self.assertEqual(self.planned(), ["core", "data"])

    def test_the_second_release_after_a_pass_makes_it_due(self):
        write(f"tests/releases/stored/{self.first_commit}.fields.txt")
        for expected in [], ["core", "data"]:
            write(f"tests/releases/stored/{commit()}.fields.txt")
            self.assertEqual(self.planned("--due"), expected)

    def test_a_part_without_a_known_commit_is_due(self):
        write(record.PATH, "core 0123abcd\n")
        self.assertEqual(self.planned("--due"), ["core", "data"])
        self.assertRegex(ask("status")[1], "which this clone lacks\n.*has no recorded pass")

    def test_in_a_shallow_clone_the_parts_are_due(self):
        self.enter_clone("--depth=1")
        code, output = ask("due")
        self.assertEqual(code, 0)
        self.assertIn(": core data\n", output)

    def test_a_damaged_record_is_named(self):
        write(record.PATH, "# Comment\n<<<<<<< HEAD\n")
        self.assertEqual(ask("status"), (2, ".ci/passed.txt:2: expected PART COMMIT\n"))

    def test_a_pass_counts_despite_the_record_and_other_pages(self):
        record.write("data", "0123abcd")
        write("page.md", "edited")
        head = record.head()
        self.assertEqual(ask("commit", "core", "core-tests", "core-script"), (0, head + "\n"))
        ask("record", "core", head)
        self.assertEqual(record.read(), {"core": head, "data": "0123abcd"})

    def test_no_pass_counts_with_an_edit_or_for_some_steps(self):
        self.assertIn("do not run: core-script", ask("commit", "core", "core-tests")[1])
        write("core/README.md")
        head = commit()
        write("core/README.md", "edited")
        write("data/BUILD", "edited")
        commit()
        self.assertIn(f"{head}: core/README.md data/BUILD.", ask("record", "core", head)[1])
        self.assertEqual(record.read()["core"], self.first_commit)


class ChangedTest(Repository):
    def chosen(self, base=""):
        return sorted(changed.tests_since(changed.base_commit(base), table.read(), workspace()))

    def test_commits_and_edits_since_the_origin_count(self):
        self.enter_clone()
        write("core/README.md")
        commit()
        commit()
        write("data/new.cc")
        self.assertEqual(self.chosen(), ["//core:a_test", "//data:c_test"])
        self.assertEqual(self.chosen("HEAD"), ["//data:c_test"])

    def test_without_changes_the_last_commit_counts(self):
        self.assertEqual(self.chosen(), [])
        git("mv", "core/a.cc", "data")
        commit()
        self.assertEqual(self.chosen(), ["//core:a_test", "//data:c_test"])

    def test_a_folder_without_tests_gets_those_of_its_parts(self):
        write("page.md", "edited")
        self.assertEqual(self.chosen(), [])
        write("core/plain/a.py")
        self.assertEqual(self.chosen(), ["//core/deep:b_test", "//core:a_test"])
        commit()
        shutil.rmtree(Path("core/plain"))
        self.assertEqual(self.chosen(), ["//core/deep:b_test", "//core:a_test"])

    def test_an_unknown_base_is_named(self):
        with self.assertRaisesRegex(SystemExit, "mian names no commit"):
            self.chosen("mian")


if __name__ == "__main__":
    unittest.main(verbosity=2)
