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
            found = problems(python_package.directions, {"_gpu/a.py": text, "_loop/b.py": ""})
            self.assertIn("_loop lies above _gpu", found, text)
        downwards = {"_gpu/a.py": "", "_loop/b.py": "from starling._gpu import a"}
        self.assertEqual(problems(python_package.directions, downwards), "")

    def test_a_cycle_inside_a_folder(self):
        files = {"_gpu/a.py": "from . import b", "_gpu/b.py": "def f():\n    from . import a"}
        self.assertIn("import each other", problems(python_package.directions, files))

    def test_a_new_folder_needs_a_layer(self):
        self.assertIn("place in LAYERS", problems(python_package.directions, {"_new/a.py": ""}))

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
            found = problems(python_package.foreign_writes, {"_gpu/a.py": owner, "_gpu/b.py": text})
            self.assertEqual("has another owner" in found, is_wrong, text)

    def test_private_names_are_in_one_module(self):
        rule = python_package.private_parts_of_torch
        for name, is_wrong in ("_gpu/a.py", True), ("_torch_internals.py", False), ("hf.py", False):
            self.assertEqual("is private" in problems(rule, {name: "x._version"}), is_wrong, name)

    def test_private_names_in_strings_and_indirect_writes(self):
        for text, is_wrong in [
            ("vars(loader).update(_iterator=None)", True),
            ("getattr(loader, '_iterator')", True),
            ("re.compile('(module|_checkpoint_wrapped_module)')", True),
            ("x._gpu", True),
            ("import_module('starling._gpu.a')", False),
            ("class _A:\n    parent: '_A'", False),
            ("_C = TypeVar('_C')", False),
            ("vars(x)['_starling_call'] = 1", False),
            ("f'{name}_total'", False),
            ("'a sentence about _iterator'", False),
        ]:
            files = {"_gpu/a.py": text, "_torch_internals.py": "torch._C"}
            found = problems(python_package.private_parts_of_torch, files)
            self.assertEqual("is private" in found, is_wrong, text)

    def test_adapters_use_only_the_loops_interface(self):
        loop = {
            "_loop/_handle.py": "class Handle:\n    _trainings = None",
            "_loop/engine/_stepper.py": "",
        }
        for text, is_wrong in [
            ("model._trainings.first.stepper.steps", True),
            ("getattr(model, '_trainings')", True),
            ("from starling._loop.engine._stepper import Phase", True),
            ("from starling._loop._handle import Handle\nHandle(model).step", False),
        ]:
            for name in "hf.py", "_sites/a.py":
                found = problems(python_package.reaches_past_the_handle, {**loop, name: text})
                self.assertEqual("internal to the loop" in found, is_wrong, text)

    def test_modules_and_classes_need_docstrings(self):
        for text, is_wrong in [
            ("", True),
            ("'Module.'\nclass _A(Exception): pass", True),
            ("'Module.'\ndef f():\n    class A: pass", True),
            ("'Module.'\nclass A:\n    'Class.'\n    def f(self): pass", False),
        ]:
            found = problems(python_package.missing_docstrings, {"_gpu/a.py": text})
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
            found = problems(python_package.joined_assignments, {"_gpu/a.py": text})
            self.assertEqual("one assignment" in found, is_wrong, text)

    def test_a_loop_hides_no_condition(self):
        for iterable, is_wrong in [
            ("xs if wanted else ()", True),
            ("[] if skipped else xs", True),
            ("enumerate(xs if wanted else ())", True),
            ("xs if wanted else ys", False),
            ("xs", False),
        ]:
            files = {"_gpu/a.py": f"for x in {iterable}: pass"}
            found = problems(python_package.conditions_hidden_in_loops, files)
            self.assertEqual("inside an if" in found, is_wrong, iterable)


if __name__ == "__main__":
    unittest.main(verbosity=2)
