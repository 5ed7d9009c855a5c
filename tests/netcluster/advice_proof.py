"""Holds advice from a profile at one link speed against the own loop at two others.

Two emulated hosts, with a core each, train a GPT and a ResNet under four methods.
"""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from starling import _launcher

HERE = Path(__file__).parent
PROFILED_MBIT, PREDICTED_MBIT = 200, (50, 400)
MOST_ERROR = 0.1
TIE = 0.03  # Repeated measurements do not tell closer methods apart.


def on_hosts(mbit, *arguments):
    line = [sys.executable, HERE / "run", "--hosts=2", f"--rate={mbit}mbit"]
    line += [f"--program={sys.executable}", "--", HERE / "advice_worker.py", *arguments]
    paths = os.pathsep.join([*sys.path, str(HERE)])  # `run` has modules beside it.
    subprocess.run(line, env={**os.environ, "PYTHONPATH": paths}, check=True)


def predicted(folder, mbit):
    """Returns ms per step by method, the fastest first."""
    flags = [f"--cluster={folder}/cluster.textproto", f"--link_gbps={mbit / 1e3}", "--json"]
    rows = json.loads(subprocess.check_output([*_launcher.command(), "advise", *flags]))
    return {row["method"]: row["step_ms"] for row in rows}


class AdviceProof(unittest.TestCase):
    def test_a_profile_predicts_other_link_speeds(self):
        folder = os.environ.get("TEST_UNDECLARED_OUTPUTS_DIR") or tempfile.mkdtemp()
        on_hosts(PROFILED_MBIT, "profile", folder)
        for mbit in PREDICTED_MBIT:
            on_hosts(mbit, "measure", folder)
            for model, measured in json.loads(Path(folder, "measured.json").read_text()).items():
                advice = predicted(f"{folder}/{model}", mbit)
                for method, ms in advice.items():
                    error = ms / measured[method] - 1
                    times = f"predicted {ms:4.0f} ms, measured {measured[method]:4.0f} ms"
                    print(f"{model:7}{mbit:4} Mbit/s  {method:11}{times}, {error:+.1%}", flush=True)
                    with self.subTest(model=model, mbit=mbit, method=method):
                        self.assertLessEqual(abs(error), MOST_ERROR)
                with self.subTest(model=model, mbit=mbit, named=next(iter(advice))):
                    best = min(measured.values())
                    self.assertLessEqual(measured[next(iter(advice))], (1 + TIE) * best)


if __name__ == "__main__":
    unittest.main()
