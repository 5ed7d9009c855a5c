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
starling_library(name = "hidden", visibility = ["//:__subpackages__"])
starling_proto(name = "a")
starling_test(name = "a_test")
"""
ENTRIES = "`a.h` (with `a-inl.h`), `a.proto`, `main`"


def problems(entries, check=public.documented, more=()):
    root = pathlib.Path(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))
    files = {
        "core/BUILD": BUILD,
        public.PAGE: f"| `//core` | {entries} |\n",
        public.RELEASED: "",
        **dict(more),
    }
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text, encoding="utf-8")
    found = check(rules.Tree(str(root)))
    return [problem.removeprefix(f"{public.PAGE}:1: ") for problem in found]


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

    def test_a_header_becomes_public_only_for_a_template(self):
        def unneeded(files):
            return [problem.split()[0] for problem in problems(ENTRIES, public.needed, files)]

        everything = ["core/a-inl.h", "core/a.h", "core/a.proto"]
        self.assertEqual(unneeded({}), everything)
        template = {"tools/new_plugin/kind/my_plugin.cc": '#include "core/a.h"'}
        self.assertEqual(unneeded(template), ["core/a-inl.h", "core/a.proto"])
        through_a = {"core/a.h": '#include "core/a-inl.h"\n#include "core/a.pb.h"'}
        self.assertEqual(unneeded(through_a), everything)
        self.assertEqual(unneeded(template | through_a), [])
        self.assertEqual(unneeded({public.RELEASED: "\n".join(everything)}), [])

    def test_a_released_header_stays_public(self):
        released = {public.RELEASED: "core/a.h\ncore/a.proto\n"}
        self.assertEqual(problems(ENTRIES, public.vanished, released), [])
        self.assertEqual(
            problems("`a.h`", public.vanished, released),
            [f"core/a.proto is in {public.RELEASED}, but is not public"],
        )


if __name__ == "__main__":
    unittest.main()
