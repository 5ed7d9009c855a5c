"""Sites behind a relay resume from the folders, the store and the runs that a release left."""

import json
import shutil
import unittest
from pathlib import Path

from tests import starling
from tests.netcluster import lab, sites
from tests.releases.stored import relay_disks, site_disks

HERE = Path(__file__).absolute().parent


class RelayTest(unittest.TestCase):
    def check_status(self, found, expected):
        """Today's status may have more keys."""
        for key in "run_name", "state", "members":
            self.assertEqual(found[key], expected[key], key)
        self.assertIn([0, 1], [change["members"] for change in expected["changes"]])
        for change, stored in zip(found["changes"], expected["changes"], strict=True):
            for key in "time", "step", "members", "lost", "joined":
                self.assertEqual(change[key], stored[key], key)

    def test_a_stopped_run_resumes_as_its_release_did(self):
        self.check_resumes("d77703c9")

    def test_a_run_whose_store_is_on_the_relay_resumes(self):
        self.check_resumes("49ad9885")

    def check_resumes(self, release):
        scratch = starling.scratch()
        shutil.unpack_archive(HERE / f"{release}.relay.tar.xz", scratch)
        (stored,) = Path(scratch).iterdir()
        case = json.loads((stored / "case.json").read_text())
        run = site_disks.Run(self.enterContext(lab.Lab(3)), "")
        relay_disks.restore(run, stored / "stopped", case["made_at"])
        self.assertEqual([run.step(site) for site in range(3)], [case["step"]] * 3)
        eras = run.text(0, "eras.jsonl")

        # The run would also resume with an empty store, so its history is read first.
        self.check_status(relay_disks.status(run), case["status"])

        self.assertEqual(run.train(*case["resume_flags"]), [0] * 3, run.logs())
        self.assertEqual(run.result(), case["resumed"])
        self.assertEqual(run.text(2, "eras.jsonl")[: len(eras)], eras)
        run.check_record("--cpu=avx2")


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
