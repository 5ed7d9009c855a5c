"""Holds the source tree to the rules of rules.py, and to .clang-format."""

import os
import shutil
import subprocess
import unittest

from tests.layering import engine, history, public, python_package, rules, type_names

# The source tree itself, not the copy of declared files that Bazel makes: what is undeclared is
# checked too.
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))


class LayeringTest(unittest.TestCase):
    """Applies each rule to the real source tree."""
    @classmethod
    def setUpClass(cls):
        cls.tree = rules.Tree(ROOT)

    def check(self, problems):
        if problems:
            self.fail("\n" + "\n".join(problems))

    def test_finds_the_sources(self):
        self.assertIn("WORKSPACE", self.tree.files)
        self.assertTrue(self.tree.sources())

    def test_include_directions(self):
        self.check(rules.include_directions(self.tree))

    def test_room_directions(self):
        self.check(rules.room_directions(self.tree))

    def test_the_engine_stands_alone(self):
        self.check(engine.stands_alone(self.tree))

    def test_the_python_package_imports_downwards(self):
        self.check(python_package.directions(self.tree))

    def test_a_new_situation_of_a_training_is_no_subclass(self):
        self.check(python_package.subclasses(self.tree))

    def test_in_python_only_the_owner_writes_a_field(self):
        self.check(python_package.foreign_writes(self.tree))

    def test_private_parts_of_torch_are_in_one_module(self):
        self.check(python_package.private_parts_of_torch(self.tree))

    def test_adapters_use_only_the_loops_interface(self):
        self.check(python_package.reaches_past_the_handle(self.tree))
        self.check(python_package.grown_handles(self.tree))

    def test_python_modules_and_classes_have_docstrings(self):
        self.check(python_package.missing_docstrings(self.tree))

    def test_python_has_one_assignment_per_statement(self):
        self.check(python_package.joined_assignments(self.tree))

    def test_python_loops_hide_no_condition(self):
        self.check(python_package.conditions_hidden_in_loops(self.tree))

    def test_torch_only_in_models(self):
        self.check(rules.torch_only_in_models(self.tree))

    def test_no_branch_on_wording(self):
        self.check(rules.no_branch_on_wording(self.tree))

    def test_no_debug_text_is_stored_or_compared(self):
        self.check(rules.no_debug_text(self.tree))

    def test_the_deployment_is_decided_once(self):
        self.check(rules.deployment_decided_once(self.tree))

    def test_external_labels(self):
        self.check(rules.external_labels(self.tree))

    def test_third_party_deps(self):
        self.check(rules.third_party_deps(self.tree))

    def test_plugins_stand_alone(self):
        self.check(rules.plugins_stand_alone(self.tree))

    def test_plugin_folders_complete(self):
        self.check(rules.plugin_folders_complete(self.tree))

    def test_tour(self):
        self.check(rules.tour(self.tree))

    def test_packages_listed(self):
        self.check(rules.packages_listed(self.tree))

    def test_no_two_types_share_a_name(self):
        self.check(type_names.clashes(self.tree))

    def test_public_interface_is_documented(self):
        self.check(public.documented(self.tree))

    def test_only_what_a_template_needs_becomes_public(self):
        self.check(public.needed(self.tree))

    def test_only_the_converters_know_of_releases(self):
        self.check(history.named_outside_converters(self.tree))

    def test_format(self):
        program = shutil.which("clang-format", path="/usr/local/bin:/usr/bin:/bin")
        if not program:
            self.skipTest("clang-format is not installed (apt-get install clang-format)")
        done = subprocess.run(
            [program, "--dry-run", "--Werror", *self.tree.sources()],
            cwd=ROOT, stderr=subprocess.PIPE, check=False)
        found = [line for line in done.stderr.decode().splitlines() if ": error: " in line]
        self.check(["%s; run clang-format -i on it" % line for line in found])


if __name__ == "__main__":
    unittest.main()
