"""`train`, `doctor` and `status` at sites that have only an outgoing SSH connection."""

import contextlib
import os
import shutil
import signal
import unittest
from pathlib import Path

from tests import starling
from tests.netcluster import lab, sites
from tests.sites import site_run

PACED = site_run.PACED.replace("forward_ms: 10", "forward_ms: 50") + site_run.GOSSIP
TRAIN = ["train", "--config=mine.textproto", "--run_dir=run"]
JUMP = "Host relay\n ProxyJump guest@gate\nHost gate\n HostName relay\n"


class RelayTest(unittest.TestCase):
    def sites(self, config=PACED, nodes=3, link=None, flags=()):
        net = self.enterContext(lab.Lab(nodes, link))
        return net, site_run.SiteRun(net, config, flags=["--relay=" + lab.RELAY, *flags])

    def expect(self, run, node, words, code, pattern):
        result = run.net.run(node, [run.binary, *words, "--site=site"])
        said = " ".join((result.stdout + result.stderr).split())
        self.assertRegex(said, pattern)
        self.assertEqual(result.returncode, code, said)

    def test_a_run_outlives_sshd_and_a_killed_site(self):
        net, run = self.sites(PACED + "min_workers: 2")
        net.ssh_file(2, "config").write_text(JUMP)
        run.start_all()
        run.await_checkpoint([0, 1, 2])
        self.expect(run, 1, ["status"], 0, "member")

        before = run.pids(range(3)), run.text(0, "eras.jsonl")
        net.restart_sshd()
        run.wait("the tunnel", lambda: "is open again" in net.log(1))
        for _ in range(2):
            run.await_checkpoint([0, 1, 2])
        self.assertEqual((run.pids(range(3)), run.text(0, "eras.jsonl")), before)

        with run.undisturbed([0, 1]):
            self.assertIn("ssh", net.processes(2).values())
            for process in run.processes[2].pid, run.pids([2])[2]:
                with contextlib.suppress(ProcessLookupError):  # It has followed its parent.
                    os.kill(process, signal.SIGKILL)
            run.wait("the end of ssh", lambda: not net.processes(2))
            self.assertEqual(net.shell(2, "ls $TMPDIR"), "")
            run.await_checkpoint([0, 1])
            run.start(2)
            run.await_checkpoint([0, 1, 2])
        net.kill(0)  # As Slurm does, this ends detached processes too.
        run.await_checkpoint([1, 2])
        run.start(0)
        run.await_checkpoint([0, 1, 2])
        self.assertEqual(run.finish(), [0] * 3, run.logs())
        run.check_record()

    def test_a_run_of_all_sites_stops_as_under_slurm_and_leaves_no_process(self):
        net, run = self.sites()
        net.kill(net.relay)
        run.start_all()
        net.restart_sshd()
        run.await_checkpoint([0, 1, 2])
        self.expect(run, 2, ["status"], 0, "member")
        net.signal(1, signal.SIGTERM)
        self.assertEqual(run.codes(), [75] * 3, run.logs())
        self.assertNotIn("has broken", run.logs())
        run.await_no_processes()
        self.expect(run, 1, ["status"], 0, "stopped members: sites 0, 1, 2")
        self.expect(run, 0, [*TRAIN, "--set=checkpoint.keep=0"], 2, "relay .* keeps no checkpoints")

    def test_a_store_takes_over_only_from_a_node_that_has_vanished(self):
        net, run = self.sites(nodes=4, flags=["--store=embedded"])
        shutil.copytree(run.folders / "host0", Path(net.disk(3), "site"))
        run.start_store(0)

        def files():
            return net.shell(net.relay, "find /tmp -type s -printf '%i\n'")

        run.wait("the store", files)
        first = files()
        run.start_store(3)
        run.wait("its login", lambda: f"guest from {net.address(3)}" in net.log(net.relay))
        self.expect(run, 1, ["status"], 0, ".")
        self.assertEqual(files(), first)
        net.unplug(0)
        run.wait("the takeover", lambda: files() not in ("", first))
        self.expect(run, 1, ["status"], 0, ".")

    def test_doctor_measures_the_tunnels(self):
        net, run = self.sites(link=sites.Link(rate=8e6, per_pair=True))
        for site in range(3):
            run.processes[site] = net.start(site, [run.binary, "doctor", "--site=site"])
        self.assertEqual(run.codes(), [0] * 3, run.logs())
        self.assertRegex(net.log(2), r"to site 0 +round trip .* ms, [\d.]+ Mbit/s")
        self.assertIn("relay takes the writes of all sites", net.log(2))

        starling.run("sites", f"--out={run.folders}", "--add", "late", binary=run.binary)
        shutil.copytree(run.folders / "late", Path(net.disk(2), "site"), dirs_exist_ok=True)
        self.expect(run, 2, ["doctor"], 0, "writes of this site .* to relay and back .* Mbit/s")

    def test_each_lab_checks_itself_alone(self):
        net, run = self.sites(link=sites.Link(rate=8e6, per_pair=True))
        net.restart_sshd(
            "-oMaxSessions=1", '-oForceCommand=printf hi; eval "$SSH_ORIGINAL_COMMAND"'
        )
        doctor = ["doctor", "--wait_seconds=0"]
        self.expect(run, 1, doctor, 0, r"host0\) tunnel not checked yet.* this site is ready")
        self.expect(run, 0, doctor, 0, r"host1\) tunnel not open now; its own check has reached")
        self.expect(run, 2, ["status"], 0, "not started")
        self.expect(run, 0, ["store"], 0, "needs no process")

        net.shell(net.relay, "truncate -s 30 /run/home/.starling/*/0")
        self.expect(run, 0, doctor, 1, "/0 is missing, damaged")
        net.restart_sshd("-oForceCommand=internal-sftp")
        self.expect(run, 0, ["status"], 2, "sftp connections only.* with a shell")

    def test_a_slurm_job_that_starts_the_embedded_store_is_warned(self):
        net, run = self.sites(PACED + "min_workers: 2", flags=["--store=embedded"])
        net.start(0, [run.binary, *TRAIN, "--site=site"], {"SLURM_JOB_ID": "7"})
        run.wait("the store", lambda: "serves the embedded store" in net.log(0))
        self.assertRegex(net.log(0), "Run `starling store --site=.*site` outside the job")

    def test_what_the_user_must_mend_is_named(self):
        net, run = self.sites()

        def expect(node, pattern):
            for words, code in (["doctor"], 1), (["status"], 2), (TRAIN, 2):
                self.expect(run, node, words, code, pattern)

        net.shell(0, "cd /run/home/.ssh; rm id_*; ssh-keygen -q -t ed25519 -N '' -f id_ed25519")
        expect(0, "Permission denied .* No key of this user is accepted")
        net.ssh_file(0, "config").write_text(JUMP)  # BatchMode does not hold there.
        self.expect(run, 0, ["doctor"], 1, "nobody can answer a prompt for a password")
        net.ssh_file(1, "known_hosts").unlink()
        expect(1, "The host key is unknown")
        other = net.ssh_file(1, "id_ed25519.pub").read_text()
        net.ssh_file(1, "known_hosts").write_text("relay " + other)
        self.expect(run, 1, ["doctor"], 1, "Host key for relay has changed .* correct")

        net.restart_sshd("-oDisableForwarding=yes")
        self.expect(run, 2, ["doctor"], 1, "must allow this key to forward")
        net.shell(net.relay, "chown root /tmp/starling-*")
        self.expect(run, 2, ["doctor"], 1, "belongs to another user")
        net.shell(2, "ssh-keygen -p -a 1 -N passphrase -f /run/home/.ssh/id_ed25519")
        self.expect(run, 2, ["doctor"], 1, "passphrase .* ssh-add")
        net.ssh_file(0, "config").write_text("ProxyCommand sh -c 'read greeting'")
        self.expect(run, 0, ["doctor"], 1, "may have banned this address")
        net.kill(net.relay)
        self.expect(run, 2, ["doctor"], 1, "Connection refused")
        result = net.run(2, ["env", "PATH=/nowhere", run.binary, "doctor", "--site=site"])
        self.assertIn("no ssh in PATH", result.stdout)
        run.await_no_processes()

    def test_wrong_flags_write_no_folder(self):
        out = Path(starling.scratch(), "sites")
        for words, message in (
            ("--relay=-v a b", "it must be USER@HOST"),
            ("--relay=me@ a b", "it must be USER@HOST"),
            ("--relay=me@relay:2222 a b", "ssh://USER@HOST:PORT"),
            ("--relay=relay --store=etcd a b", "with a relay it must be relay or embedded"),
            ("--store=relay a b", "name it with --relay"),
            ("--relay=relay a a", "both called a"),
            ("--relay=relay a b:8000", "a name and no port"),
            ("--relay=relay --add c", "whose store and relay they share"),
        ):
            words = ["sites", f"--out={out}", *words.split()]
            result = starling.run(*words, binary=starling.LIGHT_BINARY)
            self.assertIn(message, result.err)
            self.assertEqual((result.code, out.exists()), (2, False))


if __name__ == "__main__":
    sites.isolate()
    unittest.main(verbosity=2)
