"""tools/lint on a small repository with planted faults. It installs tools, so .ci/run calls it."""

import json
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

STARLING = Path(__file__).resolve().parent.parent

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
        for name in ".clang-tidy", ".shellcheckrc", "mypy.ini", "ruff.toml":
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
        self.assertEqual(self.lint(), (0, "lint: 1 C++, 1 Python and 1 shell files: clean\n"))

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
        self.assertEqual(self.lint(), (0, "lint: 3 C++, 0 Python and 0 shell files: clean\n"))
        self.expect_fault({"core/c.cc": USE_AFTER_MOVE}, "c.cc:5.*use-after-move")

    def test_tests_with_the_same_names_share_a_batch_and_are_all_read(self):
        text = "namespace starling {\nint One() { return 1; }\n}\n"
        self.compiled({f"core/{name}_test.cc": text for name in "abc"})
        self.assertEqual(self.lint(), (0, "lint: 3 C++, 0 Python and 0 shell files: clean\n"))
        self.expect_fault({"core/a_test.cc": USE_AFTER_MOVE + text}, "a_test.cc:5.*use-after-move")

    def test_ruff_reads_tests(self):
        self.expect_fault({"new_test.py": UNUSED_IMPORT}, "F401")

    def test_mypy_wants_annotations_in_scripts(self):
        self.expect_fault({"script": "#!/usr/bin/env python3\n" + UNTYPED}, "no-untyped-def")

    def test_mypy_checks_types(self):
        self.expect_fault({"new.py": "count: int = 'one'\n"}, r"new.py:1.*\[assignment\]")

    def test_tests_need_no_annotations(self):
        self.write({"new_test.py": UNTYPED, "tests/helper.py": UNTYPED})
        self.assertEqual(self.lint(), (0, "lint: 0 C++, 2 Python and 0 shell files: clean\n"))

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
