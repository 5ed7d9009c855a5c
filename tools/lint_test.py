"""tools/lint on a small repository with planted faults. It installs tools, so .ci/run calls it."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

STARLING = Path(__file__).resolve().parent.parent
SETTINGS = """.buildifier.json .clang-format .clang-tidy .gitignore .shellcheckrc biome.jsonc
    mypy.ini ruff.toml"""

USE_AFTER_MOVE = """#include <string>
#include <utility>
inline int Size(std::string text) {
  const std::string other = std::move(text);
  return text.size() + other.size();
}
"""
UNUSED_IMPORT = "import os\n"
UNTYPED = "def twice(x):\n    return 2 * x\n"
UNQUOTED = "#!/bin/bash\nrm $1\n"


class LintTest(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, STARLING_NO_REUSE="1"))
        for name in SETTINGS.split():
            shutil.copy(STARLING / name, self.root)
        self.write(
            {
                "core/old.cc": USE_AFTER_MOVE,
                "core/old.h": USE_AFTER_MOVE,
                "old.py": UNUSED_IMPORT + UNTYPED,
                "old.sh": UNQUOTED,
                "compile_commands.json": json.dumps(
                    [
                        {
                            "directory": str(self.root),
                            "file": "core/old.cc",
                            "arguments": ["gcc", "-std=c++17", "-iquote", ".", "-c", "core/old.cc"],
                        }
                    ]
                ),
            }
        )
        self.git("init")
        self.base = self.commit()

    def git(self, *arguments):
        return subprocess.run(
            ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *arguments],
            cwd=self.root,
            check=True,
            capture_output=True,
            text=True,
        ).stdout.strip()

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--message=files")
        return self.git("rev-parse", "HEAD")

    def write(self, files):
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)

    def lint(self, *arguments):
        done = subprocess.run(
            [STARLING / "tools/lint", "--nobuild", "--base=" + self.base, *arguments],
            cwd=self.root,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        return done.returncode, done.stdout

    def expect_fault(self, files, finding):
        self.write(files)
        code, output = self.lint()
        self.assertEqual(code, 1, output)
        self.assertRegex(output, finding)

    def test_clean_files_pass_beside_old_faults(self):
        self.write(
            {
                "core/new.cc": '#include "core/old.h"\nint Two() { return Size("a"); }\n',
                "new.py": "import old\n\n\ndef four() -> int:\n    return old.twice(2)\n",
                "new.sh": '#!/bin/bash\nrm -- "$1"\n',
            }
        )
        self.assertEqual(self.lint(), (0, "lint: 1 C++, 1 Python, 1 shell files: clean\n"))

    def test_a_language_can_be_chosen_or_left_out(self):
        self.write({"core/new.cc": "", "new.py": "", "new.sh": ""})
        self.assertEqual(self.lint("--list", "--only=C++"), (0, "core/new.cc\n"))
        self.assertEqual(self.lint("--list", "--without=C++"), (0, "new.py\nnew.sh\n"))

    def test_clang_tidy_reads_tests(self):
        self.expect_fault({"core/new_test.cc": USE_AFTER_MOVE}, "new_test.cc:5.*use-after-move")

    def test_clang_tidy_reads_a_header_through_its_source(self):
        self.expect_fault(
            {"core/new.h": USE_AFTER_MOVE, "core/new.cc": '#include "core/new.h"\n'},
            "new.h:5.*use-after-move",
        )

    def test_clang_tidy_reads_a_header_alone(self):
        self.expect_fault({"core/new.h": USE_AFTER_MOVE}, "new.h:5.*use-after-move")

    def compiled(self, files):
        self.write(
            {
                **files,
                "compile_commands.json": json.dumps(
                    [
                        {
                            "directory": str(self.root),
                            "file": name,
                            "arguments": ["gcc", "-std=c++17", "-iquote", ".", "-c", name],
                        }
                        for name in files
                    ]
                ),
            }
        )

    def test_clang_tidy_reads_every_source_of_a_batch(self):
        for faulty in "ac":
            self.compiled(
                {
                    f"core/{name}.cc": USE_AFTER_MOVE
                    if name == faulty
                    else f"int {name.upper()}() {{ return 1; }}\n"
                    for name in "abc"
                }
            )
            self.expect_fault({}, faulty + ".cc:5.*use-after-move")

    def test_clang_tidy_reads_templates(self):
        template = USE_AFTER_MOVE.replace("inline", "template <class T>")
        self.compiled({"core/a.cc": '#include "core/a.h"\n', "core/b.cc": "int B();\n"})
        self.expect_fault({"core/a.h": template, "core/b.h": ""}, "a.h:5.*use-after-move")
        self.expect_fault(
            {"core/a.h": "", "core/a.cc": template + 'int a = Size<int>("a");\n'},
            "a.cc:5.*use-after-move",
        )

    def test_sources_that_clash_in_a_batch_are_judged_alone(self):
        clash = "enum { kOne };\n"
        self.compiled({"core/a.cc": clash, "core/b.cc": clash, "core/c.cc": "int C();\n"})
        self.assertEqual(self.lint(), (0, "lint: 3 C++ files: clean\n"))
        self.expect_fault({"core/c.cc": USE_AFTER_MOVE}, "c.cc:5.*use-after-move")

    def test_tests_with_the_same_names_share_a_batch_and_are_all_read(self):
        text = "namespace starling {\nint One() { return 1; }\n}\n"
        self.compiled({f"core/{name}_test.cc": text for name in "abc"})
        self.assertEqual(self.lint(), (0, "lint: 3 C++ files: clean\n"))
        self.expect_fault({"core/a_test.cc": USE_AFTER_MOVE + text}, "a_test.cc:5.*use-after-move")

    def test_ruff_reads_tests(self):
        self.expect_fault({"new_test.py": UNUSED_IMPORT}, "F401")

    def test_mypy_wants_annotations_in_scripts(self):
        self.expect_fault({"script": "#!/usr/bin/env python3\n" + UNTYPED}, "no-untyped-def")

    def test_mypy_checks_types(self):
        self.expect_fault({"new.py": "count: int = 'one'\n"}, r"new.py:1.*\[assignment\]")

    def test_mypy_checks_across_the_modules_of_the_package(self):
        files = {
            "starling": "",  # The tree has a script of this name.
            "python/starling/__init__.py": "",
            "python/starling/_session.py": "class Session:\n    pass\n",
            "python/starling/_user.py": "from starling._session import Session\n\n"
            "Session().no_such_method()\n",
        }
        self.expect_fault(files, '_user.py:3.*"Session" has no attribute "no_such_method"')

    def test_mypy_knows_the_types_of_torch(self):
        # The tree's own cache has read torch already, which takes most of a minute.
        if (STARLING / ".cache/mypy").exists():
            shutil.copytree(STARLING / ".cache/mypy", self.root / ".cache/mypy")
        source = "import torch\n\ntorch.ones(1).no_such_method()\n"
        self.expect_fault({"new.py": source}, '"Tensor" has no attribute "no_such_method"')

    def test_mypy_refuses_an_import_that_it_cannot_find(self):
        self.expect_fault({"new.py": "import absent\n\nprint(absent)\n"}, "import-not-found")

    def test_the_other_languages_and_the_formats_are_checked(self):
        for name, text, finding in (
            ("new_test.py", "one = ( 1 )\n", "would be reformatted"),
            ("new.cu", "__global__   void Kernel() {}\n", "clang-format-violations"),
            ("new.js", "const one = 1;\none = 2;\n", "noConstAssign"),
            ("core/BUILD", 'filegroup(name="a")\n', "BUILD # reformat"),
            ("new.bzl", '"""Rules."""\n\nload(":a.bzl", "a")\n', '"a" is unused'),
            (".github/workflows/new.yml", "on: push\n", '"jobs" section is missing'),
        ):
            with self.subTest(name):
                self.expect_fault({name: text}, finding)
            (self.root / name).unlink()

    def test_format_rewrites_new_files_only(self):
        self.write({"a_test.py": "a=1", "a.cu": "int  a;\n", "BUILD": 'filegroup(name="a")'})
        clean = "lint: 1 CUDA, 1 Python, 1 Starlark files: clean\n"
        self.assertEqual(self.lint("--format"), (0, clean))
        self.assertEqual(self.git("diff"), "")

    def test_only_what_differs_from_a_clean_commit_or_includes_such_a_file_is_read(self):
        fault = f"#ifdef FAULT\n{USE_AFTER_MOVE}#endif\n"
        self.compiled({"core/a.cc": f'#include "core/a.h"\n{fault}', "core/b.cc": USE_AFTER_MOVE})
        self.write({"core/a.h": '#include "old.h"\n', "core/old.h": ""})
        since = "--clean-at=" + self.commit()
        self.assertEqual(self.lint(since)[0], 0)
        self.write({"core/old.h": "#define FAULT\n"})
        self.assertRegex(self.lint(since)[1], "a.cc:7.*use-after-move")
        self.assertIn("b.cc", self.lint("--clean-at=unknown")[1])
        self.write({".clang-tidy": (self.root / ".clang-tidy").read_text() + "# edited\n"})
        self.assertIn("b.cc", self.lint(since)[1])

    def test_a_clean_batch_is_checked_again_when_a_header_or_an_option_changes(self):
        del os.environ["STARLING_NO_REUSE"]
        self.compiled({"core/a.cc": f'#include "core/a.h"\n#ifdef FAULT\n{USE_AFTER_MOVE}#endif\n'})
        commands = (self.root / "compile_commands.json").read_text()
        for change in (
            {"core/old.h": "#define FAULT\n"},
            {"compile_commands.json": commands.replace('"-c"', '"-DFAULT", "-c"')},
        ):
            self.write({"core/a.h": '#include "core/old.h"\n', "core/old.h": ""})
            self.assertEqual(self.lint(), (0, "lint: 2 C++ files: clean\n"))
            self.expect_fault(change, "a.cc:7.*use-after-move")

    def test_tests_need_no_annotations(self):
        self.write({"new_test.py": UNTYPED, "tests/helper.py": UNTYPED})
        self.assertEqual(self.lint(), (0, "lint: 2 Python files: clean\n"))

    def test_shellcheck_reads_scripts_without_suffix(self):
        self.expect_fault({".ci/script": UNQUOTED}, "SC2086")

    def test_a_moved_file_is_not_new(self):
        (self.root / "old.py").rename(self.root / "moved.py")
        self.write({"new.sh": UNQUOTED})
        self.assertEqual(self.lint("--list"), (0, "new.sh\n"))
        self.assertEqual(self.git("diff", "--cached"), "")
        self.commit()
        self.assertEqual(self.lint("--list"), (0, "new.sh\n"))

    def test_paths_select_among_new_files(self):
        self.write({"core/a.py": UNTYPED, "b.py": UNTYPED})
        self.assertEqual(self.lint("--list", "core"), (0, "core/a.py\n"))
        self.assertEqual(self.lint("--list", "typo")[0], 2)

    def test_a_shallow_clone_is_refused(self):
        self.write({"new.sh": UNQUOTED})
        self.commit()
        self.git("clone", "--depth=1", self.root.as_uri(), "shallow")
        self.root /= "shallow"
        self.expect_fault({}, "git fetch --unshallow")


if __name__ == "__main__":
    unittest.main(verbosity=2)
