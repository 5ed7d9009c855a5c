"""A PyTorch loop at sites that have only an outgoing SSH connection."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from tests.netcluster import lab, sites

SCRIPT = str(Path(__file__).absolute().with_name("relay_loop.py"))
PROCESSES = 2, 1, 3, 2  # by node
MODEL_BYTES = 4 * 513 * 256


class RelayLoopTest(unittest.TestCase):
    def setUp(self):
        self.net = self.enterContext(lab.Lab(4))
        self.folders = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.jobs = {}

    def write_folders(self, *words):
        command = [sys.executable, "-m", "starling", "sites", f"--out={self.folders}", *words]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def start(self, node, name):
        shutil.copytree(self.folders / name, Path(self.net.disk(node), "site"))
        self.jobs[node] = self.net.start(node, [sys.executable, SCRIPT, str(PROCESSES[node])])

    def logs(self):
        return "".join(f"\n--- node {node}\n{self.net.log(node)[-2500:]}" for node in range(4))

    def await_one_model(self):
        """Waits for two more outer steps after which all jobs are members with the same weights."""
        seen = {node: len(self.net.log(node)) for node in self.jobs}
        line = re.compile(rf"step \d+ {re.escape(str(list(range(len(seen)))))} .*\n")

        def agree():
            self.assertEqual({job.poll() for job in self.jobs.values()}, {None}, self.logs())
            news = [set(line.findall(self.net.log(node), seen[node])) for node in seen]
            return len(set.intersection(*news)) >= 2

        self.assertTrue(sites.wait_until(agree, 200), self.logs())

    def progress(self, least):
        """Returns the outer steps so far, and the bytes that have left the first two nodes."""

        def outer_steps():
            return self.net.log(0).count("\nstep ")

        self.assertTrue(sites.wait_until(lambda: outer_steps() >= least, 200), self.logs())
        return outer_steps(), [self.net.sent(node) for node in range(2)]

    def test_sites_outlive_sshd_join_and_return_from_another_node(self):
        net = self.net
        self.write_folders("--relay=" + lab.RELAY, "a", "b")
        self.start(0, "a")
        self.start(1, "b")
        self.await_one_model()

        steps, sent = self.progress(0)
        later, in_all = self.progress(steps + 10)
        for before, after in zip(sent, in_all, strict=True):
            self.assertAlmostEqual((after - before) / (later - steps) / MODEL_BYTES, 1, delta=0.25)

        net.restart_sshd()
        self.await_one_model()
        self.assertNotIn("lost", net.log(0) + net.log(1))

        self.write_folders("--add", "c")
        self.start(2, "c")
        self.await_one_model()

        # The relay hears nothing of this end.
        net.unplug(0)
        net.kill(0)
        del self.jobs[0]
        self.start(3, "a")
        self.await_one_model()

        self.assertIn("ssh", net.processes(1).values())
        os.killpg(self.jobs[1].pid, signal.SIGKILL)  # ssh has another group.
        self.assertTrue(sites.wait_until(lambda: not net.processes(1), 60), net.processes(1))


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
