"""The Python of docs/results.md runs, on a sweep's real files."""

import importlib.util
import os
import re
import unittest

from tests import starling

PAGE = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"], "docs/results.md")


@unittest.skipUnless(importlib.util.find_spec("pandas"), "needs pandas (Debian: python3-pandas)")
class Analysis(unittest.TestCase):

    def test_the_block_gives_the_curves(self):
        directory = starling.scratch()
        config = starling.write('base {%s}\nseeds: 2\naxis { path: "topology.name" values: "ring" '
                                'values: "complete" }' % starling.QUADRATIC)
        result = starling.run("sweep", "--config=" + config,
                              "--sweep_dir=" + os.path.join(directory, "sweeps/mine"),
                              binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 0, result.err)
        with open(PAGE, encoding="utf-8") as file:
            (block,) = re.findall(r"^```python\n(.*?)^```", file.read(), re.MULTILINE | re.DOTALL)
        names = {}
        os.chdir(directory)
        exec(block, names)  # pylint: disable=exec-used
        self.assertEqual(list(names["runs"].groupby("topology.name")["eval_loss"].count()), [2, 2])
        self.assertEqual(names["curves"]["train/loss"].dropna().index[-1], 20)


if __name__ == "__main__":
    unittest.main()
