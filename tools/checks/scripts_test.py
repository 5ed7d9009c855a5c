""".ci/run and .ci/release with the real table, and stand-ins for the programs that they call."""

import os
import re
import subprocess
import unittest
from pathlib import Path

from tools.checks import record, table
from tools.checks.test_repository import Repository, commit, write

RUNFILES = Path.cwd()
# It fails where its call contains $FAILING.
LOGGING = """#!/bin/bash
call="${0#./} $*"
echo "$call" >> calls.log
[[ -z ${FAILING:-} || $call != *"$FAILING"* ]] || exit 1
[[ -z ${EDITING:-} ]] || echo edited >> "$EDITING"
"""
BAZELW = (
    LOGGING
    + r"""
echo "${STARLING_TEST_PACKAGES:-}" >> packages.log
case $* in
  query*' tests(//...)') echo //core:a_test ;;
  *--output_base*) mkdir -p "${1#*=}" ;;
esac
for word; do
  case $word in
    --run_dir=*)
      mkdir -p "${word#*=}/gossip" && cd "${word#*=}/gossip"
      echo '{"eval_accuracy": 0.9}' > summary.json
      echo "{\"starling\": {\"commit\": \"$(git -C "$OLDPWD" rev-parse HEAD)\"}}" > manifest.json ;;
    --build_event_json_file=*)
      echo "${TEST_OUTPUT:-}" > test.log
      log='{"name": "test.log", "uri": "file://test.log"}'
      cat > "${word#*=}" << END
{"id": {"testResult": {"label": "//a"}}, "testResult": {"testActionOutput": [$log]}}
{"id": {"testSummary": {"label": "//a"}}, "testSummary": {"overallStatus": "PASSED"}}
END
  esac
done
"""
)
PROGRAMS = """tests/layering/query.sh tests/new_plugins.sh tests/own_workspace.sh
third_party/install-packages tools/checks/test_tags.sh tools/lint bin/dpkg-query""".split()
SCRIPTS_IN_PYTHON = """tools/checks/membership.py tools/lint_test.py tools/wheel/clean_root.py
tools/wheel/pinned_packages.py""".split()


def write_program(name, text):
    write(name, text)
    os.chmod(name, 0o755)


class Scripts(Repository):
    def setUp(self):
        super().setUp()
        for pattern in ".ci/*", "tools/*.py", "tools/checks/*.py":
            for file in RUNFILES.glob(pattern):
                write_program(file.relative_to(RUNFILES), file.read_text())
        record.PATH.unlink(missing_ok=True)
        write(".gitignore", "*.log\n__pycache__\n")
        write_program("bazelw", BAZELW)
        write_program("cuda/bin/nvcc", "")
        for name in PROGRAMS:
            write_program(name, "#!/bin/sh\n" if name.startswith("bin/") else LOGGING)
        for name in SCRIPTS_IN_PYTHON:
            write(name, f"print({name!r}, file=open('calls.log', 'a'))")
        self.head = commit()
        os.environ["PATH"] = f"{os.getcwd()}/bin:{os.environ['PATH']}"
        os.environ["CUDA_HOME"] = f"{os.getcwd()}/cuda"
        for name in "CI", "PYTHONPATH", "PYTHONSAFEPATH", "STARLING_RELEASE_FOLDER":
            os.environ.pop(name, None)

    def run_script(self, *command, code=0, **variables):
        """Returns the output, and the calls of the stand-ins."""
        write("calls.log")
        ended = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True)
        self.assertEqual(ended.returncode, code, ended.stdout)
        return ended.stdout, Path("calls.log").read_text()


