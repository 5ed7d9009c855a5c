"""Runs clang-tidy on several sources as one translation unit, for tools/lint.

Most of its time goes into the headers of libraries, which a batch reads once. A batch can only
acquit: a source that it complains about is checked again alone, and that result counts. As in the
build (third_party/unity), a batch follows a top-level directory, and tests, plug-ins and
subcommands get namespaces of their own.

In a batch of sources Clang skips the bodies of templates that nobody instantiates, which is a third
of the time. So our own headers with templates are in a batch of headers, where it reads everything.
"""

import json
import os
import re
import subprocess
import tempfile
from pathlib import Path

_CLANG_TIDY = "/usr/bin/clang-tidy-22"
_BATCH = 48
# Walking a large syntax tree is a sixth faster in them.
_HUGE_PAGES = {"GLIBC_TUNABLES": "glibc.malloc.hugetlb=1"}
# Would change what the sources behind it mean, or needs the one check that a batch turns off.
_ALONE = re.compile(r'^(#define|#undef|using namespace|#include [<"].*\.c(c|pp|xx)?[>"])', re.M)
_PROGRAM = re.compile(r"^(int main\(|void Fuzz\()", re.M)
_REGISTERS = re.compile(r"^(STARLING_REGISTER_PLUGIN\(|const bool registered =)", re.M)
_NAMESPACE = re.compile(r"^(namespace starling(::\w+)*) \{", re.M)
# Some tests declare starling::testing, which would hide GoogleTest's namespace from the others.
_TESTING = "namespace testing {} namespace starling::testing { using namespace ::testing; } "
_TEMPLATE = re.compile(r"\btemplate\s*<")
_OWN_INCLUDE = re.compile(r'^#include "(.+)"', re.M)
_SEARCH_PATH = ("-I", "-iquote", "-isystem")
_INCLUDE = re.compile(r'^\s*#\s*include\s*[<"]([^>"]+)[>"]', re.M)
# The beginning of a path that differs between checkouts.
_OUTPUT_BASE = re.compile(r"/.*?/(?=bazel-out/|external/)")


