"""The check of the documented public interface, on a made-up tree."""

import os
import pathlib
import tempfile
import unittest

from tests.layering import public, rules

BUILD = """
package(default_visibility = ["//visibility:public"])
starling_library(name = "a", hdrs = ["a.h", "a-inl.h"])
starling_library(name = "main", hdrs = [])
starling_library(name = "old")
starling_library(name = "hidden", visibility = ["//:__subpackages__"])
starling_proto(name = "a")
starling_test(name = "a_test")
"""
ENTRIES = "`a.h` (with `a-inl.h`), `a.proto`, `main`"


def problems(entries):
    root = pathlib.Path(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))
    files = {
        "core/BUILD": BUILD,
        public.PAGE: f"| `//core` | {entries} |\n",
        public.DEPRECATED: 'INTERNAL = [\n    "//core:old",\n]\n',
    }
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True)
        (root / path).write_text(text, encoding="utf-8")
    found = public.documented(rules.Tree(str(root)))
    return [problem.removeprefix("docs/plugins.md:1: ") for problem in found]


class PublicTest(unittest.TestCase):
    def test_a_true_list_passes(self):
        self.assertEqual(problems(ENTRIES), [])

    def test_what_is_listed_must_be_public(self):
        self.assertEqual(
            problems(ENTRIES + ", `hidden.h`, `gone.h`"),
            [
                "//core:gone is listed, but no BUILD file makes it public",
                "//core:hidden is listed, but no BUILD file makes it public",
            ],
        )

    def test_what_is_public_must_be_listed_with_its_headers(self):
        self.assertEqual(
            problems("`a.h`, `main`"),
            [
                "//core:a is listed with ['a.h'], but exports ['a-inl.h', 'a.h']",
                "//core:a_proto is public; list it, or narrow its visibility",
            ],
        )


if __name__ == "__main__":
    unittest.main()
