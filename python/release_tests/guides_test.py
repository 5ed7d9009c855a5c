"""The complete scripts of the manual, and its guides, do what their pages say."""

import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest
import warnings
from unittest import mock

import forked_job
import site_jobs
import torch
import torch.distributed as dist
from fake_times import pretend
from guide_pages import DOCS, commands, fenced, patched, starling, with_fixed_choice

GUIDES = (
    "quickstart ddp_to_diloco hsdp across_sites two_labs frameworks paper_method paper_experiments"
).split()


def torchrun(script, processes=2):
    """Returns what rank 0 prints."""
    pathlib.Path("train.py").write_text(script)
    return forked_job.run(processes, "train.py")


def run(*words):
    """Runs a command that needs `torchrun`, of which this environment has only the module."""
    command = pathlib.Path("torchrun")
    command.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m torch.distributed.run "$@"\n')
    command.chmod(0o755)
    variables = {**os.environ, "PATH": f"{os.getcwd()}:{os.environ['PATH']}"}
    return subprocess.run(words, env=variables, text=True, capture_output=True, check=False)


def on_pretended_link(script):
    """Fixes the times by which auto chooses its interval, and so the bytes that it sends."""
    return f"import fake_times\nfake_times.pretend(exchange_steps=3)\n{script}"


def numbers(text):
    return [float(number) for number in re.findall(r"\d+(?:\.\d+)?", text)]


REGRESSION = """
import starling
import torch
import torch.distributed as dist
from torch import nn

dist.init_process_group("gloo")
torch.manual_seed(dist.get_rank())
net = nn.Sequential(nn.Linear(16, {width}), nn.ReLU(), nn.Linear({width}, 1))
{wrapping}
optimizer = torch.optim.AdamW(model.parameters(), lr=1e-3)
for _ in range({steps}):
    x = torch.randn(32, 16)
    loss = nn.functional.mse_loss(model(x), x[:, :1] * x[:, 1:2])
    loss.backward()
    optimizer.step()
    optimizer.zero_grad()
print(f"{{loss.item():.3f}}", model.bytes_sent, 4 * sum(p.numel() for p in net.parameters()))
model.average()
model.close()
dist.destroy_process_group()
"""


def train_with(wrapping, *, steps, width):
    """Returns the last loss, the bytes sent and the bytes of the net that a page's lines wrap."""
    return numbers(torchrun(REGRESSION.format(wrapping=wrapping, steps=steps, width=width)))


