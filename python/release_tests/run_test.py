"""`starling run`, which gives the hook to the models of an unedited program."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import hsdp_test
import starling
import torch
import torch.distributed as dist
from fake_times import pretend_waits
from staged_jobs import count_models, on_nodes_of, printed, wide_net
from starling._cli import _run
from torch.distributed.algorithms.ddp_comm_hooks import default_hooks
from torch.nn.parallel import DistributedDataParallel
from workers import assert_same, loss, on, train

PROGRAM = """
import signal, sys, helper
print(__name__, sys.argv[1:], signal.getsignal(signal.SIGPIPE) is signal.SIG_IGN)
sys.exit(int(sys.argv[-1]))
"""


def starling_run(folder, *arguments):
    command = [sys.executable, "-m", "starling", "run", *arguments]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


class CommandTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        (self.folder / "code").mkdir()
        (self.folder / "code/helper.py").touch()
        (self.folder / "code/program.py").write_text(PROGRAM)

    def test_a_script_runs_as_under_python_and_hears_that_it_has_no_model(self):
        result = starling_run(self.folder, "code/program.py", "--bits", "-m", "--help", "0")
        self.assertEqual(result.stdout, "__main__ ['--bits', '-m', '--help', '0'] True\n")
        self.assertEqual(result.returncode, 0)
        self.assertEqual(result.stderr.count("has trained no model"), 1)

    def test_a_module_keeps_its_exit_status(self):
        result = starling_run(self.folder / "code", "--bits=4", "-m", "program", "3")
        self.assertEqual((result.returncode, result.stdout), (3, "__main__ ['3'] True\n"))

    def test_mistakes_are_named(self):
        mistakes = {
            "name a script": [],
            "no file train.py": ["train.py"],
            "bits must be": ["--bits=5", "code/program.py"],
        }
        for text, arguments in mistakes.items():
            result = starling_run(self.folder, *arguments)
            self.assertEqual(result.returncode, 2)
            self.assertIn(text, result.stderr)


def under_run(program, *flags):
    """Returns the result of `program`, and what the first process has printed."""
    results = []
    sys.run_test_program = lambda: results.append(program())
    script = Path(f"program{dist.get_rank()}.py")
    script.write_text("import sys; sys.run_test_program()")
    with printed() as text:
        try:
            _run.main([*flags, os.fspath(script)])
        except SystemExit as ended:
            assert ended.code == 0
    return results[0], text.getvalue()


def ddp_program(prepare=lambda model: None, steps=range(10)):
    model = DistributedDataParallel(wide_net(width=128))
    prepare(model)
    return train(model, torch.optim.AdamW(model.parameters()), steps)


class ModelTest(unittest.TestCase):
    @on(3)
    def test_on_one_machine_ddp_has_its_own_result(self):
        expected = ddp_program()
        found, text = under_run(ddp_program)
        assert_same(found, expected, 0)
        self.assertEqual(text.count("starling:"), 1)
        self.assertIn("On one machine auto stays exact", text)

    @on(4)
    def test_on_a_slow_link_ddp_is_quantized_and_the_saving_is_told(self):
        on_nodes_of(2)
        pretend_waits(hsdp_test.SLOW)
        found, text = under_run(ddp_program)
        self.assertEqual(count_models(found), 1)
        self.assertRegex(text, r"(?s)travel in \d bits.*exact all-reduce would have sent")

    @on(2)
    def test_processes_with_unequal_batches_change_their_bits_together(self):
        def program():
            model = DistributedDataParallel(wide_net(width=128))
            with model.join():
                return train(model, torch.optim.AdamW(model.parameters()), range(2 + 8 * rank))

        rank = dist.get_rank()
        on_nodes_of(1)
        pretend_waits(hsdp_test.SLOW)
        found, text = under_run(program)
        self.assertEqual(count_models(found), 1)
        self.assertIn("From step 3 on", text)

    @on(3)
    def test_join_divides_as_without_a_hook(self):
        def program():
            models = []
            for by_all in True, False:
                model = DistributedDataParallel(wide_net(torch.float64))
                with model.join(divide_by_initial_world_size=by_all):
                    optimizer = torch.optim.SGD(model.parameters(), 0.1)
                    models.append(train(model, optimizer, range(2 + dist.get_rank())))
            return models

        expected = program()
        for found, of_ddp in zip(under_run(program)[0], expected, strict=True):
            assert_same(found, of_ddp)

    @on(2)
    def test_a_process_that_has_started_its_peers_itself_runs_unchanged(self):
        del os.environ["LOCAL_RANK"]
        expected = ddp_program()
        if dist.get_rank() == 0:
            found, text = under_run(ddp_program, "--bits=2")
            self.assertIn("not started by torchrun", text)
        else:
            with printed():
                found = ddp_program()
        assert_same(found, expected, 0)

    @on(4)
    def test_hsdp_gets_the_hook(self):
        expected = hsdp_test.train(hsdp_test.hooked(hsdp_test.sharded(), 3), range(3))
        found, _ = under_run(lambda: hsdp_test.train(hsdp_test.sharded(), range(3)), "--bits=3")
        assert_same(found, expected, 0)

    @on(2)
    def test_models_with_hooks_of_their_own_run_unchanged_with_one_message(self):
        def program():
            ours = starling.DataParallel(wide_net(), method="auto", closing_report=False)
            loss(ours, 0).backward()
            ddp_program(lambda model: starling.register_quantized_hook(model, 8))
            return ddp_program(
                lambda m: m.register_comm_hook(None, default_hooks.fp16_compress_hook)
            )

        expected = program()
        found, text = under_run(program, "--bits=2")
        assert_same(found, expected, 0)
        message = "A model runs unchanged, because the model has a communication hook already."
        self.assertEqual(text, f"starling: {message}\n")


if __name__ == "__main__":
    unittest.main()
