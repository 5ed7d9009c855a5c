"""Runs clang-tidy on several sources as one translation unit, for tools/lint.

Most of its time goes into the headers of libraries, which a batch reads once. A batch can only
acquit: a source that it complains about is checked again alone, and that result counts.

In a batch of sources Clang skips the bodies of templates that nobody instantiates, which is a third
of the time. So our own headers with templates are in a batch of headers, where it reads everything.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "third_party/unity"))
from units import Source, units

_CLANG_TIDY = "/usr/bin/clang-tidy-22"
_BATCH = 48
# Walking a large syntax tree is a sixth faster in them.
_HUGE_PAGES = {"GLIBC_TUNABLES": "glibc.malloc.hugetlb=1"}
# Would change what the sources behind it mean, or needs the one check that a batch turns off.
_ALONE = re.compile(r'^(#define|#undef|using namespace|#include [<"].*\.c(c|pp|xx)?[>"])', re.M)
# Definitions whose collisions `units` does not see.
_COLLIDES = re.compile(r"^(void Fuzz\(|\[\[maybe_unused\]\] )", re.M)
_TEMPLATE = re.compile(r"\btemplate\s*<")
_OWN_INCLUDE = re.compile(r'^#include "(.+)"', re.M)
_SEARCH_PATH = ("-I", "-iquote", "-isystem")


class ClangTidy:
    """Checks `files`, and no others, by compile_commands.json of the working directory."""

    def __init__(self, files: list[str]) -> None:
        self._texts = {name: Path(name).read_text(encoding="utf-8") for name in files}
        self._filter = "(^|/)(" + "|".join(name.replace(".", r"\.") for name in files) + ")$"
        entries = json.loads(Path("compile_commands.json").read_text()) if files else []
        self._arguments: dict[str, list[str]] = {e["file"]: e["arguments"] for e in entries}

    def batches(self) -> list[list[str]]:
        """Returns every source once, and the headers that have templates or are in no source."""
        sources = sorted(name for name in self._texts if name.endswith(".cc"))
        text = "".join(self._texts[name] for name in sources)
        found = [[name for name, own in self._texts.items() if name.endswith(".h")
                  and (f'#include "{name}"' not in text or _TEMPLATE.search(own))]]
        kinds: dict[tuple[object, ...], list[Source]] = {}
        for name in sources:
            source = Source.read(name)
            # Nothing is linked, so that fewer must be alone than in the build. clang-tidy borrows
            # the options of a neighbour for a file that the build lacks.
            source.alone = name not in self._arguments or any(
                pattern.search(self._texts[name]) for pattern in (_ALONE, _COLLIDES))
            standard = [word for word in self._arguments.get(name, []) if word.startswith("-std=")]
            # These folders have the headers of LibTorch and pybind11, which take longest.
            heavy = name.startswith(("models/", "python/"))
            kinds.setdefault((name.endswith("_test.cc"), heavy, *standard), []).append(source)
        for kind in kinds.values():
            for unit in units(kind):
                found += [[source.path for source in unit[first:first + _BATCH]]
                          for first in range(0, len(unit), _BATCH)]
        return sorted(filter(None, found), key=len, reverse=True)  # All cores then end together.

    def findings(self, batch: list[str]) -> str:
        """Returns what clang-tidy says about the files of a batch, or nothing if they are clean."""
        done = subprocess.run(self._command(batch), stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, env=os.environ | _HUGE_PAGES)
        if done.returncode == 0:
            return ""
        if len(batch) == 1:
            return done.stdout + "lint: clang-tidy-22 failed\n"
        accused = [name for name in batch
                   if re.search(rf"(^|/){re.escape(name)}:\d+:\d+: error", done.stdout, re.M)]
        # After an error of the compiler, what it has found in the rest is not complete.
        parts = [[name] for name in accused] + [[name for name in batch if name not in accused]]
        if not accused:
            parts = [batch[:len(batch) // 2], batch[len(batch) // 2:]]
        # Both halves may include the header that is at fault.
        return "".join(dict.fromkeys(self.findings(part) for part in parts if part))

    def _options_of(self, sources: list[str]) -> list[tuple[str, ...]]:
        """Returns the search paths and macros with which they are compiled."""
        options: list[tuple[str, ...]] = []
        for name in sources:
            words = self._arguments.get(name, [])
            for word, following in zip(words, words[1:], strict=False):
                if word in _SEARCH_PATH:
                    options.append((word, following))
                elif word.startswith(("-I", "-D")):
                    options.append((word,))
        return options

    def _command(self, batch: list[str]) -> list[str]:
        *others, last = batch
        if last.endswith(".h"):
            options = self._options_of([name for name, text in self._texts.items()
                                        if set(batch) & set(_OWN_INCLUDE.findall(text))])
        else:
            options = [*self._options_of(others), ("-fdelayed-template-parsing",)]
            # Headers come first, where they see no source's own names.
            options += [("-include", header) for name in batch if others
                        for header in _OWN_INCLUDE.findall(self._texts[name])]
        options += [("-include", name) for name in others]
        extra = ["--extra-arg=" + word for option in dict.fromkeys(options) for word in option]
        extra += ["--checks=-bugprone-suspicious-include"] if others else []
        return [_CLANG_TIDY, "-p", ".", "--quiet", "--header-filter=" + self._filter, *extra, last]
