"""The check for the project's history in product code, on made-up sources."""

import os
import pathlib
import tempfile
import unittest

from tests.layering import history, rules

NAMED = [
    "// Release 36e5f7e9 wrote the second.",
    "# Version 0.5.0 has saved none.",
    "// as in earlier releases' folders",
    "if (IsRevised(config)) {",
    "config { revision: 2 }",
    "return config.local_steps();",
    "if options.legacy:",
]


def problems(path: str, line: str) -> list[str]:
    with tempfile.TemporaryDirectory(dir=os.environ.get("TEST_TMPDIR")) as root:
        file = pathlib.Path(root, path)
        file.parent.mkdir(parents=True)
        file.write_text(line)
        return history.named_outside_converters(rules.Tree(root))


class HistoryTest(unittest.TestCase):
    def test_product_code_names_no_release_revision_or_removed_field(self):
        for line in NAMED:
            for path in "optim/a.cc", "python/starling/_loop/a.py":
                (problem,) = problems(path, line)
                self.assertIn(f"{path}:1:", problem)

    def test_converters_and_tests_may(self):
        converters = [folder + "a.py" for folder in history.CONVERTERS]
        for path in *converters, "optim/a_test.cc", "tests/a.py":
            self.assertEqual(problems(path, "\n".join(NAMED)), [])

    def test_the_same_words_have_other_meanings(self):
        for line in "// an allocation that releases memory", "etcd's revision", "local_steps += 1":
            self.assertEqual(problems("optim/a.cc", line), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
