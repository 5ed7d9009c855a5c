"""Refuses a release's tag unless it, core/version.h and CITATION.cff name the same version.

PYTHONPATH=third_party/conda python3 tools/wheel/check_tag.py TAG
"""

import argparse
import re
import sys

import metadata


def problems(tag: str) -> list[str]:
    version = metadata.version()
    found = []
    if tag != f"v{version}":
        found.append(f"the tag is {tag}, but core/version.h asks for v{version}")
    citation = (metadata.ROOT / "CITATION.cff").read_text(encoding="utf-8")
    if re.findall(r"^version: (.*)$", citation, re.MULTILINE) != [version]:
        found.append(f"CITATION.cff needs the line `version: {version}`, as in core/version.h")
    return found


def main(arguments: list[str]) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tag")
    if found := problems(parser.parse_args(arguments).tag):
        sys.exit("\n".join(found))


if __name__ == "__main__":
    main(sys.argv[1:])
