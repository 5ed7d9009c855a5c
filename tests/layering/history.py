"""Keeps the project's history in the two converters of stored work.

Elsewhere, product code that names a release, a revision or a removed field is a sign of a branch
that only old programs need.
"""

import re

from tests.layering import rules

CONVERTERS = ("experiments/plan/migration/", "python/starling/_stored/")
_PRODUCT = {*rules.MAY_INCLUDE, "experiments", "python"}
_SUFFIXES = (".cc", ".h", ".cu", ".cuh", ".proto", ".textproto", ".py", ".pyi")
_OF_TESTS = re.compile(r"_test\.\w+$|/testing/|^python/release_tests/")

_NAMES = {
    "a release": re.compile(
        r"\b(earlier|older|later|former|other|another) release"
        r"|\brelease [0-9a-f]{7,8}\b|\b(releases?|versions?) 0\.\d+\.\d",
        re.IGNORECASE,
    ),
    "a revision": re.compile(r"\brevision:? \d|is_?revised|slow_link_v1", re.IGNORECASE),
    "a removed field or option": re.compile(
        r"config\.local_steps|\blocal_steps(\(\)|: \d)"
        r"|\blegacy=True|options\.legacy\b|\bdeprecated\b"
    ),
}


def _is_product(path: str) -> bool:
    is_source = path.split("/")[0] in _PRODUCT and path.endswith(_SUFFIXES)
    return is_source and not _OF_TESTS.search(path)


def named_outside_converters(tree: rules.Tree) -> list[str]:
    problems = []
    for path in filter(_is_product, tree.files):
        if path.startswith(CONVERTERS):
            continue
        for number, line in enumerate(tree.lines(path), 1):
            for what, pattern in _NAMES.items():
                if found := pattern.search(line):
                    problems.append(
                        f'{path}:{number}: "{found[0]}" names {what}; convert stored work where '
                        f"it is read, in {' or '.join(CONVERTERS)}"
                    )
    return problems
