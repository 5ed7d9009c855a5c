"""The GPT of docs/own_loop learns with the manual's lines for starling.Optimizer, and equals DDP.

The script itself uses starling.DataParallel, which needs a newer torch than Debian's.
python/release_tests run it unchanged.
"""

import os
import pathlib
import re
import socket
import subprocess
import sys
import unittest

DOCS = pathlib.Path(__file__).parents[2] / "docs"
SCRIPT = DOCS / "own_loop/gpt.py"


def script_with(side):
    """Returns the script with one side of the manual's diff: "-" is DDP, and "+" the Optimizer."""
    diffs = re.findall(r"```diff\n(.*?)```", (DOCS / "data_parallel.md").read_text(), re.DOTALL)
    (diff,) = (diff for diff in diffs if "starling.Optimizer" in diff)
    lines = "".join(re.findall(rf"^[ {side}](    .*\n)", diff, re.MULTILINE))
    wrapping = r"    model = starling.DataParallel.*\n    optimizer = .*\n"
    before, after = re.split(wrapping, SCRIPT.read_text())
    after = re.sub(r"model\.(averaged|bytes_sent|close)", r"optimizer.\1", after)
    ddp = "from torch.nn.parallel import DistributedDataParallel\n"
    return ddp + before + "    model = net\n" + lines + after


def losses(script, *arguments):
    """Starts two processes as torchrun does, which is broken in Debian's torch."""
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = str(free.getsockname()[1])
    shared = {"MASTER_ADDR": "127.0.0.1", "MASTER_PORT": port, "GLOO_SOCKET_IFNAME": "lo"}
    processes = [
        subprocess.Popen(
            [sys.executable, "-c", script, *arguments],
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
        first, _, validation = losses(script_with("+"), "--steps=32")
        self.assertLess(max(first, validation), 4.5)  # Guessing has ln 256 = 5.5.

    def test_the_diff_leads_back_to_ddp(self):
        ddp, _ = script_with("-").split("    # The workers' models differ")
        (wanted,) = losses(ddp + "    dist.barrier()\nmain()\n", "--steps=16")
        loss, _ = losses(script_with("+"), "--steps=16", "--method=methods/allreduce")
        self.assertEqual(loss, wanted)


if __name__ == "__main__":
    unittest.main()
