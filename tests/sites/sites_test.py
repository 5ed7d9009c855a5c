"""Trains on three emulated machines, each with a disk of its own."""

import os
import shutil
import signal
import subprocess
import sys
import unittest

from tests import starling
from tests.netcluster import sites
from tests.sites import site_run

# With full mixing three workers would be equal, and every checkpoint would have their average.
SETTINGS = "checkpoint { every_steps: 10 keep: 2 } mixing { gamma: 0.5 }"

# Its members cannot change in mid-step.
PUSH_SUM = site_run.CONFIG.replace('"gossip" config { order: ATC }', '"sgp"')

# Overwrites one key repeatedly with 20 kB. It compacts at once, as etcd does every five minutes.
OVERWRITE = """
import http.client, json, ssl, sys
tls = ssl.create_default_context(cafile="site/ca.pem")
tls.check_hostname = False
tls.load_cert_chain("site/site.pem", "site/site.key")
etcd = http.client.HTTPSConnection("127.0.0.1", 7473, context=tls)
def call(name, **request):
    etcd.request("POST", "/v3/kv/" + name, json.dumps(request))
    return json.load(etcd.getresponse())["header"]["revision"]
for _ in range(int(sys.argv[1])):
    call("compaction", revision=call("put", key="AAAA", value="AAAA" * 6667), physical=True)
"""


def steps(count):
    return f"--set=train.max_steps={count}"


def damage(path):
    os.truncate(path, 100)


