"""The memory estimate against the kernel's count, and runs that do not fit."""

import json
import os
import re
import resource
import subprocess
import unittest

from tests import starling

CONFIG = """
workers: 4
topology { name: "ring" }
optimizer { name: "adam" }
model { name: "paced" config { parameters: %d tensors: 32 forward_ms: 0 backward_ms: 0 } }
dataset { name: "no_data" }
train { local_batch_size: 1 max_steps: 3 }
checkpoint { keep: 0 }
"""


def train(parameters, *flags, address_space=None):
    """Returns the exit code, the output, the peak of resident bytes and the run directory."""
    directory = os.path.join(starling.scratch(), "run")
    command = [
        starling.LIGHT_BINARY,
        "train",
        "--config=" + starling.write(CONFIG % parameters),
        "--run_dir=" + directory,
        *flags,
    ]

    def limit():
        if address_space:
            resource.setrlimit(resource.RLIMIT_AS, (address_space, address_space))

    with subprocess.Popen(
        command,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        preexec_fn=limit,
        env=dict(os.environ, MALLOC_ARENA_MAX="2"),
    ) as process:
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    return process.returncode, output, usage.ru_maxrss * 1024, directory


class MemoryCheckTest(unittest.TestCase):
    def test_the_estimate_is_within_a_fifth_of_the_peak(self):
        for settings in (
            [],
            ["algorithm.name=allreduce", "train.micro_batches=2", "train.local_batch_size=2"],
            ["algorithm.name=diloco", "mixing.every_steps=2"],
        ):
            with self.subTest(settings):
                code, output, peak, _ = train(3000000, *("--set=" + s for s in settings))
                self.assertEqual(code, 0, output)
                estimate = float(re.search(r"about ([\d.]+) MB for 4 workers", output)[1]) * 1e6
                self.assertAlmostEqual(estimate / peak, 1, delta=0.2)

    def test_continuing_from_the_average_takes_one_more_copy(self):
        copies = []
        for flags in [], ["--set=train.continue_from_average=true"]:
            output = train(3000000, "--dry_run", "--set=backend.name=tcp", *flags)[1]
            copies.append(float(re.search(r"\(([\d.]+) copies", output)[1]))
        self.assertAlmostEqual(copies[1] - copies[0], 1, delta=0.11)

    def test_verify_refuses_what_no_machine_holds(self):
        refused = starling.run(
            "verify",
            "--config=" + starling.write(CONFIG % 16e9),
            "--set=workers=64",
            binary=starling.LIGHT_BINARY,
        )
        self.assertEqual(refused.code, 1)
        self.assertRegex(
            refused.err,
            r"^starling: the run needs memory of about [\d.]+ TB for 64 "
            r"workers, .* has .*--skip_memory_check\n$",
        )

    def test_train_refuses_before_it_makes_a_directory(self):
        code, output, _, directory = train(1e9, address_space=2**31)
        self.assertEqual(code, 1, output)
        self.assertIn("the run needs memory of about", output)
        self.assertFalse(os.path.exists(directory))

    def test_running_out_of_memory_ends_in_one_sentence_and_the_status_failed(self):
        code, output, _, directory = train(1e9, "--skip_memory_check", address_space=2**31)
        self.assertEqual(code, 1, output)
        self.assertEqual(output.count("starling: "), 1, output)
        self.assertRegex(output.splitlines()[-1], "^starling: out of memory; ")
        with open(os.path.join(directory, "STATUS"), encoding="utf-8") as file:
            self.assertEqual(file.read(), "failed\n")
        with open(os.path.join(directory, "summary.json"), encoding="utf-8") as file:
            self.assertIn("out of memory", json.load(file)["message"])


if __name__ == "__main__":
    unittest.main()
