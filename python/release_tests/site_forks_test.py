"""A fork of a site's process, such as a DataLoader's worker, lacks the engine's threads."""

import functools
import gc
import unittest

import starling
import torch
from site_jobs import sites


def read_in_a_worker() -> list[int]:
    loader = torch.utils.data.DataLoader(
        [1, 2], None, num_workers=1, timeout=30, worker_init_fn=lambda _: gc.collect()
    )
    return list(loader)


def train(folder: str) -> list[int]:
    gc.disable()  # What a change of lanes replaces then stays as garbage.
    model = starling.DataParallel(torch.nn.Linear(64, 64), method="auto", site=folder)
    optimizer = torch.optim.SGD(model.parameters(), 0.01)
    read = []
    for _ in model.steps(1):
        read += read_in_a_worker()
        model(torch.ones(64)).sum().backward()
        optimizer.step()
    model.average()
    model.close()
    return read + read_in_a_worker()


class SiteForksTest(unittest.TestCase):
    def test_a_loader_works_after_a_change_of_lanes_and_after_the_run(self) -> None:
        with sites(2) as run:
            run.start("small", 1, functools.partial(train, run.folder(0)))
            run.start("large", 2, functools.partial(train, run.folder(1)))
            self.assertEqual(run.results("small") + run.results("large"), [[1, 2, 1, 2]] * 3)


if __name__ == "__main__":
    unittest.main()
