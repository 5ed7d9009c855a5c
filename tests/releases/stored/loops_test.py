"""States that starling.Optimizer of a release saved load, and lead to that release's weights."""

import functools
import runpy
import shutil
import tempfile
import types
import unittest
from pathlib import Path
from unittest import mock

import starling
import torch
import torch.distributed as dist
import without_fsdp2
import workers

HERE = Path(__file__).absolute().parent
# With the arguments of starling.Optimizer that CHANGELOG.md tells their scripts to add.
RELEASES = {"0f58983e": {"broadcast_buffers": False}, "36e5f7e9": {}}
SGD_OF_DILOCO = {"optimizer.name": "sgd", "optimizer.config.lr": 0.09}
HAS_FSDP2 = torch.__version__ >= "2.6"  # It compares as a version.


def resume(loop, folder, name):
    path = f"{folder}/{name}.{dist.get_rank()}"
    if loop.CASES[name][-1] != "fsdp2":
        model, optimizer = loop.make(name, seed=2)
        state = torch.load(f"{path}.state.pt", weights_only=HAS_FSDP2)
    elif HAS_FSDP2:
        model, optimizer = loop.make(name, seed=2)
        state = torch.load(f"{path}.state.pt", weights_only=False)
    else:
        model, optimizer = loop.make(name, 2, lambda net: without_fsdp2.shard(net, loop.pair()))
        state = without_fsdp2.load(f"{path}.state.pt")
    optimizer.load_state_dict(state)
    # The tolerance is for other versions of torch, and other processors.
    torch.testing.assert_close(
        loop.train(model, optimizer, loop.AFTER),
        torch.load(f"{path}.end.pt"),
        rtol=0,
        atol=2e-6,
        msg=lambda text: f"{name}: {text}",
    )
    optimizer.close()


class LoopsTest(unittest.TestCase):
    def check(self, release):
        with tempfile.TemporaryDirectory() as scratch:
            shutil.unpack_archive(HERE / f"{release}.loops.tar.xz", scratch)
            folder = f"{scratch}/{release}.loops"
            loop = types.SimpleNamespace(**runpy.run_path(f"{folder}/loop.py"))
            self.assertLessEqual({"diloco", "sparseloco", "gossip", "fsdp2_diloco"}, {*loop.CASES})
            for name in "diloco_sgd", "fsdp2_diloco_sgd":
                recipe, overrides, *rest = loop.CASES[name]
                loop.CASES[name] = (recipe, {**overrides, **SGD_OF_DILOCO}, *rest)
            as_released = functools.partial(starling.Optimizer, **RELEASES[release])
            with mock.patch.object(starling, "Optimizer", as_released):
                workers.run(4, lambda: [resume(loop, folder, name) for name in loop.CASES])

    def test_states_continue_as_their_release_did(self):
        for release in RELEASES:
            with self.subTest(release=release):
                self.check(release)


if __name__ == "__main__":
    unittest.main(verbosity=2)
