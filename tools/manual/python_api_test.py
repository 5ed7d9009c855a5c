"""The Python reference of a small package."""

import tempfile
import unittest
from pathlib import Path

from tools.manual import python_api
from tools.manual.pages import ManualError

RUNS = '''
def train(config: str, *, quiet: bool = False) -> "Run":
    """Trains.

    Args:
        config: A file, or
            a recipe.

    Returns:
        The run.
    """

def unexported():
    pass

class _Base:
    @property
    def status(self) -> str:
        """Its state."""

class Run(_Base):
    """A run."""

    tries: int = 1
    """How often."""

    def replay(self, steps: int = 1) -> bool:
        """Repeats it."""

    def _hidden(self):
        """Private."""
'''


def reference(*exports):
    with tempfile.TemporaryDirectory() as root:
        package = Path(root, python_api.PACKAGE)
        package.mkdir(parents=True)
        (package / "runs.py").write_text(RUNS)
        (package / "hf.py").write_text('class Trainer:\n    """Theirs."""\n')
        (package / "__init__.pyi").write_text("\n".join(exports))
        return python_api.reference(Path(root))


class PythonApiTest(unittest.TestCase):
    def test_a_function(self):
        self.assertEqual(
            reference("from starling.runs import train as train"),
            "## starling.train\n\n```python\n"
            "starling.train(config: str, *, quiet: bool=False) -> Run\n```\n\nTrains.\n\n"
            "| argument | |\n|---|---|\n| `config` | A file, or a recipe. |\n\n"
            "**Returns:** The run.\n",
        )

    def test_classes_and_modules(self):
        text = reference("from starling.runs import Run as Run", "from starling import hf as hf")
        headings = [line for line in text.splitlines() if line.startswith("#")]
        self.assertEqual(
            headings,
            ["## starling.hf.Trainer", "## starling.Run", "### Run.status", "### Run.replay"],
        )
        self.assertIn("| `tries: int = 1` | How often. |", text)
        self.assertIn("\nreplay(steps: int=1) -> bool\n", text)

    def test_an_export_needs_a_docstring(self):
        with self.assertRaisesRegex(ManualError, "starling.unexported has no docstring"):
            reference("from starling.runs import unexported as unexported")


if __name__ == "__main__":
    unittest.main(verbosity=2)
