"""Three sites that a release left on their disks go on with today's program."""

import json
import re
import shutil
import sys
import unittest
from pathlib import Path

from tests import starling
from tests.netcluster import sites
from tests.releases.stored import site_disks

ARCHIVE = Path(__file__).absolute().with_name("0f58983e.sites.tar.xz")
LEAVE = re.compile(r"leave \{\s+worker: (\d+)\s+at_step: (\d+)")

PRINT_ERAS = """
import base64, http.client, json, ssl
tls = ssl.create_default_context(cafile="site/ca.pem")
tls.load_cert_chain("site/site.pem", "site/site.key")
etcd = http.client.HTTPSConnection("host0", 7473, context=tls, timeout=20)
key = base64.b64encode(b"starling/run/eras").decode()
etcd.request("POST", "/v3/kv/range", json.dumps({"key": key}))
answer = json.load(etcd.getresponse())
assert "header" in answer, answer
for entry in answer.get("kvs", []):
    print(base64.b64decode(entry["value"]).decode(), end="")
"""


class SitesTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        scratch = starling.scratch()
        shutil.unpack_archive(ARCHIVE, scratch)
        (cls.stored,) = Path(scratch).iterdir()
        cls.cases = json.loads((cls.stored / "cases.json").read_text())

    def restore(self, name):
        if name != "fixed" and shutil.which("etcd") is None:
            self.skipTest("etcd is not installed")
        run = site_disks.Run(self.enterContext(site_disks.emulated()), "")
        run.restore(self.stored / name, self.cases[name]["made_at"])
        self.assertEqual([run.step(site) for site in range(3)], self.cases[name]["steps"])
        return run

    def check_history(self, run, name):
        """The run went on from the newest stored checkpoint, with the stored members of etcd."""
        run.check_record("--cpu=avx2")
        stored = self.stored / name / "host0/run"
        # The records of steps hold times, so a step that was trained again would differ.
        records = (stored / "metrics.jsonl").read_text().splitlines()
        before = [record for record in records if '"train/loss"' in record]
        self.assertEqual(len(before), self.cases[name]["steps"][0])
        self.assertLessEqual({*before}, {*run.text(2, "metrics.jsonl").splitlines()})
        if name != "fixed":
            eras = (stored / "eras.jsonl").read_text()
            self.assertEqual(run.text(2, "eras.jsonl")[: len(eras)], eras)
            left = LEAVE.findall((stored / "config.textproto").read_text())
            self.assertTrue(left)
            self.assertEqual(LEAVE.findall(run.text(2, "config.textproto")), left)
        for site in range(3):
            self.assertNotIn("new member", run.net.log(site))

    def check_resumes(self, run, name):
        expected = self.cases[name]["resumed"]
        for site in range(3):
            self.assertEqual(run.export(site).returncode, 0)
            report = run.net.run(site, [run.binary, "report", "--run=run"])
            self.assertEqual(report.returncode, 0, report.stderr)
        codes = run.train(f"--set=train.max_steps={expected['steps']}")
        self.assertEqual(codes, [0] * 3, run.logs())
        self.assertEqual(run.result(), expected)
        self.check_history(run, name)

    def test_sites_without_etcd_resume_as_their_release_did(self):
        self.check_resumes(self.restore("fixed"), "fixed")

    def test_a_run_that_has_ended_resumes_as_its_release_did(self):
        run = self.restore("ended")
        for site in range(3):
            run.start_store(site)
        # An empty etcd would be filled from the run directories, and nobody would notice.
        read = [sys.executable, "-c", PRINT_ERAS]
        run.wait("etcd's quorum", lambda: run.net.run(0, read).returncode == 0)
        self.assertEqual(run.net.run(0, read).stdout, run.text(0, "eras.jsonl"))
        self.check_resumes(run, "ended")

    def test_a_site_that_is_behind_rejoins(self):
        run = self.restore("behind")
        run.start_all()
        run.await_checkpoint([0, 1, 2])
        self.assertEqual(run.finish(), [0] * 3, run.logs())
        self.check_history(run, "behind")


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
