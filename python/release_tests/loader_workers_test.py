"""A signal to all processes of a job, a DataLoader's workers included."""

import itertools
import multiprocessing
import os
import signal
import unittest

import apis
import site_jobs
import torch
from torch.utils.data import DataLoader


def in_a_process(function):
    with site_jobs.sites(2) as run:
        run.start("a", 1, function)
        run.results("a")


def signal_from_outside(pid, number):
    os.system(f"kill -{int(number)} {pid}")


class LoaderWorkersTest(unittest.TestCase):
    def test_a_worker_survives_signals_from_others_but_not_its_parents(self):
        def script():
            apis.started("DataParallel", "diloco")
            loader = DataLoader(range(50), num_workers=1, worker_init_fn=site_jobs.say)
            batches = iter(loader)
            (worker,) = multiprocessing.active_children()
            for number in signal.SIGTERM, signal.SIGUSR1:
                signal_from_outside(worker.pid, number)
            self.assertEqual(torch.cat([*itertools.islice(batches, 20)]).tolist(), [*range(20)])
            self.assertTrue(site_jobs.is_said("0"))
            self.assertIs(loader.worker_init_fn, site_jobs.say)
            worker.terminate()  # as at the script's exit
            worker.join(60)
            self.assertEqual(worker.exitcode, 0)

        in_a_process(script)

    def test_a_worker_that_began_earlier_is_named_if_the_script_handles_sigterm(self):
        def script():
            batches = iter(DataLoader(range(50), num_workers=1))
            next(batches)
            api = apis.started("Optimizer", "diloco").api
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            with apis.told(None):
                api.should_stop()
            signal.signal(signal.SIGTERM, lambda *_: None)
            with apis.told("A SIGTERM to the whole process group"):
                api.should_stop()

        in_a_process(script)


if __name__ == "__main__":
    unittest.main()