def _with_includes(files: list[Path], folders: set[Path]) -> dict[Path, str]:
    """Returns the texts of the files and of all that they may include from these folders."""
    texts: dict[Path, str] = {}
    searched = set()
    waiting = list(files)
    while waiting:
        file = Path(os.path.normpath(waiting.pop()))
        if file in texts or not file.is_file():
            continue
        texts[file] = file.read_text(encoding="utf-8")
        for name in _INCLUDE.findall(texts[file]):
            waiting.append(file.parent / name)
            if name not in searched:
                searched.add(name)
                waiting += [folder / name for folder in folders]
    return texts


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
        found = [
            [
                name
                for name, own in self._texts.items()
                if name.endswith(".h")
                and (f'#include "{name}"' not in text or _TEMPLATE.search(own))
            ]
        ]
        kinds: dict[tuple[object, ...], list[str]] = {}
        for name in sources:
            # clang-tidy borrows the options of a neighbour for a file that the build lacks.
            if name not in self._arguments or any(
                pattern.search(self._texts[name]) for pattern in (_ALONE, _PROGRAM)
            ):
                found.append([name])
                continue
            standard = [word for word in self._arguments[name] if word.startswith("-std=")]
            top = name.partition("/")[0]
            # These folders have the headers of LibTorch and pybind11, which take longest.
            joins_any = self._is_closed(name) and top not in ("models", "python")
            kind = (name.endswith("_test.cc"), "" if joins_any else top, *standard)
            kinds.setdefault(kind, []).append(name)
        for names in kinds.values():
            count = -(-len(names) // _BATCH)
            found += [
                names[i * len(names) // count : (i + 1) * len(names) // count] for i in range(count)
            ]
        return sorted(filter(None, found), key=len, reverse=True)  # All cores then end together.

    def inputs(self, batch: list[str]) -> list[str]:
        """Returns all that a batch's findings depend on, apart from Debian's packages."""
        # A file that the build lacks may borrow the options of any other.
        is_built = all(name in self._arguments for name in batch)
        sources = batch if is_built else list(self._arguments)
        words = [word for name in sources for word in self._arguments[name] if word != name]
        options = [_OUTPUT_BASE.sub("", word) for word in (words if is_built else set(words))]
        folders = {
            Path(option[-1].removeprefix("-I"))
            for option in set(self._options_of(sources))
            if option[0].startswith(_SEARCH_PATH) and not re.search("external/|/usr/", option[-1])
        }
        settings = {parent / ".clang-tidy" for name in batch for parent in Path(name).parents}
        texts = _with_includes([*map(Path, batch), *filter(Path.exists, settings)], folders)
        # Findings count only in the files that are checked.
        files = {
            f"{_OUTPUT_BASE.sub('', str(file))} {str(file) in self._texts} {text}"
            for file, text in texts.items()
        }
        return [*batch, *(options if is_built else sorted(options)), *sorted(files)]

    def findings(self, batch: list[str]) -> str:
        """Returns what clang-tidy says about the files of a batch, or nothing if they are clean."""
        with tempfile.TemporaryDirectory() as folder:
            command = [*self._command(batch), self._overlay(batch[:-1], Path(folder))]
            done = subprocess.run(
                command,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                env=os.environ | _HUGE_PAGES,
            )
        if done.returncode == 0:
            return ""
        if len(batch) == 1:
            return done.stdout + "lint: clang-tidy-22 failed\n"
        accused = [
            name
            for name in batch
            if re.search(rf"(^|/){re.escape(name)}:\d+:\d+: error", done.stdout, re.M)
        ]
        # After an error of the compiler, what it has found in the rest is not complete.
        parts = [[name] for name in accused] + [[name for name in batch if name not in accused]]
        if not accused:
            parts = [batch[: len(batch) // 2], batch[len(batch) // 2 :]]
        # Both halves may include the header that is at fault.
        return "".join(dict.fromkeys(self.findings(part) for part in parts if part))

    def _is_closed(self, name: str) -> bool:
        """Says whether a source defines nothing for other files."""
        return name.endswith("_test.cc") or bool(
            _REGISTERS.search(self._texts[name]) and not Path(name).with_suffix(".h").exists()
        )

    def _overlay(self, sources: list[str], folder: Path) -> str:
        """Returns the option by which clang-tidy sees closed sources in namespaces of their own."""
        roots = []
        for number, name in enumerate(filter(self._is_closed, sources)):
            copy = folder / f"{number}.cc"
            begin = _TESTING if name.endswith("_test.cc") else ""
            text = _NAMESPACE.sub(rf"{begin}\1::file{number} {{", self._texts[name])
            copy.write_text(text, encoding="utf-8")
            roots.append(
                {"type": "file", "name": os.path.abspath(name), "external-contents": str(copy)}
            )
        overlay = folder / "overlay.json"
        overlay.write_text(json.dumps({"version": 0, "use-external-names": False, "roots": roots}))
        return f"--vfsoverlay={overlay}"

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
            options = self._options_of(
                [
                    name
                    for name, text in self._texts.items()
                    if set(batch) & set(_OWN_INCLUDE.findall(text))
                ]
            )
        else:
            options = [*self._options_of(others), ("-fdelayed-template-parsing",)]
            # Headers come first, where they see no source's own names.
            headers = [
                header
                for name in batch
                if others
                for header in _OWN_INCLUDE.findall(self._texts[name])
            ]
            # Those of test support come last: their function Train would hide the message.
            options += [
                ("-include", header)
                for header in sorted(headers, key=lambda header: "testing" in header)
            ]
        options += [("-include", name) for name in others]
        extra = ["--extra-arg=" + word for option in dict.fromkeys(options) for word in option]
        extra += ["--checks=-bugprone-suspicious-include"] if others else []
        return [_CLANG_TIDY, "-p", ".", "--quiet", "--header-filter=" + self._filter, *extra, last]