def contents(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class SitesTest(unittest.TestCase):
    def sites(self, config, link=None, ports=site_run.PORTS, flags=(), base=site_run.CONFIG):
        net = self.enterContext(sites.Sites(3, link or sites.Link(), open_ports=ports))
        return site_run.SiteRun(net, base + config, flags=flags)

    def test_no_site_is_indispensable(self):
        if shutil.which("etcd") is None:
            self.skipTest("etcd is not installed")
        run = self.sites("min_workers: 1 " + SETTINGS, sites.Link(delay=0.002))
        run.start_all()
        run.await_checkpoint([0, 1, 2])

        # The coordinator is lost with its disk, and comes back empty at once.
        with run.undisturbed([1, 2]):
            run.net.kill(0)
            run.net.wipe(0)
            run.install(0)
            run.start(0)
            run.wait("the loss of site 0", lambda: "worker 0 was lost" in run.net.log(1))
            run.await_checkpoint([0, 1, 2])

        # Another site leaves in good order. Site 1 still coordinates, although site 0 is back.
        with run.undisturbed([0, 1]):
            run.processes[2].send_signal(signal.SIGTERM)
            run.await_checkpoint([0, 1])
        self.assertEqual(run.processes[2].wait(), 75)
        left_at = run.step(2)
        self.assertEqual(run.records(0, "eras.jsonl")[-1]["step"], left_at)
        self.assertIn("etcd", run.net.processes(2).values())
        self.assertIn(
            f"worker 2 was lost after step {left_at} (a site has left on request)", run.net.log(1)
        )
        self.assertIn(f"workers 0, 1 continue from step {left_at}", run.net.log(1))
        self.assertEqual(run.export(2).returncode, 0)

        # The last one trains alone, and commits with the members that the others have left behind.
        with run.undisturbed([0]):
            run.processes[1].send_signal(signal.SIGTERM)
            run.await_checkpoint([0])
            self.assertEqual(run.processes[1].wait(), 75)
            for site in 1, 2:
                run.start(site)
            run.await_checkpoint([0, 1, 2])

        run.wait("site 0's member", lambda: "new member of etcd has caught up" in run.net.log(0))
        self.assertEqual(run.finish(), [0] * 3, run.logs())
        run.check_record()
        self.assertIn("runs etcd as a new member", run.net.log(0))

        # Another experiment under the same name is refused, and gets no directory.
        other = ["--run_dir=other/run", "--set=optimizer.config.lr=0.1"]
        self.assertEqual(run.train(*other), [2] * 3, run.logs())
        for site in range(3):
            self.assertIn("optimizer.config.lr was 0.01 and is 0.1 now", run.net.log(site))
            self.assertFalse(run.path(site).with_name("other").exists())
        run.await_no_processes()

    def test_a_member_that_lags_is_not_sent_the_history(self):
        if shutil.which("etcd") is None:
            self.skipTest("etcd is not installed")
        run = self.sites("")

        def write(site, times):
            command = [sys.executable, "-c", OVERWRITE, str(times)]
            run.wait("the writes", lambda: run.net.run(site, command).returncode == 0)

        for site in range(3):
            run.start_store(site)
        write(0, 1)
        run.net.kill(0)
        write(1, 100)
        before = run.net.sent(1) + run.net.sent(2)
        run.start_store(0)
        write(0, 1)
        self.assertLess(run.net.sent(1) + run.net.sent(2) - before, 1e6)  # of 2 MB written

    def test_a_site_without_etcd_is_told_so(self):
        run = self.sites("min_workers: 2", flags=["--store=etcd"])
        command = ["train", "--config=mine.textproto", "--site=site", "--run_dir=run"]
        result = run.net.run(0, ["env", "PATH=/nowhere", run.binary, *command])
        self.assertEqual(result.returncode, 2, result.stderr)
        self.assertIn("is etcd, which is not on the PATH", result.stderr)

    def test_without_min_workers_a_peer_replaces_lost_files(self):
        run = self.sites(SETTINGS)
        self.assertEqual(run.train(steps(30)), [0] * 3, run.logs())
        damage(run.path(1, "checkpoints/step_000030/worker_1.safetensors"))
        shutil.rmtree(run.path(0))
        self.assertEqual(run.train(steps(50)), [0] * 3, run.logs())
        self.assertIn("all workers continue from step 30", run.logs())
        run.check_record()

    def test_fixed_sites_need_no_etcd(self):
        run = self.sites(SETTINGS, base=PUSH_SUM)
        self.assertEqual(run.train(steps(30)), [0] * 3, run.logs())
        damage(run.path(1, "checkpoints/step_000030/worker_1.safetensors"))
        self.assertEqual(run.train(steps(50)), [0] * 3, run.logs())
        self.assertIn("step_000030 is passed over: worker 1:", run.net.log(0))
        aside = run.path(2, "earlier/1/checkpoints/step_000030/worker_2.safetensors")
        self.assertTrue(aside.exists())
        run.check_record()
        kept = [path.name for path in sorted(run.path(2, "checkpoints").glob("step_*"))]
        self.assertEqual(kept, ["step_000040", "step_000050"])
        self.assertIn("--worker=", self.export_without_average(run).stderr)

        # A first site whose directory is older than the others' stops all, and nothing changes.
        shutil.rmtree(run.path(0, "checkpoints/step_000050"))
        before = [contents(run.path(site)) for site in range(3)]
        self.assertEqual(run.train(steps(60)), [2] * 3, run.logs())
        self.assertIn("after step 50, but worker 0, which is at step 40,", run.net.log(2))
        self.assertEqual([contents(run.path(site)) for site in range(3)], before)

        # A first site without its directory must not make the others start anew.
        shutil.rmtree(run.path(0))
        self.assertEqual(run.train(steps(60)), [2] * 3, run.logs())
        self.assertIn("worker 0 has none and would start anew", run.net.log(2))
        self.assertEqual(run.step(2), 50)

    def export_without_average(self, run):
        copy = shutil.copytree(run.path(1), starling.scratch() + "/run")
        shutil.rmtree(copy + "/checkpoints/step_000050")
        command = [run.binary, "export", "--run_dir=" + copy, f"--out={copy}/model.safetensors"]
        subprocess.run([*command, "--worker=1"], check=True, capture_output=True)
        return subprocess.run(command, check=False, capture_output=True, text=True)

    def test_machines_with_torchruns_variables_resume_on_their_own_disks(self):
        run = self.sites('backend { name: "tcp" } ' + SETTINGS, ports=None)
        for count in 20, 40:
            for rank in range(3):
                variables = {"RANK": str(rank), "WORLD_SIZE": "3", "TORCHELASTIC_RUN_ID": "word"}
                variables.update(MASTER_ADDR=run.net.address(0), MASTER_PORT="7470")
                command = ["train", "--config=mine.textproto", "--run_dir=run", "--resume"]
                run.processes[rank] = run.net.start(
                    rank, [run.binary, *command, steps(count)], env=variables
                )
            self.assertEqual(run.codes(), [0] * 3, run.logs())
        self.assertIn("not shared with workers 1, 2", run.net.log(0))
        self.assertIn("resumes after step 20", run.net.log(0))
        run.check_record()


class SharedDirectoryTest(unittest.TestCase):
    def test_a_damaged_checkpoint_is_passed_over_with_min_workers(self):
        config = starling.write(f"{site_run.CONFIG} min_workers: 2 {SETTINGS}")
        directory = starling.scratch() + "/run"

        def train(*flags):
            command = ["train", "--config=" + config, "--run_dir=" + directory, "--resume"]
            return starling.run(*command, *flags, binary=starling.LIGHT_BINARY)

        self.assertEqual(train(steps(20)).code, 0)
        damage(directory + "/checkpoints/step_000020/worker_1.safetensors")
        on_tcp = ["--np=3", "--set=backend.name=tcp"]
        result = train(steps(30), *on_tcp)
        self.assertEqual(result.code, 0, result.err)
        self.assertIn("all workers continue from step 10", result.err)
        self.assertTrue(os.path.exists(directory + "/earlier/1/checkpoints/step_000020"))
        _, whole = starling.train(
            site_run.CONFIG + SETTINGS, steps(30), binary=starling.LIGHT_BINARY
        )
        digests = [starling.summary(run)["state_digest"] for run in (directory, whole)]
        self.assertEqual(*digests, result.err)

        # If none is intact, nothing is deleted and nothing starts anew.
        for step in 20, 30:
            damage(f"{directory}/checkpoints/step_0000{step}/worker_2.safetensors")
        result = train(steps(40), *on_tcp)
        self.assertEqual(result.code, 1, result.err)
        self.assertIn("no checkpoint of", result.err)
        self.assertTrue(os.path.exists(directory + "/checkpoints/step_000030/manifest.json"))


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
