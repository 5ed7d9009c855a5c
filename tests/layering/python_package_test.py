"""The rules for the Python package, on made-up sources."""

import pathlib
import tempfile
import unittest

from tests.layering import python_package, rules


def problems(rule, files):
    with tempfile.TemporaryDirectory() as root:
        for name, text in files.items():
            path = pathlib.Path(root, python_package.ROOT, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")
        return "\n".join(rule(rules.Tree(root)))


class PythonPackageTest(unittest.TestCase):
    """Shows what each rule reports and what it allows."""

    def test_no_form_of_import_leads_upwards(self):
        for text in [
            "from starling._loop import b",
            "from starling._loop.b import B",
            "import starling._loop.b",
            "from .._loop import b",
            "def f():\n    from starling._loop import b",
            "if TYPE_CHECKING:\n    from starling._loop.b import B",
            "importlib.import_module('starling._loop.b')",
        ]:
            found = problems(python_package.directions, {"_base/a.py": text, "_loop/b.py": ""})
            self.assertIn("_loop lies above _base", found, text)
        downwards = {"_base/a.py": "", "_loop/b.py": "from starling._base import a"}
        self.assertEqual(problems(python_package.directions, downwards), "")

    def test_a_unit_imports_its_own_files_and_no_neighbour(self):
        for name, imported, is_wrong in [
            ("_model/a.py", "_comm.b", True),
            ("_method/plan/a.py", "methods", True),
            ("_cli/a.py", "hf", True),
            ("_method/plan/a.py", "_method.engine.b", False),
            ("_experiments/a.py", "methods", False),
            ("hf.py", "_frameworks.b", False),
        ]:
            files = {name: f"import starling.{imported}", imported.replace(".", "/") + ".py": ""}
            found = problems(python_package.directions, files)
            self.assertEqual("lies beside" in found, is_wrong, (name, imported))

    def test_a_training_has_one_subclass(self):
        for text, is_wrong in [
            ("class A(Trainings): pass", True),
            ("class A(B, _training.Training): pass", True),
            ("class A(JointTraining): pass", True),
            ("class JointTraining(Training): pass", False),
            ("class A(TrainingMixin): pass", False),
        ]:
            found = problems(python_package.subclasses, {"_loop/a.py": text})
            self.assertEqual("is a subclass" in found, is_wrong, text)

    def test_a_cycle_inside_a_folder(self):
        files = {"_base/a.py": "from . import b", "_base/b.py": "def f():\n    from . import a"}
        self.assertIn("import each other", problems(python_package.directions, files))

    def test_a_new_folder_needs_a_level(self):
        self.assertIn("place in LEVELS", problems(python_package.directions, {"_new/a.py": ""}))

    def test_only_the_owner_writes_a_field(self):
        owner = "class A:\n    def __init__(self):\n        self.steps = 0"
        for text, is_wrong in [
            ("a.steps = 1", True),
            ("self._a.steps += 1", True),
            ("a.steps, b = 1, 2", True),
            ("vars(a).update(steps=1)", True),
            ("a.__dict__.update({'steps': 1})", True),
            ("vars(a)['steps'] = 1", True),
            ("setattr(a, 'steps', 1)", True),
            ("vars(self).update(steps=1)", False),
            ("record.update(steps=1)", False),
            ("b = vars(a)['steps']", False),
            ("b = a.steps", False),
            ("tensor.grad = None", False),
        ]:
            files = {"_base/a.py": owner, "_base/b.py": text}
            found = problems(python_package.foreign_writes, files)
            self.assertEqual("has another owner" in found, is_wrong, text)

    def test_private_names_are_in_one_module(self):
        rule = python_package.private_parts_of_torch
        for name, is_wrong in [
            ("_base/a.py", True),
            ("_base/_torch_internals.py", False),
            ("hf.py", False),
        ]:
            self.assertEqual("is private" in problems(rule, {name: "x._version"}), is_wrong, name)

    def test_private_names_in_strings_and_indirect_writes(self):
        for text, is_wrong in [
            ("vars(loader).update(_iterator=None)", True),
            ("getattr(loader, '_iterator')", True),
            ("re.compile('(module|_checkpoint_wrapped_module)')", True),
            ("x._base", True),
            ("import_module('starling._base.a')", False),
            ("class _A:\n    parent: '_A'", False),
            ("_C = TypeVar('_C')", False),
            ("vars(x)['_starling_call'] = 1", False),
            ("f'{name}_total'", False),
            ("'a sentence about _iterator'", False),
        ]:
            files = {"_base/a.py": text, "_base/_torch_internals.py": "torch._C"}
            found = problems(python_package.private_parts_of_torch, files)
            self.assertEqual("is private" in found, is_wrong, text)

    def test_adapters_use_only_the_loops_interface(self):
        loop = {
            "_loop/_handle.py": "class Handle:\n    _trainings = None",
            "_loop/_training.py": "",
        }
        for text, is_wrong in [
            ("model._trainings.first.stepper.steps", True),
            ("getattr(model, '_trainings')", True),
            ("from starling._loop._training import Training", True),
            ("from starling._loop._handle import Handle\nHandle(model).step", False),
        ]:
            for name in "hf.py", "_frameworks/sites/a.py", "_cli/a.py":
                found = problems(python_package.reaches_past_the_handle, {**loop, name: text})
                self.assertEqual("internal to the loop" in found, is_wrong, text)

    def test_modules_and_classes_need_docstrings(self):
        for text, is_wrong in [
            ("", True),
            ("'Module.'\nclass _A(Exception): pass", True),
            ("'Module.'\ndef f():\n    class A: pass", True),
            ("'Module.'\nclass A:\n    'Class.'\n    def f(self): pass", False),
        ]:
            found = problems(python_package.missing_docstrings, {"_base/a.py": text})
            self.assertEqual("needs a docstring" in found, is_wrong, text)

    def test_only_swaps_join_assignments(self):
        for text, is_wrong in [
            ("a, b = 1, 2", True),
            ("self.a, self.b = a, self.c", True),
            ("(a, b), c = pair, 3", True),
            ("a, b = b, a", False),
            ("old, self.a = self.a, None", False),
            ("x[i], x[j] = x[j], x[i]", False),
            ("a, b = pair", False),
            ("pair = a, b", False),
        ]:
            found = problems(python_package.joined_assignments, {"_base/a.py": text})
            self.assertEqual("one assignment" in found, is_wrong, text)

    def test_a_loop_hides_no_condition(self):
        for iterable, is_wrong in [
            ("xs if wanted else ()", True),
            ("[] if skipped else xs", True),
            ("enumerate(xs if wanted else ())", True),
            ("xs if wanted else ys", False),
            ("xs", False),
        ]:
            files = {"_base/a.py": f"for x in {iterable}: pass"}
            found = problems(python_package.conditions_hidden_in_loops, files)
            self.assertEqual("inside an if" in found, is_wrong, iterable)


if __name__ == "__main__":
    unittest.main(verbosity=2)
