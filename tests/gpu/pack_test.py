"""The packed folder does on this machine what it shall do on one with a card: programs of the system
stand in for tests."""

import os
import re
import shutil
import subprocess
import tempfile
import time
import unittest

from tests.gpu import pack
from tools.bundle import bundle

PROGRAMS = ("true", "false", "sleep", "echo")


class PackTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = os.path.join(tempfile.mkdtemp(), "packed")
        files = {"lib/ld-linux-x86-64.so.2": bundle.LOADER}
        for name in PROGRAMS:
            files["tests/" + name] = shutil.which(name)
            files.update({"lib/" + lib: path for lib, path in pack.needed(shutil.which(name)).items()})
        # A program whose library is nowhere.
        files["tests/lost"] = os.path.join(cls.folder + ".lost")
        subprocess.run(["g++", "-shared", "-o", "libnowhere.so", "-x", "c++", "/dev/null"], check=True,
                       cwd=os.path.dirname(cls.folder))
        subprocess.run(["g++", "-o", files["tests/lost"], "-x", "c++", "-", "-Wl,--no-as-needed", "-L.",
                        "-lnowhere"], check=True, cwd=os.path.dirname(cls.folder), text=True,
                       input="int main() {}")
        pack.write(cls.folder, files, [
            pack.Step("good", 20, "tests/true"),
            pack.Step("figures_benchmark", 20, "tests/echo", "launch/echo 42 GB/s"),
            pack.Step("no_card", 20, "tests/echo", "launch/echo 'not run: there is no GPU'"),
            pack.Step("gtest", 20, "tests/echo", r"launch/echo -e 'a.cc:7: Skipped\nno card here\n"
                      r"[  SKIPPED ] A.First\n[ RUN      ] A.Second'"),
            pack.Step("unlinked", 20, "tests/lost"),
            pack.Step("bad", 20, "tests/false", "launch/echo reason; launch/false", asked=False),
            pack.Step("hangs", 1, "tests/sleep", "launch/sleep 600 & launch/sleep 600", asked=False),
        ], "LibTorch 2.11")

    def run_there(self, *words):
        """Returns exit code, what was printed, and {name: result} of the table."""
        ran = subprocess.run([os.path.join(self.folder, "run"), *words], stdout=subprocess.PIPE,
                             stderr=subprocess.STDOUT, text=True, check=False, timeout=100)
        rows = re.findall(r"^(\w+) +(passed|skipped|FAILED|TOO LONG) +\d+$", ran.stdout, re.MULTILINE)
        return ran.returncode, ran.stdout, dict(rows)

    def test_answers_the_question(self):
        code, said, table = self.run_there()
        self.assertEqual(table, {"good": "passed", "figures_benchmark": "passed",
                                 "no_card": "skipped", "gtest": "skipped",
                                 "unlinked": "skipped"}, said)
        self.assertEqual(code, 0)
        self.assertIn("    42 GB/s\n", said)
        self.assertIn("not run: there is no GPU", said)
        self.assertIn("    no card here\n", said)
        self.assertIn("built with LibTorch 2.11, and here the program lacks:", said)
        self.assertIn("libnowhere.so", said)
        with open(os.path.join(self.folder, "results", "table.txt"), encoding="utf-8") as file:
            self.assertIn("figures_benchmark", file.read())

    def test_runs_what_is_named_and_ends_what_hangs(self):
        begin = time.monotonic()
        results = tempfile.mkdtemp()
        code, said, table = self.run_there("--results=" + results, "bad", "hangs")
        self.assertEqual(table, {"bad": "FAILED", "hangs": "TOO LONG"}, said)
        self.assertEqual(code, 1)
        self.assertLess(time.monotonic() - begin, 60)
        with open(os.path.join(results, "bad.txt"), encoding="utf-8") as file:
            self.assertEqual(file.read(), "reason\n")

    def test_knows_its_programs(self):
        code, said, _ = self.run_there("god")
        self.assertEqual((code, said),
                         (2, 'run: there is no "god"; `run --list` shows what there is\n'))
        self.assertIn("hangs", self.run_there("--list")[1])

    def test_the_answer_takes_8_minutes_at_most(self):
        # 25 s are for unpacking, and for looking at libraries.
        self.assertLessEqual(sum(step.seconds for step in pack.STEPS if step.asked), 8 * 60 - 25)


if __name__ == "__main__":
    unittest.main()
