"""The emulated cluster keeps its limits, passes on what its program returns, and leaves nothing."""

import os
import re
import signal
import subprocess
import sys
import time
import unittest

HERE = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"], "tests/netcluster")
RUN = os.path.join(HERE, "run")
TRAFFIC = os.path.join(HERE, "traffic.py")
UNAVAILABLE = 69
os.environ.pop("PYTHONSAFEPATH", None)  # Bazel 7 sets it, and RUN imports the files beside it.


def run(*arguments):
    return subprocess.run([RUN, *arguments], stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=60, check=False)


def processes():
    """{process id: command line} of this machine."""
    found = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open("/proc/%s/cmdline" % name, encoding="utf-8", errors="replace") as file:
                found[int(name)] = file.read()
        except OSError:
            pass
    return found


def network_namespaces():
    found = set()
    for name in filter(str.isdigit, os.listdir("/proc")):
        try:
            found.add(os.readlink("/proc/%s/ns/net" % name))
        except OSError:
            pass
    return found


def devices():
    return sorted(os.listdir("/sys/class/net"))


class Usage(unittest.TestCase):

    def test_a_rate_without_unit_is_refused(self):
        result = run("--rate", "200")
        self.assertEqual(result.returncode, 2)
        self.assertIn("--rate is '200'; write it like 200mbit, 1.5gbit or 500kbit", result.stderr)

    def refused(self, event, *words):
        result = run("--hosts", "3", "--event", event, *words)
        self.assertEqual(result.returncode, 2)
        return result.stderr.splitlines()[-1].split("--event %r: " % event)[1]

    def test_events_that_cannot_be_are_refused(self):
        example = 'write it like "at 20s unplug host 2"; --help lists all events'
        for event in ("unplug host 2", "at 20 unplug host 2", "at 20s unplug host", "at 20s leave",
                      "at 20s join\n", ""):
            self.assertEqual(self.refused(event), example)
        self.assertEqual(self.refused("at 2s unplug host 3"), "there is no host 3; they are 0 to 2")
        self.assertEqual(self.refused("at 2s kill worker 6", "--per_host", "2"),
                         "there is no worker 6; they are 0 to 5")
        for sides in ("0 from 1", "0,1 from 1,2", "0,1,2 from 3"):
            self.assertEqual(self.refused("at 2s split hosts " + sides),
                             "each of the hosts 0 to 2 must be on one side")
        self.assertEqual(self.refused("at 2s slow host 1 by 0.5"),
                         "nothing can be slower by a factor below 1")

    def test_hosts_that_cannot_be_far_are_refused(self):
        for flags, answer in (
                (["--far=x"], "--far is 'x'; write it like 4,5,6,7"),
                (["--far=2"], "--far is '2'; name some of the hosts 0 to 1, but not all"),
                (["--far=0,1"], "--far is '0,1'; name some of the hosts 0 to 1, but not all"),
                (["--far=1", "--far_rate=20"], "--far_rate is '20'; write it like 20mbit"),
                (["--far=1", "--far_delay=20"], "--far_delay is '20'; write it like 20ms"),
                (["--far=1", "--event=at 2s unplug host 1"],
                 "with --far, no event can unplug, plug, split or join hosts")):
            result = run("--hosts=2", *flags)
            self.assertEqual(result.returncode, 2)
            self.assertEqual(result.stderr.splitlines()[-1], "run: error: " + answer)

    def test_one_sentence_says_what_is_missing(self):
        result = subprocess.run([sys.executable, RUN, "--hosts", "2"], env={"PATH": "/nowhere"},
                                capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, UNAVAILABLE)
        self.assertRegex(result.stderr, "^netcluster: .*(needs root|is missing; install it with: "
                                        "apt-get install [a-z0-9-]+)\n$")


