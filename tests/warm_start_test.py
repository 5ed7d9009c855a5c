"""A warm start (tools/warm_start) behaves as the program does, but imports torch only once."""

import json
import os
import re
import signal
import unittest
from unittest import mock

from tests import starling
from tools.packages import needs
from tools.warm_start import warm_start

FILE = """
import json, os, torch

parent = open(f"/proc/{os.getppid()}/maps").read()
facts = [os.environ["WORD"], os.getcwd(), "libtorch_python" in parent, id(torch)]
print("facts" + json.dumps(facts))
data = torch.utils.data.TensorDataset(torch.randn(8, 2), torch.arange(8) % 2)
"""
CONFIG = """
workers: 2
algorithm { name: "allreduce" }
optimizer { name: "sgd" }
model { name: "python" config { file: "FILE" net: "torch.nn.Linear(2, 2)" } }
dataset { name: "python" config { file: "FILE" train: "data" test: "data" validation: "data" } }
train { local_batch_size: 2 max_steps: 2 }
""".replace("FILE", starling.write(FILE, "mine.py"))


class WarmStartTest(unittest.TestCase):
    def start(self):
        """Returns a client whose copy trains without end, once it has begun."""
        config = starling.write(starling.QUADRATIC.replace("max_steps: 20", "max_steps: 100000000"))
        self.directory = os.path.join(starling.scratch(), "run")
        self.enterContext(mock.patch.dict(os.environ, warm_start.variables(starling.LIGHT_BINARY)))
        client = starling.start(config, self.directory, binary=warm_start.CLIENT)
        self.addCleanup(client.kill)
        return client

    def test_signals_reach_the_copy_and_its_code_comes_back(self):
        client = self.start()
        client.terminate()
        client.communicate(timeout=60)
        self.assertEqual(client.returncode, 75)
        self.assertEqual(starling.summary(self.directory)["status"], "interrupted")

    def test_a_signal_that_ends_the_copy_ends_the_client(self):
        client = self.start()
        client.send_signal(signal.SIGALRM)
        client.communicate(timeout=60)
        self.assertEqual(client.returncode, -signal.SIGALRM)

    def test_the_copy_is_killed_with_its_client(self):
        client = self.start()
        client.kill()
        client.communicate(timeout=60)  # The copy has the same pipes.

    @needs.packages("python3-torch")
    def test_runs_and_workers_share_one_import_of_torch_but_not_their_surroundings(self):
        addresses = set()
        for word, flags, processes in ("a", [], 1), ("b", ["--np=2", "--set=backend.name=tcp"], 2):
            os.chdir(starling.scratch())
            result, _ = starling.train(CONFIG, *flags, env={"WORD": word})
            self.assertEqual(result.code, 0, result.err)
            said = [json.loads(line) for line in re.findall(r"facts(\[.*?\])", result.out)]
            self.assertGreaterEqual(len(said), processes)
            for *facts, address in said:
                self.assertEqual(facts, [word, os.getcwd(), True])
                addresses.add(address)
        self.assertEqual(len(addresses), 1)


if __name__ == "__main__":
    unittest.main(verbosity=2)
