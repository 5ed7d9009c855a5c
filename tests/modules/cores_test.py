"""How workers and runs share the cores changes no bit and no simulated time."""

import csv
import os
import unittest

from tests import starling
from tests.modules.plain_loop import Case, Habit, config

# Notes the process, the address of the module torch and the threads of each training pass.
NET = """
import os, torch

class Net(torch.nn.Sequential):
    def __init__(self):
        super().__init__(torch.nn.Linear(5, 600), torch.nn.Dropout(), torch.nn.Linear(600, 3))

    def forward(self, x):
        if self.training and len(x) > 2:
            with open(os.path.join(os.path.dirname(__file__), "passes"), "a") as file:
                print(os.getpid(), id(torch), torch.get_num_threads(), file=file)
        return super().forward(x)
"""


def passes_beside(file):
    with open(os.path.join(os.path.dirname(file), "passes"), encoding="utf-8") as lines:
        return {tuple(line.split()) for line in lines}


class CoresTest(Case):
    def test_sim_has_the_same_times_and_bits_on_any_number_of_cores(self):
        wide = "nn.Sequential(nn.Linear(5, 300), nn.Dropout(), nn.Linear(300, 3))"
        arms = config({"whole": Habit(wide)}) + (
            f'arm {{ name: "stages" set: ["model.config.net={wide}", "pipeline.stages=2"] }}'
        )
        flags = ["--set=workers=4", "--set=train.bucket_mb=0.001", "--set=train.micro_batches=2"]
        simulated = '--set=backend={name: "sim" config {cluster: "t4_infiniband"}}'
        runs = []
        for more in ([simulated, "--cores=1"], [simulated, "--cores=3"], []):
            result, run = starling.train(arms, *flags, *more)
            self.assertEqual(result.code, 0, result.err)
            runs.append(run)
        for arm in ("whole", "stages"):
            one, three, real = (starling.summary(os.path.join(run, arm)) for run in runs)
            self.assertEqual(one["sim_seconds"], three["sim_seconds"])
            self.assertEqual({one["state_digest"], three["state_digest"]}, {real["state_digest"]})

    def test_a_worker_computes_on_as_many_threads_as_it_is_given(self):
        file = starling.write(NET, "threaded.py")
        settings = ("workers=2", f"model.config.file={file}", "model.config.net=Net()")
        digests = set()
        for more in (("--cores=1",), ("--cores=4", "backend.name=sim")):
            run = self.train(None, *settings, "train.threads_per_worker=2", *more)[1]
            digests.add(starling.summary(run)["state_digest"])
        self.assertEqual(len(digests), 1)
        self.assertEqual({threads for _, _, threads in passes_beside(file)}, {"2"})

    def test_the_runs_of_a_sweep_are_forked_from_one_import_of_torch(self):
        file = starling.write(NET, "forked.py")
        settings = (f"base.model.config.file={file}", "base.model.config.net=Net()")
        definition = starling.write(f'name: "forks" seeds: 2 base {{ {config()} }}')
        digests = []
        for more in ((), ('launcher={name: "local" config {fresh_processes: true}}',)):
            folder = starling.scratch()
            sets = ["--set=" + setting for setting in (*settings, *more)]
            result = starling.run("sweep", "--config=" + definition, "--sweep_dir=" + folder, *sets)
            self.assertEqual(result.code, 0, result.err)
            with open(os.path.join(folder, "runs.csv"), encoding="utf-8") as table:
                digests.append([row["state_digest"] for row in csv.DictReader(table)])
            if not more:
                processes, modules, _ = map(set, zip(*passes_beside(file), strict=True))
                self.assertEqual((len(processes), len(modules)), (2, 1))
        self.assertEqual(digests[0], digests[1])
        self.assertEqual(len(set(digests[0])), 2)


if __name__ == "__main__":
    unittest.main()
