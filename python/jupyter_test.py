"""Runs in a real Jupyter kernel: progress, display and the stop button."""

import base64
import os
import re
import tempfile
import unittest
import xml.etree.ElementTree

try:
    from jupyter_client.manager import start_new_kernel
except ImportError:
    start_new_kernel = None

SETUP = """
import starling
bowl = {"workers": 2, "topology": "ring", "model": "quadratic", "dataset": "no_data",
        "train": {"local_batch_size": 1, "max_steps": 20, "log_every_steps": 5}}
"""


@unittest.skipUnless(start_new_kernel, "python3-ipykernel is not installed")
class JupyterTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.mkdtemp(dir=os.environ["TEST_TMPDIR"])
        os.environ["HOME"] = folder
        cls.kernel, cls.client = start_new_kernel(cwd=folder)
        cls.addClassCleanup(cls.kernel.shutdown_kernel, now=True)
        cls.addClassCleanup(cls.client.stop_channels)
        cls.client.execute_interactive(SETUP, timeout=60)

    def execute(self, code, interrupt_at=None):
        """Returns the reply, what the cell has printed, and what it displays by MIME type."""
        printed, shown = [], {}

        def receive(message):
            nonlocal interrupt_at
            printed.append(message["content"].get("text", ""))
            shown.update(message["content"].get("data", {}))
            if interrupt_at and interrupt_at in "".join(printed):
                interrupt_at = None
                self.kernel.interrupt_kernel()

        reply = self.client.execute_interactive(
            code, output_hook=receive, stop_on_error=False, timeout=120
        )
        return reply["content"], "".join(printed), shown

    def test_a_run_shows_progress_and_curves(self):
        reply, printed, shown = self.execute("run = starling.train(bowl); run")
        self.assertEqual(reply["status"], "ok", reply)
        self.assertIn("\r[##########] 20/20 loss", printed)
        self.assertIn("<td>done</td>", shown["text/html"])
        curve = re.search('alt="train/loss"[^>]*base64,([^"]*)', shown["text/html"])[1]
        figure = self.execute("run.plot()")[2]["image/svg+xml"]
        self.assertEqual(base64.b64decode(curve).decode(), figure)
        self.assertIn("steps", list(xml.etree.ElementTree.fromstring(figure).itertext()))

    def test_the_stop_button_leaves_a_checkpoint(self):
        endless = 'starling.train(bowl, set={"train.max_steps": 10**8}, run_dir="long")'
        reply, printed, _ = self.execute(endless, interrupt_at="ms/step")
        self.assertEqual(reply["ename"], "KeyboardInterrupt")
        self.assertIn("stopping after this step", printed)
        shown = self.execute('run = starling.load("long"); run.status, len(run.state_dict())')[2]
        self.assertEqual(shown["text/plain"], "('interrupted', 1)")


if __name__ == "__main__":
    unittest.main(verbosity=2)
