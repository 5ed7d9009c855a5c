"""The GPT of docs/own_loop learns, and is a DDP script but for the three lines of the manual."""

import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import unittest

DOCS = pathlib.Path(__file__).parents[2] / "docs"
SCRIPT = DOCS / "own_loop/gpt.py"


def losses(script, *arguments):
    """Starts two processes as torchrun does, which is broken in Debian's torch."""
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = str(free.getsockname()[1])
    shared = {"MASTER_ADDR": "127.0.0.1", "MASTER_PORT": port, "GLOO_SOCKET_IFNAME": "lo"}
    processes = [
        subprocess.Popen(
            [sys.executable, script, *arguments],
            env={**os.environ, **shared, "WORLD_SIZE": "2", "RANK": rank, "OMP_NUM_THREADS": "1"},
            stdout=subprocess.PIPE,
            text=True,
        )
        for rank in "01"
    ]
    try:
        printed = [process.communicate(timeout=600)[0] for process in processes]
    finally:
        for process in processes:
            process.kill()
    assert [process.returncode for process in processes] == [0, 0]
    return [float(loss) for loss in re.findall(r"loss ([\d.]+)", printed[0])]


class ExampleTest(unittest.TestCase):
    def test_diloco_learns(self):
        first, _, validation = losses(SCRIPT, "--steps=32")
        self.assertLess(max(first, validation), 4.5)  # Guessing has ln 256 = 5.5.

    def test_the_diff_leads_back_to_ddp(self):
        page = (DOCS / "data_parallel.md").read_text()
        (diff,) = re.findall(r"```diff\n(.*?)```", page, re.DOTALL)
        added, removed = (re.findall(rf"^\{sign}(.*)", diff, re.MULTILINE) for sign in "+-")
        self.assertEqual((len(added), len(removed)), (2, 1))
        text = SCRIPT.read_text()
        ddp = "from torch.nn.parallel import DistributedDataParallel"
        for line, before in zip(added, [ddp, *removed], strict=True):
            self.assertIn(line, text)
            text = text.replace(line, before)
        text = (
            text[: text.index("    # The workers' models differ")] + "    dist.barrier()\nmain()\n"
        )
        with tempfile.NamedTemporaryFile("w", suffix=".py") as file:
            file.write(text)
            file.flush()
            wanted = losses(file.name, "--steps=16")
        self.assertEqual(losses(SCRIPT, "--steps=16", "--method=methods/allreduce")[:-1], wanted)


if __name__ == "__main__":
    unittest.main()
