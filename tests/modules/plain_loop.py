"""Trains what habits.py has with Starling and with a plain PyTorch loop, and compares the two.

Every batch is the whole training set, so that the order of the examples does not matter.
"""

import dataclasses
import json
import os
import runpy
import struct
import unittest
from typing import Any

import torch

from tests import starling

FILE = os.path.join(os.path.dirname(os.path.realpath(__file__)), "habits.py")
EXAMPLES, STEPS, LR, SEED = 16, 5, 0.1, 3
TYPES = {
    "F32": torch.float32,
    "F64": torch.float64,
    "BF16": torch.bfloat16,
    "I64": torch.int64,
    "I32": torch.int32,
    "I8": torch.int8,
    "U8": torch.uint8,
    "BOOL": torch.bool,
    "C64": torch.complex64,
}

torch.set_num_threads(1)


@dataclasses.dataclass
class Habit:
    net: str = "mlp()"
    data: str = "points(%d, %d)"  # of the number of examples and a seed
    loss: str = ""
    collate: str = ""
    plain: str = ""  # the loss of `net` and `batch` in the loop, if it is not loss(net, *batch)

    def settings(self) -> list[str]:
        return [
            f"model.config.net={self.net}",
            f"model.config.loss={self.loss}",
            f"dataset.config.train={self.data % (EXAMPLES, 1)}",
            f"dataset.config.test={self.data % (EXAMPLES - 3, 2)}",
            f"dataset.config.collate_fn={self.collate}",
        ]

    def trained(self) -> tuple[dict[str, Any], float]:
        """Returns the state_dict() and the test loss that PyTorch gives."""
        names = runpy.run_path(FILE)
        collate = eval(self.collate, names) if self.collate else None

        def loss(net: Any, count: int, seed: int) -> Any:
            data = eval(self.data % (count, seed), names)
            loader = torch.utils.data.DataLoader(
                getattr(data, "dataset", data),
                count,
                generator=torch.Generator(),
                collate_fn=getattr(data, "collate_fn", collate),
            )
            code = self.plain or f"({self.loss or 'cross_entropy'})(net, *batch)"
            return eval(code, {**names, "net": net, "batch": next(iter(loader))})

        torch.manual_seed(SEED)
        net = eval(self.net, names).train()
        optimizer = torch.optim.SGD([p for p in net.parameters() if p.requires_grad], lr=LR)
        for _ in range(STEPS):
            optimizer.zero_grad()
            loss(net, EXAMPLES, 1).backward()
            optimizer.step()
        state = {name: value.clone() for name, value in net.state_dict().items()}
        with torch.no_grad():
            return state, float(loss(net.eval(), EXAMPLES - 3, 2))


def config(habits: dict[str, Habit] | None = None) -> str:
    file = json.dumps(FILE)
    lines = [
        f'workers: 1 seed: {SEED} algorithm {{ name: "allreduce" }}',
        f'optimizer {{ name: "sgd" config {{ lr: {LR} }} }}',
        f'model {{ name: "python" config {{ file: {file} net: "mlp()" }} }}',
        f'dataset {{ name: "python" config {{ file: {file} validation_share: 0',
        '  train: "points(16, 1)" test: "points(13, 2)" } }',
        f"train {{ global_batch_size: {EXAMPLES} max_steps: {STEPS} }}",
    ]
    for name, habit in (habits or {}).items():
        lines.append(f'arm {{ name: "{name}" set: {json.dumps(habit.settings())} }}')
    return "\n".join(lines)


def flags(settings: tuple[str, ...]) -> list[str]:
    return [s if s.startswith("--") else "--set=" + s for s in settings]


def exported(run: str, *more: str) -> dict[str, Any]:
    path = os.path.join(run, "exported.safetensors")
    result = starling.run(
        "export", "--run_dir=" + run, "--out=" + path, *more, binary=starling.LIGHT_BINARY
    )
    assert result.code == 0, result.err
    with open(path, "rb") as file:
        header = json.loads(file.read(struct.unpack("<Q", file.read(8))[0]))
        data = file.read()
    header.pop("__metadata__")
    return {
        name: torch.frombuffer(
            bytearray(data[slice(*entry["data_offsets"])]), dtype=TYPES[entry["dtype"]]
        ).reshape(entry["shape"])
        for name, entry in header.items()
    }


class Case(unittest.TestCase):
    def train(self, habits: dict[str, Habit] | None, *settings: str) -> tuple[Any, str]:
        result, directory = starling.train(config(habits), *flags(settings))
        self.assertEqual(result.code, 0, result.err)
        return result, directory

    def assert_as_in_pytorch(self, habits: dict[str, Habit], *variants: tuple[str, ...]) -> None:
        """Each variant is a tuple of settings."""
        runs = [self.train(habits, *settings)[1] for settings in variants]
        for name, habit in habits.items():
            state, loss = habit.trained()
            for settings, directory in zip(variants, runs, strict=True):
                with self.subTest(habit=name, settings=settings):
                    run = os.path.join(directory, name)
                    torch.testing.assert_close(exported(run), state, rtol=1e-4, atol=1e-5)
                    self.assertAlmostEqual(starling.summary(run)["eval_loss"] / loss, 1, delta=1e-4)

    def assert_resumes(self, habits: dict[str, Habit], *settings: str) -> None:
        whole = self.train(habits, *settings)[1]
        parts = self.train(habits, *settings, "train.max_steps=2")[1]
        result = starling.run(
            "train",
            "--config=" + starling.write(config(habits)),
            *flags(settings),
            "--run_dir=" + parts,
            "--resume",
        )
        self.assertEqual(result.code, 0, result.err)
        self.assertEqual(digests(parts, habits), digests(whole, habits))


def digests(directory: str, habits: dict[str, Habit]) -> dict[str, str]:
    return {
        name: starling.summary(os.path.join(directory, name))["state_digest"] for name in habits
    }
