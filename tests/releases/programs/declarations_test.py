"""The probe of a made-up header accepts compatible changes, and catches the others."""

import contextlib
import pathlib
import re
import subprocess
import tempfile
import unittest

from tests.releases.programs import declarations, use_exports

RELEASED = """
#define TWICE(x) (2 * (x))
namespace starling {
enum class Color { kRed, kBlue };
constexpr int kLimit = 3;
using Count = long;
struct Result { struct { int count; } unnamed; };
struct Options { int size = 0; const char* name = ""; };
double Scale(double x, long times, bool exact = true);
template <typename T> T Larger(T a, T b);
class Plugin {
 public:
  virtual ~Plugin();
  virtual void Step(int step) = 0;
  virtual int Cost() const;
  int rank() const;
 protected:
  void Help(const Options& options);
 private:
  int secret_;
};
class File { public: explicit File(const char* path); static File Null(); };
}
"""

COMPATIBLE = [
    ("bool exact = true", "bool exact = true, int more = 0"),
    ('name = "";', 'name = ""; double added = 0;'),
    ("kBlue", "kBlue, kGreen"),
    ("int rank() const;", "long rank() const; virtual void Optional();"),
    ("File(const char* path)", "File(const char* path, int mode = 0)"),
    ("secret_", "renamed_"),
]

# What was there, what replaces it, and a part of a statement that must fail.
BREAKING = [
    ("#define TWICE", "#define DOUBLE", "TWICE"),
    ("(x) (2", "(x, y) (2", "TWICE"),
    (", kBlue", "", "kBlue"),
    ("kLimit", "kMost", "kLimit"),
    ("using Count", "using Number", "Count"),
    ("int count", "int number", ".count"),
    ("int size", "int length", ".size"),
    ("int size", "const int size", ".size"),
    ("int size", "bool first; int size", "Options{"),
    ("double Scale", "double Scaled", "Scale"),
    ("double Scale", "void Scale", "Scale"),
    ("long times", "const char* times", "Scale"),
    ("double x, long times", "long times, double x", "Scale"),
    ("bool exact = true", "bool exact", "Scale"),
    ("T a, T b", "T a", "Larger"),
    ("Step(int step)", "Step(int step, int more = 0)", "Step(int) override"),
    ("virtual int Cost() const;", "int Cost() const;", "Cost() const override"),
    ("Cost() const;", "Cost() const = 0;", "is_abstract"),
    ("int rank() const;", "int rank() const; virtual void Added() = 0;", "is_abstract"),
    ("rank() const", "rank()", "rank"),
    (" protected:", " private:", "Help"),
    ("const char* path", "int descriptor", "File("),
    ("static File Null", "File Null", "Null"),
]


class DeclarationsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.enterClassContext(contextlib.chdir(folder))
        pathlib.Path("a.h").write_text(RELEASED)
        cls.statements = declarations.statements(["a.h"], [])["a.h"]

    def failing(self, *changes):
        """Returns the statements that GCC, which compiles the probes in CI, no longer accepts."""
        header = RELEASED
        for old, new in changes:
            self.assertEqual(header.count(old), 1, old)
            header = header.replace(old, new)
        pathlib.Path("a.h").write_text(header)
        places = {use: f'{number} "use"' for number, use in enumerate(self.statements, 1)}
        compiled = subprocess.run(
            ["g++", "-std=c++17", "-fsyntax-only", "-xc++", "-"],
            input=use_exports.source(["a.h"], {"a.h": places}),
            capture_output=True,
            text=True,
        )
        numbers = set(re.findall(r"^use:(\d+):", compiled.stderr, re.MULTILINE))
        if compiled.returncode == 0:
            return ""
        return "\n".join(self.statements[int(n) - 1] for n in numbers) or compiled.stderr

    def test_compatible_changes_pass(self):
        self.assertEqual(self.failing(), "")
        self.assertEqual(self.failing(*COMPATIBLE), "")

    def test_breaking_changes_fail(self):
        for old, new, statement in BREAKING:
            with self.subTest(f"{old} -> {new}"):
                self.assertIn(statement, self.failing((old, new)))

    def test_every_release_has_a_probe(self):
        folders = {file.parent.name for file in use_exports.HERE.glob("*/exports.txt")}
        self.assertEqual(folders, set(use_exports.RELEASES))
        # No public header differs between this release and the one before it.
        self.assertEqual({one for one in folders if not use_exports.probes([one])}, {"49ad9885"})


if __name__ == "__main__":
    unittest.main(verbosity=2)
