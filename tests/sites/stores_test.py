"""`doctor --site` starts each kind of store on emulated machines, also on awkward networks."""

import os
import shutil
import unittest
from pathlib import Path

from tests import starling
from tests.netcluster import sites
from tests.sites import site_run

CONFIG = site_run.CONFIG + "min_workers: 2"
FEW_STEPS = "--set=train.max_steps=5"


class StoresTest(unittest.TestCase):
    def sites(self, *flags):
        if "--store=embedded" not in flags and shutil.which("etcd") is None:
            self.skipTest("etcd is not installed")
        # `doctor` fills each link for seconds, and a thread of this test carries the packets.
        net = self.enterContext(sites.Sites(3, sites.Link(rate=8e6, per_pair=True)))
        return site_run.SiteRun(net, CONFIG, flags=flags)

    def doctors(self, run, *flags, env=None):
        for site in range(3):
            command = [run.binary, "doctor", "--site=site", *flags]
            run.processes[site] = run.net.start(site, command, env=env)
        return run.codes()

    def test_etcd_minds_neither_the_outgoing_address_nor_a_proxy(self):
        run = self.sites()
        for site in range(3):
            lines = [f"address add 10.0.0.{101 + site}/32 dev eth0"]
            lines += [f"route replace 10.0.0.0/24 dev eth0 src 10.0.0.{101 + site}"]
            lines += [
                f"neighbour replace 10.0.0.{101 + other} lladdr 02:00:00:00:00:0{other} dev eth0"
                for other in range(3)
                if other != site
            ]
            for line in lines:
                self.assertEqual(run.net.run(site, ["ip", *line.split()]).stderr, "")
        proxy = {"https_proxy": "http://127.0.0.1:9", "no_proxy": "", "NO_PROXY": ""}
        self.assertEqual(self.doctors(run, env=proxy), [0] * 3, run.logs())
        self.assertIn("etcd takes the writes of all sites", run.net.log(2))

    def test_names_may_also_have_ipv6_addresses(self):
        run = self.sites()
        names = "".join(f"fd00::{site + 1} host{site}\\n" for site in range(3))
        run.net.run(0, ["sh", "-c", f"printf '{names}' >> /etc/hosts"])  # All have one file.
        self.assertIn("fd00::3 host2", run.net.run(1, ["cat", "/etc/hosts"]).stdout)
        for site in range(3):  # A kernel without IPv6 refuses these, and the names then mislead.
            for line in (
                f"address add fd00::{site + 1}/64 dev eth0 nodad preferred_lft 0",
                f"address add fd00::10{site}/64 dev eth0 nodad",  # as a temporary address
            ):
                run.net.run(site, ["ip", *line.split()])
        self.assertEqual(run.train(FEW_STEPS), [0] * 3, run.logs())

    def test_an_old_etcd_is_named(self):
        run = self.sites()
        old = Path(run.net.disk(0), "etcd")
        old.write_text("#!/bin/sh\necho etcd Version: 3.3.25\n")
        old.chmod(0o755)
        env = {"PATH": sites.DISK + os.pathsep + os.environ["PATH"]}
        for code, command in (
            (1, ["doctor", "--wait_seconds=0"]),
            (2, ["train", "--config=mine.textproto", "--run_dir=run"]),
        ):
            result = run.net.run(0, [run.binary, *command, "--site=site"], env=env)
            self.assertEqual(result.returncode, code, result.stderr)
            self.assertIn("3.3.25, which is too old", result.stdout + result.stderr)

    def test_folders_that_name_no_store_need_no_etcd(self):
        run = self.sites()
        for site in range(3):
            file = Path(run.net.disk(site), "site/site.textproto")
            file.write_text(file.read_text().replace('store: "etcd"\n', ""))
        without_etcd = ["env", "PATH=/nowhere"]
        for site in range(3):  # The others have etcd, and must not wait for the write of site 1.
            command = [run.binary, "doctor", "--site=site"]
            run.processes[site] = run.net.start(site, without_etcd * (site == 1) + command)
        self.assertEqual(run.codes(), [0] * 3, run.logs())
        self.assertRegex(run.net.log(1), r"note +the store of these sites is etcd, which is not")
        for site in 0, 2:
            self.assertRegex(run.net.log(site), "note +not tried, because site 1 cannot use etcd")

    def test_the_embedded_store_outlives_its_site_and_serves_train(self):
        run = self.sites("--store=embedded")
        self.assertEqual(self.doctors(run, "--processes=2"), [0] * 3, run.logs())
        self.assertIn("7470 to 7476 are open", run.net.log(2))
        self.assertIn("embedded takes the writes of all sites", run.net.log(2))

        flags = [f"--out={run.folders}", "--add", "host2:8000"]
        self.assertEqual(starling.run("sites", *flags, binary=run.binary).code, 0)
        shutil.copytree(run.folders / "host2_8000", Path(run.net.disk(2), "added"))
        result = run.net.run(2, [run.binary, "doctor", "--site=added"])
        self.assertEqual(result.returncode, 0, result.stdout)
        self.assertIn("embedded takes the writes of this site", result.stdout)
        command = ["train", "--config=mine.textproto", "--site=added", "--run_dir=run"]
        result = run.net.run(2, [run.binary, *command])
        self.assertEqual(result.returncode, 2)
        self.assertIn("was made by `starling sites --add`", result.stderr)

        self.assertEqual(run.train(FEW_STEPS), [0] * 3, run.logs())
        for site in range(3):
            self.assertFalse(Path(run.net.disk(site), "site/etcd-data").exists())


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