class GateTest(Scripts):
    def test_it_runs_its_steps_and_ends_with_the_due_parts_and_the_count(self):
        output, calls = self.run_script(".ci/run")
        self.assertRegex(calls, r"\Abazelw run .*:quickstart .*\nbazelw test .* //tests:quick\n")
        for step in table.read().gate.steps:
            self.assertIn(" ".join(step.tests) + "\n", calls)
        self.assertIn("tools/lint --without=C++\n", calls)
        self.assertRegex(calls, r"tools/lint --only=C\+\+ --clean-at=[0-9a-f]{8}\n")
        self.assertNotIn("debian-packages-test.txt", calls)
        self.assertRegex(Path("packages.log").read_text(), r"\A(.*-gate.txt\n)+\Z")
        self.assertRegex(output, r"\nThese parts are due.* toolchains\n12 passed, 0 failed\n\Z")

    def test_a_failure_in_the_background_counts(self):
        output, _ = self.run_script(".ci/run", code=1, FAILING="--without")
        self.assertRegex(output, r"FAILED: lint\n(.*\n)+11 passed, 1 failed\n\Z")

    def test_a_change_is_checked_up_to_the_first_failure(self):
        write("core/a.cc", "edited")
        _, calls = self.run_script(".ci/run", "--changed")
        self.assertRegex(calls, r"//tests:quick\nbazelw test .* //core:a_test\n\Z")
        output, _ = self.run_script(".ci/run", "--changed=HEAD", code=1, FAILING=":docs_test")
        self.assertIn("left out: quick-tests tests quickstart", output)


class ReleaseTest(Scripts):
    def test_every_step_has_a_command_that_exists(self):
        sourced = "".join(file.read_text() for file in Path(".ci").glob("*.sh"))
        functions = re.findall(r"^(\w+)\(\) \{", sourced, re.M)
        for part in table.read().parts:
            for step in part.steps:
                if step.command:
                    self.assertIn(step.command.split()[0], functions + PROGRAMS)

    def test_parts_that_pass_are_recorded_and_no_longer_due(self):
        # The other two call pip and conda.
        names = [part.name for part in table.read().parts if part.name not in ("cuda", "wheel")]
        _, calls = self.run_script(".ci/release", "--due", *names)
        self.assertEqual(record.read(), dict.fromkeys(names, self.head))
        self.assertRegex(calls, r"test --config=ci .*SAMPLE_TESTS=0 .* //tests:all\n")
        self.assertNotIn("bazelw clean", calls)
        self.run_script(".ci/release", "--status", *names)
        self.run_script(".ci/release", "--status", code=1)
        self.assertEqual(self.run_script(".ci/release", "--due", *names)[1], "")

    def test_only_the_part_that_has_passed_is_recorded(self):
        self.run_script(".ci/release", "address", "threads", code=1, FAILING="replay")
        self.assertEqual(record.read(), {"address": self.head})

    def test_a_skip_an_edit_or_a_single_step_leaves_no_record(self):
        self.run_script(".ci/release", "address", code=1, TEST_OUTPUT="SKIPPED: a: b")
        output, calls = self.run_script(".ci/release", "tsan")
        self.assertIn("these steps do not run: tsan-replay", output)
        self.assertNotIn("replay", calls)
        output, _ = self.run_script(".ci/release", "address", EDITING="core/a.cc")
        self.assertIn(f"differ from {self.head}: core/a.cc", output)
        self.assertEqual(record.read(), {})

    def test_another_toolchain_leaves_the_usual_build_alone(self):
        _, calls = self.run_script(".ci/release", "nvcc", "tests-by-gcc")
        commands = re.findall(r"^bazelw (\S+?)=\S+ (\w+)", calls, re.M)
        expected = ["test", "shutdown", "build", "shutdown"]
        self.assertEqual(commands, [("--output_base", command) for command in expected])

    def test_a_step_that_uses_the_wheel_builds_it_once(self):
        dist = self.folder / "starling-release/cache/dist"
        with open("tools/wheel/clean_root.py", "a") as file:
            file.write(f"\nimport os; os.makedirs({str(dist)!r}, exist_ok=True)")
        for step, systems in ("oldest-wheel", 2), ("package-with-pypi", 1):
            self.assertEqual(self.run_script(".ci/release", step)[1].count("clean_root"), systems)

    def test_an_unknown_name_is_refused(self):
        output, calls = self.run_script(".ci/release", "absent", code=1)
        self.assertIn("there is no part or step absent", output)
        self.assertEqual(calls, "")


if __name__ == "__main__":
    unittest.main(verbosity=2)