class GuidesTest(unittest.TestCase):
    def setUp(self):
        os.environ["CUDA_VISIBLE_DEVICES"] = ""
        self.enterContext(warnings.catch_warnings())
        warnings.filterwarnings("error", "starling")
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(folder.name)

    def test_the_examples_have_every_file_that_a_guide_names(self):
        starling("examples")
        named = set()
        for guide in GUIDES:
            self.assertIn(["cd", "examples"], commands(f"{guide}.md", "cd "), guide)
            text = (DOCS / f"{guide}.md").read_text()
            named |= set(re.findall(r"[\w.]+\.(?:py|textproto|sbatch|sh)\b", text))
        self.assertIn("train.sbatch", named)
        self.assertLessEqual(named, set(os.listdir("examples")))

    def test_the_scripts_of_the_quickstart(self):
        starling("examples", ".")
        ((_, processes, *script),) = commands("quickstart.md", "torchrun ")
        file = pathlib.Path(script[0])
        file.write_text(on_pretended_link(file.read_text()))
        exact, local = (
            numbers(forked_job.run(int(processes[-1]), *script, "--steps=32", *flags))[-2:]
            for flags in ([], ["--group=process"])
        )
        self.assertLess(max(exact[0], local[0]), 5)
        self.assertLess(local[1], exact[1] / 16)

    def test_the_slow_link_of_the_quickstart(self):
        starling("examples", ".")
        _, (shell, runner, rate, *script) = commands("quickstart.md", "bash ")
        self.assertIn("must be like 100mbit", run(shell, runner, "100", *script).stderr)
        # On a tenth of the rate, a busy machine does not change the choice.
        job = run(shell, runner, rate.replace("100", "10"), *script, "--steps=32")
        if "network namespace" in job.stderr or "no program" in job.stderr:
            self.skipTest(job.stderr)
        self.assertEqual(job.returncode, 0, job.stderr)
        self.assertIn("auto leaves all-reduce", job.stderr)
        loss, megabytes, _ = numbers(job.stdout)[-3:]
        self.assertLess(loss, 5)
        self.assertLess(megabytes, 8)  # All-reduce sends 17.6.
        self.assertNotEqual(run(shell, runner, rate, "missing.py").returncode, 0)

    def test_the_slow_link_of_the_sharded_model(self):
        starling("examples", ".")
        ((shell, runner, _, *script),) = commands("hsdp.md", "bash ")
        job = run(shell, runner, "5mbit", *script, "--steps=24")  # slow even on a busy machine
        if "network namespace" in job.stderr or "no program" in job.stderr:
            self.skipTest(job.stderr)
        self.assertEqual(job.returncode, 0, job.stderr)
        self.assertRegex(job.stderr, r"(?s)gradients travel in \d bits.*relative error")
        self.assertLess(numbers(job.stdout)[0], 5)

    def test_the_speedup_of_the_examples(self):
        starling("examples", ".")
        flags = ["--steps=48", f"--port={site_jobs._free_ports(20)}"]
        output = subprocess.check_output([sys.executable, "speedup.py", *flags], text=True)
        short, long, together = map(float, re.findall(r"loss (\S+)", output))
        self.assertLess(long, short)
        self.assertLess(together, 4)  # Guessing has ln 256 = 5.5.
        self.assertRegex(output, r"speed-up in wall time: .*\d\.\d\d\n")

    def test_the_script_of_the_own_loop(self):
        script = fenced("data_parallel.md", "python")[0]
        accuracy, by_gossip = numbers(torchrun(script))
        self.assertGreater(accuracy, 0.8)  # Guessing has 0.5.
        self.assertIn("0.weight", torch.load("model.pt"))
        accuracy, by_diloco = numbers(torchrun(script.replace("methods/gossip", "methods/diloco")))
        self.assertGreater(accuracy, 0.8)
        self.assertLess(by_diloco, by_gossip / 10)

    def test_the_method_of_diloco(self):
        loss, sent, dense = train_with(fenced("local_sgd.md", "python")[0], steps=900, width=64)
        self.assertLess(loss, 0.5)  # Predicting 0 has 1.
        self.assertAlmostEqual(sent / dense, 900 / 30, delta=1)  # The rest is padding.

    def test_the_method_of_compression(self):
        loss, sent, dense = train_with(fenced("compression.md", "python")[1], steps=300, width=256)
        self.assertLess(loss, 0.5)
        self.assertLess(sent / 300, dense / 8)

    def test_from_ddp_to_diloco(self):
        starling("examples", ".")
        script = pathlib.Path("train.py").read_text()
        script = patched(script, "-STEPS = 320\n+STEPS = 32")
        ddp = numbers(torchrun(script))
        replacement, time_limit, local_steps = fenced("ddp_to_diloco.md", "diff")
        script = patched(script, replacement)
        self.assertEqual(numbers(torchrun(script)), ddp)

        script = patched(script, local_steps)
        results = [numbers(torchrun(on_pretended_link(script)))]
        for baseline in fenced("ddp_to_diloco.md", "python")[0].splitlines():
            diff = f"-{local_steps.splitlines()[-1][1:]}\n+{baseline}"
            results.append(numbers(torchrun(patched(script, diff))))
        auto, allreduce, diloco, sparseloco = results
        self.assertEqual(allreduce[0], ddp[0])
        self.assertLess(max(loss for loss, *_ in results), 5)  # Guessing has ln 256 = 5.5.
        self.assertAlmostEqual(allreduce[1] / diloco[1], 16, delta=0.2)
        self.assertLess(auto[1], allreduce[1] / 16)
        self.assertLess(sparseloco[1], diloco[1] / 50)

        script = with_fixed_choice(script)
        torchrun(script)
        undisturbed = torch.load("model.pt")
        os.remove("model.pt")
        script = patched(script, time_limit)
        with mock.patch.dict(os.environ, DEADLINE="0"):
            self.assertEqual(torchrun(script), "")
        self.assertGreater(torch.load("checkpoint1.pt")["step"], 0)
        self.assertFalse(os.path.exists("model.pt"))  # The Slurm script requeues by this.
        torchrun(script)
        torch.testing.assert_close(torch.load("model.pt"), undisturbed, rtol=0, atol=0)

    def test_gossip_with_accum_adam(self):
        starling("examples", ".")
        script = patched(pathlib.Path("train.py").read_text(), "-STEPS = 320\n+STEPS = 32")
        (accum_adam,) = fenced("paper_method.md", "diff")
        script = patched(script, accum_adam)
        self.assertLess(numbers(torchrun(script, 4))[-1], 5)  # Guessing has ln 256 = 5.5.

    def test_across_sites(self):
        """A site dies after 16 steps. sites_test.py has those that return and join."""

        def site(number, hear):
            def say(line, **_):
                print(line)
                hear(line)

            def work():
                dist.init_process_group = lambda *_: None  # site_jobs has made the group.
                pretend(exchange_steps=3)
                arguments = ["sites.py", sites.folder(number), "--steps=64", "--log_steps=16"]
                return forked_job.as_main(arguments, print=say)

            return work

        def die(_):
            os._exit(1)

        with site_jobs.sites(3) as sites:
            starling("examples", ".")
            sites.start("a", 1, site(0, lambda _: None))
            sites.start("b", 1, site(1, lambda _: None))
            sites.start("c", 1, site(2, die))
            printed = [sites.results(name)[0] for name in "ab"]
        self.assertRegex(printed[0], r"(?s)step 16: .*sites \[0, 1, 2\].*step 64: .*sites \[0, 1\]")
        ends = [text[text.index("validation loss") :] for text in printed]
        self.assertEqual(ends[0], ends[1])
        loss, history = ends[0].splitlines()
        self.assertLess(numbers(loss)[0], 5)
        changes = json.loads(history.removeprefix("history "))["change"]
        self.assertEqual([change["worker"] for change in changes], [[0, 1, 2], [0, 1]])


if __name__ == "__main__":
    unittest.main()
