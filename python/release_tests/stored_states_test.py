"""The optimizer states of earlier releases, with real FSDP2 where CI has only a stand-in."""

import pathlib
import sys
import unittest

import torch._dynamo  # noqa: F401 (once, and not in each forked process)

ROOT = pathlib.Path(__file__).absolute().parents[2]
sys.path[:0] = [str(ROOT / "python/loop"), str(ROOT / "tests/releases/stored")]

from loops_test import HAS_FSDP2, LoopsTest  # noqa: E402, F401

if __name__ == "__main__":
    assert HAS_FSDP2
    unittest.main()
