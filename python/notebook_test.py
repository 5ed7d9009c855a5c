"""The manual's notebook, and its page on runs, work as they are."""

import json
import os
import pathlib
import re
import tempfile
import unittest

try:
    import nbclient
    import nbformat
except ImportError:
    nbclient = None

DOCS = pathlib.Path("docs").absolute()


@unittest.skipUnless(nbclient, "python3-nbclient is not installed")
class NotebookTest(unittest.TestCase):
    def execute(self, notebook, last):
        """Runs a notebook, and returns what the expression `last` prints afterwards."""
        folder = tempfile.mkdtemp(dir=os.environ["TEST_TMPDIR"])
        os.environ["HOME"] = folder
        notebook.cells.append(nbformat.v4.new_code_cell(f"print({last})"))
        nbclient.NotebookClient(notebook, timeout=250).execute(cwd=folder)
        # The kernel flushes on a timer, so one print can arrive in several messages.
        outputs = notebook.cells[-1].outputs
        return "".join(output.text for output in outputs if output.get("name") == "stdout")

    def test_the_new_method_reaches_the_target_first(self):
        notebook = nbformat.read(DOCS / "python_runs/new_method.ipynb", as_version=4)
        table = json.loads(self.execute(notebook, "table.to_json()"))
        seconds, sent = table["seconds_to_target_mean"], table["bytes_sent_per_worker_mean"]
        self.assertEqual(
            sorted(seconds, key=seconds.get), ["momentum gossip", "gossip", "all-reduce"]
        )
        self.assertEqual(sent["momentum gossip"], sent["gossip"])
        outputs = [output for cell in notebook.cells for output in cell.get("outputs", [])]
        figures = [output.get("data", {}).get("image/svg+xml", "") for output in outputs]
        self.assertRegex("".join(figures), "simulated seconds")

    def test_the_page(self):
        blocks = re.findall(r"```python\n(.*?)```", (DOCS / "sweeps.md").read_text(), re.DOTALL)
        # release_tests/optuna_guide.py runs the rest.
        blocks = [block for block in blocks if "import optuna" not in block]
        notebook = nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, blocks)))
        printed = self.execute(notebook, "run.status, list(sweep.runs.status)")
        self.assertEqual(printed, f"done {['done'] * 4}\n")


if __name__ == "__main__":
    unittest.main(verbosity=2)
