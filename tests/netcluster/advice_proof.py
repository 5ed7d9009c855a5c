"""Holds advice from a profile at one link speed against the own loop at two others.

Two emulated hosts, with a core each, train a GPT and a ResNet under four methods. A shared
machine's speed drifts, so profiles and measurements take turns, and their means are compared.
"""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from statistics import mean

from starling._base import _installation

HERE = Path(__file__).parent
PROFILED_MBIT = 200
# Drift matters most where the link is fast, so that rate has the most turns.
TURNS_MBIT = 3 * (400, 400, 400, PROFILED_MBIT, 400, 400, 400, 50, 50)
MOST_ERROR = 0.1
TIE = 0.03  # Repeated measurements do not tell closer methods apart.


def on_hosts(mbit, *arguments):
    line = [sys.executable, HERE / "run", "--hosts=2", f"--rate={mbit}mbit"]
    line += [f"--program={sys.executable}", "--", HERE / "advice_worker.py"]
    line += map(str, arguments)
    paths = os.pathsep.join([*sys.path, str(HERE)])  # `run` has modules beside it.
    subprocess.run(line, env={**os.environ, "PYTHONPATH": paths}, check=True)


def predicted(folder, mbit):
    """Returns ms per step by method."""
    flags = [f"--cluster={folder}/cluster.textproto", f"--link_gbps={mbit / 1e3}", "--json"]
    rows = json.loads(subprocess.check_output([*_installation.command(), "advise", *flags]))
    return {row["method"]: row["step_ms"] for row in rows}


def text(times):
    return f"{mean(times):4.0f} ms ({' '.join(f'{ms:.0f}' for ms in times)})"


class AdviceProof(unittest.TestCase):
    def test_a_profile_predicts_other_link_speeds(self):
        folder = Path(os.environ.get("TEST_UNDECLARED_OUTPUTS_DIR") or tempfile.mkdtemp())
        on_hosts(max(TURNS_MBIT), folder, PROFILED_MBIT, *TURNS_MBIT)
        for model, by_rate in json.loads((folder / "measured.json").read_text()).items():
            for mbit, measured in by_rate.items():
                profiles = [predicted(one, int(mbit)) for one in sorted((folder / model).iterdir())]
                advice = {method: [one[method] for one in profiles] for method in measured}
                self.compare(f"{model:7}{mbit:>4} Mbit/s", advice, measured)

    def compare(self, row, advice, measured):
        for method in measured:
            error = mean(advice[method]) / mean(measured[method]) - 1
            times = f"predicted {text(advice[method])}, measured {text(measured[method])}"
            print(f"{row}  {method:11}{error:+6.1%}: {times}", flush=True)
            with self.subTest(row=row, method=method):
                self.assertLessEqual(abs(error), MOST_ERROR)
        named = min(advice, key=lambda method: mean(advice[method]))
        with self.subTest(row=row, named=named):
            best = min(map(mean, measured.values()))
            self.assertLessEqual(mean(measured[named]), (1 + TIE) * best)


if __name__ == "__main__":
    unittest.main()
