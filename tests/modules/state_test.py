"""What a user's module keeps is resumed, exported and shared as state_dict() says."""

import importlib
import os
import subprocess
import sys
import unittest

import torch

from tests import starling
from tests.modules.plain_loop import FILE, Case, Habit, config, digests, exported, flags


class StateTest(Case):
    def test_resumes_to_the_same_bits(self):
        nets = {
            "quantized": "quantized()",
            "centering": "Centering()",
            "extra": "Scheduled()",
            "counter": "nn.Sequential(WarmingUp())",
            "teacher": "Teacher()",
            "complex": "Fourier()",
            "adapted": "Adapted()",
            "narrow": "nn.Sequential(*mlp(), nn.BatchNorm1d(3)).bfloat16()",
            "late_dropout": "Growing(F.dropout)",
        }
        self.assert_resumes({name: Habit(net) for name, net in nets.items()}, "workers=2")

    def test_periodic_checkpoints_average_workers_whose_counters_differ(self):
        self.assert_resumes(
            {"a": Habit("WarmingUp()")},
            "workers=4",
            "algorithm.name=gossip",
            "topology.name=ring",
            "checkpoint.every_steps=1",
        )

    def test_a_peers_extra_state_makes_only_plain_values_and_the_models_classes(self):
        def outcome(has_foreign_class, **variables):
            net = f"model.config.net=Returning('{starling.scratch()}', {has_foreign_class})"
            settings = (
                net,
                "--np=2",
                "workers=2",
                "min_workers=1",
                "backend.name=tcp",
                "train.max_steps=100000",
                f"--run_dir={starling.scratch()}/run",
            )
            command = [
                starling.BINARY,
                "train",
                "--config=" + starling.write(config()),
                *flags(settings),
            ]
            with subprocess.Popen(
                command,
                env=os.environ | variables,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                text=True,
            ) as run:
                told = ""
                for line in run.stderr:
                    told += line
                    if "has taken" in line or "STARLING_TRUST_PEERS" in line:
                        run.terminate()
                return told

        self.assertIn("has taken tensor([1., 1.]) [0. 1.]", outcome(False))
        self.assertIn("a peer's _extra_state holds argparse.Namespace", outcome(True))
        self.assertIn("has taken", outcome(True, STARLING_TRUST_PEERS="1"))

    def test_ordinary_extra_state_is_resumed_without_trust(self):
        self.assert_resumes({"a": Habit(f"Returning('{starling.scratch()}', False)")})

    def test_a_checkpoints_extra_state_is_trusted_as_far_as_the_user_says(self):
        for other, trust, loads, words in [
            ("[Count(), torch.ones(2), numpy.ones(2)]", "", True, None),
            ("argparse.Namespace()", "", False, "holds argparse.Namespace, which is no"),
            ("argparse.Namespace()", "yes", False, "set STARLING_TRUST_CHECKPOINTS=1"),
            ("argparse.Namespace()", "1", True, None),
            ("os.getcwd", "", False, "holds posix.getcwd, which is no"),
            ("os.getcwd", "1", True, None),
        ]:
            with self.subTest(other=other, trust=trust):
                net = f"model.config.net=Holding({other})"
                run = self.train(None, net, "train.max_steps=2")[1]
                result = starling.run(
                    "train",
                    "--config=" + starling.write(config()),
                    *flags([net]),
                    "--run_dir=" + run,
                    "--resume",
                    env={"STARLING_TRUST_CHECKPOINTS": trust},
                )
                self.assertEqual(result.code == 0, loads, result.err)
                self.assertEqual("TRUST_CHECKPOINTS" in result.err, bool(words), result.err)
                self.assertIn(words or "", result.err)

    def test_a_worker_that_returns_to_a_fixed_group_reads_a_peers_state_as_data(self):
        result, _ = starling.train(
            config(),
            *flags(
                [
                    "model.config.net=Holding(argparse.Namespace())",
                    "--np=2",
                    "workers=2",
                    "backend.name=tcp",
                    "faults={leave {worker: 1 at_step: 1 return_at_step: 3}}",
                ]
            ),
        )
        self.assertNotEqual(result.code, 0)
        self.assertIn("a peer's _extra_state holds argparse.Namespace", result.err)

    def test_late_random_numbers_do_not_depend_on_the_threads(self):
        habits = {"dropout": Habit("Growing(F.dropout)"), "python": Habit("Growing(noisy)")}
        first, second = (
            self.train(habits, "workers=4", "train.max_steps=70", cores)[1]
            for cores in ("--cores=1", "--cores=4")
        )
        self.assertEqual(digests(first, habits), digests(second, habits))

    def test_16_bit_weights_keep_their_type_and_have_float32_masters(self):
        habit = Habit(
            "mlp().bfloat16()", plain="cross_entropy(lambda x: net(x.bfloat16()), *batch)"
        )
        run = self.train({"a": habit})[1] + "/a"
        torch.testing.assert_close(exported(run), habit.trained()[0], rtol=0.02, atol=0.01)

    def test_an_export_of_any_types_starts_another_run(self):
        for net in ("Fourier()", "Adapted()"):
            first = self.train(None, "model.config.net=" + net)[1]
            weights = exported(first)
            second = self.train(
                None,
                "model.config.net=" + net,
                "seed=9",
                "optimizer.config.lr=0",
                f"train.init_from={first}/exported.safetensors",
                "workers=2",
            )[1]
            torch.testing.assert_close(exported(second), weights, rtol=0, atol=0)

    def test_frozen_weights_lie_in_memory_and_on_disk_once(self):
        def peak_bytes(width):
            directory = starling.scratch() + "/run"
            settings = (
                f"model.config.net=Adapted({width})",
                "workers=8",
                "checkpoint.every_steps=2",
            )
            process = os.spawnv(
                os.P_NOWAIT,
                starling.BINARY,
                [
                    starling.BINARY,
                    "train",
                    "--config=" + starling.write(config()),
                    "--run_dir=" + directory,
                    *flags(settings),
                ],
            )
            _, status, usage = os.wait4(process, 0)
            self.assertEqual(status, 0)
            return usage.ru_maxrss * 1024, directory

        base = 5_000_000 * 6 * 2
        (small, _), (large, run) = peak_bytes(6), peak_bytes(5_000_000)
        self.assertLess(large - small, 1.5 * base)
        files = [
            os.stat(os.path.join(folder, name))
            for folder, _, names in os.walk(run)
            for name in names
        ]
        self.assertLess(sum({f.st_ino: f.st_size for f in files}.values()), 1.1 * base)

    def test_says_what_it_read_and_what_it_has_noticed(self):
        result, _ = self.train(
            {"a": Habit("Adapted()"), "b": Habit("ActNorm()")},
            "workers=2",
            "dataset.config.validation_share=0.25",
            "train.global_batch_size=4",
        )
        for text in (
            "examples: 12 training, 4 validation, 13 test; 3 classes",
            "parameters: 21 trained, 36 frozen",
            'forward itself changes the parameter "shift"',
        ):
            self.assertIn(text, result.err)

    def test_a_frozen_weight_that_changes_late_is_an_error_with_a_way_out(self):
        result, _ = starling.train(config(), "--set=model.config.net=Thawing()")
        self.assertIn('forward changes "bias", which counts as frozen', result.err)
        self.assertEqual(result.code, 2)
        self.assert_as_in_pytorch({"a": Habit("Thawing()")}, ("model.config.share_frozen=false",))

    def test_a_module_made_at_import_starts_as_the_seed_says(self):
        file = starling.write("import torch\nnet = torch.nn.Linear(5, 3)\n", "at_import.py")
        text = config().replace(FILE, file, 1).replace('net: "mlp()"', 'net: "net"')
        text += 'arm { name: "s1" set: "seed=1" } arm { name: "s2" set: "seed=2" }'
        result, directory = starling.train(text, "--set=optimizer.config.lr=0")
        self.assertEqual(result.code, 0, result.err)
        for seed in (1, 2):
            torch.manual_seed(seed)
            torch.testing.assert_close(
                exported(f"{directory}/s{seed}"), dict(torch.nn.Linear(5, 3).state_dict())
            )

    @unittest.skipUnless(hasattr(torch.jit, "script"), "needs a torch that writes TorchScript")
    def test_torchscript(self):
        source = starling.write(
            """
import torch
from torch import nn

class Net(nn.Module):
    def __init__(self):
        super().__init__()
        self.words, self.out = nn.Embedding(9, 4).requires_grad_(False), nn.Linear(4, 3)
        self.register_buffer("turns", torch.polar(torch.ones(2), torch.arange(2.0)))

    def forward(self, mask, ids, label):
        x = self.words(ids).masked_fill(~mask.unsqueeze(2), 0).sum(1)
        x = torch.view_as_real(torch.view_as_complex(x.view(-1, 2, 2)) * self.turns).flatten(1)
        logits = self.out(x) * (1.0 if self.training else 0.5)
        return nn.functional.cross_entropy(logits, label, torch.tensor([0.1, 1.0, 7.0]))
""",
            "scripted.py",
        )
        make = f"__import__('runpy').run_path({source!r})['Net']()"
        habit = Habit(
            make,
            "[{k: r[k] for k in ('ids', 'label', 'mask')} for r in rows(%d, %d)]",
            plain="net(**batch)",
        )
        torch.manual_seed(3)
        script = os.path.join(starling.scratch(), "net.pt")
        sys.path.append(os.path.dirname(source))
        torch.jit.script(importlib.import_module("scripted").Net().eval()).save(script)
        text = config().replace('model { name: "python"', 'model { name: "torchscript"')
        text = text.replace(FILE, script, 1).replace('net: "mlp()"', "")
        result, run = starling.train(text, *flags((*habit.settings()[2:], "workers=4")))
        self.assertEqual(result.code, 0, result.err)
        self.assertIn("15 trained, 36 frozen", result.err)
        state, loss = habit.trained()
        torch.testing.assert_close(exported(run), state, rtol=1e-4, atol=1e-5)
        self.assertAlmostEqual(starling.summary(run)["eval_loss"], loss, places=4)


if __name__ == "__main__":
    unittest.main()