class Cluster(unittest.TestCase):

    @classmethod
    def setUpClass(cls):
        result = run("--rate", "100mbit", "--program", "/bin/true")
        if result.returncode == UNAVAILABLE:
            raise unittest.SkipTest(result.stderr.strip())
        assert result.returncode == 0, result.stderr

    def mbit_per_second(self, megabytes, senders, hosts, per_host=1, flags=()):
        """What arrived at rank 0, all senders together."""
        result = run("--rate", "40mbit", "--hosts", str(hosts), "--per_host", str(per_host), *flags,
                     "--program", sys.executable, "--", TRAFFIC, str(megabytes),
                     *map(str, senders))
        self.assertEqual(result.returncode, 0, result.stderr)
        seconds = float(re.search(r"seconds ([0-9.]+)", result.stdout).group(1))
        return 8 * megabytes * len(senders) / seconds

    def test_what_a_host_sends_is_limited(self):
        rate = self.mbit_per_second(4, senders=[1], hosts=2)
        self.assertLess(rate, 42)  # headers take 4 %, buffers give a little
        self.assertGreater(rate, 28)

    def test_what_a_host_receives_is_limited_whoever_sends(self):
        rate = self.mbit_per_second(2, senders=[1, 2], hosts=3)
        self.assertLess(rate, 44)
        self.assertGreater(rate, 28)

    def test_processes_of_a_host_are_not_limited(self):
        self.assertGreater(self.mbit_per_second(20, senders=[1], hosts=1, per_host=2), 100)

    def test_hosts_can_be_far_from_each_other(self):
        far = ["--far=2,3", "--far_rate=8mbit", "--far_delay=50ms"]
        # 1 MB takes a second, and it begins after a word from the other side.
        self.assertLess(self.mbit_per_second(1, [2], hosts=4, flags=far), 8 / 1.1)
        # Every two hosts have the whole rate.
        self.assertGreater(self.mbit_per_second(1, [2, 3], hosts=4, flags=far), 9)
        self.assertGreater(self.mbit_per_second(2, [1], hosts=4, flags=far), 20)

    def test_lost_frames_are_sent_again(self):
        # RetransSegs, within one line, because mpirun interleaves the lines of the two hosts.
        count = 'echo "resent $(grep "^Tcp: [0-9]" /proc/net/snmp | cut -d" " -f13) frames"'
        result = run("--loss=5%", "--queue=2s", "--congestion=cubic", "--program", "/bin/sh", "--",
                     "-c", '"$@" && ip route && ' + count, "sh",
                     sys.executable, TRAFFIC, "0.5", "1")
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("congctl cubic", result.stdout)
        retransmitted = re.findall(r"resent (\d+) frames", result.stdout)
        self.assertGreater(max(map(int, retransmitted)), 3)

    def test_each_host_sees_only_its_own_disk(self):
        disks = os.path.join(os.environ["TEST_TMPDIR"], "disks")
        result = run("--own_disks", disks, "--program", "/bin/sh", "--", "-c",
                     'touch /mnt/of_$(uname -n); ls "$0"', disks)
        self.assertEqual((result.returncode, result.stdout), (0, ""), result.stderr)
        for host in "host0", "host1":
            self.assertEqual(os.listdir(os.path.join(disks, host)), ["of_" + host])

    def test_the_exit_code_is_the_programs(self):
        self.assertEqual(run("--program", "/bin/sh", "--", "-c", "exit 7").returncode, 7)

    def test_a_host_is_named_and_knows_the_others(self):
        result = run("--hosts", "2", "--program", "/bin/sh", "--", "-c",
                     "echo $(uname -n) sees $(getent hosts host0 | cut -d' ' -f1)")
        self.assertEqual(sorted(re.findall(r"host\d sees [0-9.]+", result.stdout)),
                         ["host0 sees 10.0.0.1", "host1 sees 10.0.0.1"])

    def test_a_delay_works_or_is_answered(self):
        result = run("--delay", "1ms", "--program", "/bin/true")
        if result.returncode != 0:
            self.assertEqual(result.returncode, UNAVAILABLE)
            self.assertEqual(result.stderr, "netcluster: this kernel has no netem (sch_netem), "
                                            "which --delay needs\n")

    def with_events(self, events, *arguments, hosts=4):
        """What each rank says last in its line of traffic.py while these events happen."""
        result = run("--hosts", str(hosts), *("--event=" + event for event in events),
                     "--program", "/bin/sh", "--", "-c",
                     'STARLING_WORKER=$OMPI_COMM_WORLD_RANK exec "$@"', "sh", *arguments)
        self.assertEqual(result.returncode, 0, result.stderr)
        # Where two speak at once, mpirun may put both into one line.
        said = re.findall(r"(?:host|rank) (\d+)(?: reaches|:) ([0-9,.]+)", result.stdout)
        return [last for _, last in sorted(said)]

    def who_reaches_whom(self, *events):
        return self.with_events(["at 0s " + event for event in events], sys.executable, TRAFFIC,
                                "REACH", "4")

    def test_hosts_are_unplugged_and_the_network_splits(self):
        split = "split hosts 0,2 from 3,1"
        self.assertEqual(self.who_reaches_whom(split), ["0,2", "1,3", "0,2", "1,3"])
        self.assertEqual(self.who_reaches_whom(split, "unplug host 3"), ["0,2", "1", "0,2", "3"])

    def test_two_hosts_are_parted_from_each_other_only(self):
        part = "part host 1 from host 3"
        self.assertEqual(self.who_reaches_whom(part), ["0,1,2,3", "0,1,2", "0,1,2,3", "0,2,3"])
        self.assertEqual(self.who_reaches_whom(part, "join"), ["0,1,2,3"] * 4)

    def test_what_was_parted_comes_together(self):
        self.assertEqual(self.who_reaches_whom("split hosts 0,2 from 3,1", "join"), ["0,1,2,3"] * 4)
        self.assertEqual(self.who_reaches_whom("unplug host 1", "unplug host 2", "plug host 2"),
                         ["0,2,3", "1", "0,2,3", "0,2,3"])

    def test_hosts_and_workers_are_slowed(self):
        shares = [float(share) for share in self.with_events(
            ["at 0s slow host 1 by 8", "at 0s slow worker 2 by 8", "at 0s slow worker 0 by 8",
             "at 0s slow worker 0 by 1"], sys.executable, TRAFFIC, "COMPUTE", "1", hosts=3)]
        for share in shares[1:]:
            self.assertLess(share, 0.25)
            self.assertLess(share, shares[0])

    def test_a_worker_is_frozen_until_it_thaws(self):
        began = time.monotonic()
        # That its host is slow, too, does not wake it up.
        self.with_events(["at 0s slow host 1 by 2", "at 0s freeze worker 1", "at 4s thaw worker 1"],
                         "sleep", "0.2", hosts=2)
        self.assertGreater(time.monotonic() - began, 4)

    def test_a_worker_is_killed(self):
        # Several times, because nobody knows how long mpirun takes to start it.
        result = run("--hosts", "2", *("--event=at %gs kill worker 1" % (0.5 * i) for i in range(40)),
                     "--program", "/bin/sh", "--", "-c",
                     "STARLING_WORKER=$OMPI_COMM_WORLD_RANK exec sleep 30")
        self.assertEqual(result.returncode, 128 + signal.SIGKILL)
        self.assertIn("netcluster: at 0s kill worker 1\n"
                      "netcluster: nobody to kill: no process has STARLING_WORKER=1\n",
                      result.stderr)

    def leaves_nothing_after(self, number):
        before = devices()
        token = "netcluster-test-%d-%d" % (os.getpid(), number)
        cluster = subprocess.Popen(
            [RUN, "--hosts", "2", "--rate", "40mbit", "--program", sys.executable, "--", TRAFFIC,
             "BUSY", token],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        namespace = cluster.stdout.readline().strip()
        self.assertIn(namespace, network_namespaces())
        # run, its init, the hosts' holders, mpirun, orted, the two programs.
        self.assertGreater(sum(token in line for line in processes().values()), 4)
        cluster.send_signal(number)
        cluster.wait(timeout=30)
        cluster.stdout.close()
        deadline = time.monotonic() + 10
        while any(token in line for line in processes().values()):
            self.assertLess(time.monotonic(), deadline, "processes are left")
        while namespace in network_namespaces():
            self.assertLess(time.monotonic(), deadline, "a namespace is left")
        self.assertEqual(devices(), before)
        with open("/proc/mounts", encoding="utf-8") as file:
            self.assertNotIn("netcluster", file.read())
        return cluster.returncode

    def test_killed_it_leaves_nothing(self):
        self.assertEqual(self.leaves_nothing_after(signal.SIGKILL), -signal.SIGKILL)

    def test_terminated_it_leaves_nothing(self):
        self.assertNotEqual(self.leaves_nothing_after(signal.SIGTERM), 0)

    def test_interrupted_it_leaves_nothing(self):
        self.assertNotEqual(self.leaves_nothing_after(signal.SIGINT), 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
