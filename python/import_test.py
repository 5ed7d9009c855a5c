"""Importing the package is cheap, and its engine needs no LibTorch."""

import pathlib
import sys
import unittest

import starling
from starling import _engine


class ImportTest(unittest.TestCase):
    def test_the_engine_loads_neither_torch_nor_pandas(self):
        self.assertIn("engine", _engine.__doc__)
        self.assertEqual({"torch", "pandas"} & set(sys.modules), set())
        self.assertNotIn("libtorch", pathlib.Path("/proc/self/maps").read_text())

    def test_the_version_sorts_above_that_of_earlier_wheels(self):
        self.assertGreater(tuple(map(int, starling.__version__.split("."))), (0, 4, 0))

    def test_type_checkers_know_every_public_name(self):
        stub = pathlib.Path(starling.__file__).with_suffix(".pyi").read_text()
        for name in starling.__all__:
            self.assertIn(f"import {name} as {name}\n", stub)


if __name__ == "__main__":
    unittest.main()
