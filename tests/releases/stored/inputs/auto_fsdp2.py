"""method="auto" in each framework that shards, with a worker of two shards on each of two nodes."""

import functools
from pathlib import Path

import auto_frameworks

PROCESSES = auto_frameworks.PROCESSES
FRAMEWORKS = "trainer", "accelerate", "lightning"
train = functools.partial(auto_frameworks.train, is_sharded=True)


def store(folder: str) -> None:
    for framework in FRAMEWORKS:
        auto_frameworks.store_framework(framework, Path(folder), is_sharded=True)
