"""The Slurm script of docs/clusters.md, submitted to a real Slurm."""

import csv
import glob
import os
import shlex
import signal
import subprocess
import time
import unittest

from tests import starling

_RUNFILES = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"])
WITH_SLURM = os.path.join(_RUNFILES, "tests/slurm/with_slurm")
SCRIPT = os.path.join(_RUNFILES, "docs/starling.sbatch")
UNAVAILABLE = 69


def with_slurm(*command, **kwargs):
    return subprocess.run([WITH_SLURM, "4", *command], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=100, check=False, **kwargs)


def processes_with(text):
    found = []
    for name in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open("/proc/%s/cmdline" % name, encoding="utf-8", errors="replace") as file:
                if text in file.read():
                    found.append(int(name))
        except OSError:
            pass
    return found


class Slurm(unittest.TestCase):

    @classmethod
    def setUpClass(cls):
        result = with_slurm("true")
        if result.returncode == UNAVAILABLE:
            raise unittest.SkipTest(result.stderr.strip().splitlines()[-1])
        assert result.returncode == 0, result.stderr

    def test_runs_tasks_and_passes_on_the_exit_code(self):
        result = with_slurm("sh", "-c", "srun -n 3 sh -c 'echo task $SLURM_PROCID'; exit 7")
        self.assertEqual(result.returncode, 7, result.stderr)
        self.assertEqual(sorted(result.stdout.splitlines()), ["task 0", "task 1", "task 2"])

    def test_who_types_into_the_shell_of_a_step_has_no_workers_yet(self):
        doctor = '"$0" doctor; exit'  # so that a shell stays between
        for step, started_by in (("srun -n 3 --pty sh -c", "hand"), ("srun -n 1 sh -c", "hand"),
                                 ("srun -n 2 sh -c", "Slurm, as process 0")):
            command = "%s %s %s" % (step, shlex.quote(doctor), starling.LIGHT_BINARY)
            result = with_slurm("script", "-qec", command, "/dev/null")
            self.assertRegex(result.stdout, r"started by +%s\r?\n" % started_by, command)

    def test_killed_it_leaves_nothing(self):
        token = "with-slurm-test-%d" % os.getpid()
        process = subprocess.Popen([WITH_SLURM, "4", "sh", "-c", "echo up; sleep 600 # " + token],
                                   stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        self.assertEqual(process.stdout.readline(), "up\n")
        self.assertGreater(len(processes_with(token)), 1)
        process.send_signal(signal.SIGKILL)
        process.wait()
        process.stdout.close()
        deadline = time.monotonic() + 10
        while processes_with(token) or processes_with("/dev/shm/slurm"):
            self.assertLess(time.monotonic(), deadline, "processes are left")

    def test_the_script_trains_to_the_same_bits_as_threads(self):
        directory = starling.scratch()
        config = starling.write(starling.QUADRATIC)
        result = with_slurm(
            "sbatch", "--wait", "--nodes=1", "--ntasks-per-node=4", "--output=log", SCRIPT, config,
            cwd=directory, env=dict(os.environ, STARLING=starling.LIGHT_BINARY))
        with open(os.path.join(directory, "log"), encoding="utf-8") as file:
            self.assertEqual(result.returncode, 0, result.stderr + file.read())
        # The first job of a new cluster has the number 1.
        summary = starling.summary(os.path.join(directory, "runs/1"))
        self.assertEqual(summary["status"], "done")
        threads = starling.trained_summary(starling.QUADRATIC, "--set", "workers_per_node=4")
        self.assertEqual(summary["state_digest"], threads["state_digest"])

    def test_a_stopped_job_is_queued_again_and_goes_on(self):
        directory = starling.scratch()
        # The signal takes seconds on a busy machine. Steps that wait leave it 15, whatever the load.
        paced = starling.QUADRATIC.replace("max_steps: 20", "max_steps: 1000").replace(
            'name: "quadratic"',
            'name: "paced" config { parameters: 64 forward_ms: %d backward_ms: 0 }')
        config = starling.write(paced % 15)
        result = with_slurm(
            "sh", "-c", """
            sbatch --nodes=1 --ntasks-per-node=4 --output=log "$0" "$1"
            until [ -s runs/1/metrics.jsonl ]; do sleep 0.05; done
            scancel --signal=USR1 1
            until scontrol show job 1 | grep -q Restarts=1; do sleep 0.05; done
            until scontrol show job 1 | grep -q COMPLETED; do sleep 0.05; done""", SCRIPT, config,
            cwd=directory, env=dict(os.environ, STARLING=starling.LIGHT_BINARY))
        with open(os.path.join(directory, "log"), encoding="utf-8") as file:
            log = file.read()
        self.assertEqual(result.returncode, 0, result.stderr + log)
        self.assertIn("note: resumes after step ", log)
        summary = starling.summary(os.path.join(directory, "runs/1"))
        self.assertEqual(summary["status"], "done")
        threads = starling.trained_summary(paced % 0, "--set", "workers_per_node=4")
        self.assertEqual(summary["state_digest"], threads["state_digest"])

    def sweep(self, body, script, **kwargs):
        """Runs `script` where a sweep of the bowl is $0 and the binary $1; returns rows of runs.csv."""
        directory = starling.scratch()
        config = starling.write("base {%s}\n%s" % (
            starling.QUADRATIC.replace("max_steps: 20", "max_steps: %d" % kwargs.get("steps", 20)),
            body))
        result = with_slurm("sh", "-c", script, config, starling.LIGHT_BINARY, cwd=directory,
                            env=dict(os.environ, WITH_SLURM_NODES=str(kwargs.get("nodes", 1))))
        logs = ""
        for path in glob.glob(os.path.join(directory, "sweep/slurm/*.log")):
            with open(path, encoding="utf-8") as file:
                logs += file.read()
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr + logs)
        with open(os.path.join(directory, "sweep/runs.csv"), encoding="utf-8", newline="") as file:
            return list(csv.DictReader(file)), logs

    def test_a_sweep_as_a_job_array_has_the_results_of_one_here(self):
        rows, _ = self.sweep(
            """seeds: 3 axis { path: "topology.name" values: "ring" values: "complete" }
            launcher { name: "slurm" config { jobs: 2 cpus_per_node: 2 setup: "export SET_UP=1" } }""",
            'exec "$1" sweep --config="$0" --sweep_dir=sweep --jobs=2')
        self.assertEqual([row["status"] for row in rows], ["done"] * 6)
        alone = starling.trained_summary(
            starling.QUADRATIC, "--set", "seed=2", "--set", "topology.name=complete")
        self.assertEqual(rows[4]["state_digest"], alone["state_digest"])

    def test_a_sweep_at_its_time_limit_is_queued_again_and_goes_on(self):
        steps = 60000
        rows, logs = self.sweep(
            'launcher { name: "slurm" config { cpus_per_node: 1 } }', """
            "$1" sweep --config="$0" --sweep_dir=sweep &
            until ls sweep/runs/*/metrics.jsonl 2> /dev/null; do sleep 0.05; done
            scancel --batch --signal=USR1 1
            until scontrol show job 1 | grep -q Restarts=1; do sleep 0.05; done
            wait $!""", steps=steps)
        self.assertIn("stopping: runs finish their step", logs)
        self.assertEqual([row["status"] for row in rows], ["done"])
        alone = starling.trained_summary(starling.QUADRATIC, "--set", "train.max_steps=%d" % steps)
        self.assertEqual(rows[0]["state_digest"], alone["state_digest"])

    def test_a_requeued_sweep_resumes_and_a_cancelled_one_stays_away(self):
        # Slurm sends SIGTERM to every process of the job in both cases.
        rows, _ = self.sweep(
            'launcher { name: "slurm" config { cpus_per_node: 1 } }', """
            set -ex
            "$1" sweep --config="$0" --sweep_dir=sweep &
            until [ -s sweep/runs/*/metrics.jsonl ]; do sleep 0.05; done
            scontrol requeue 1_1
            until grep -q "resumes after step" sweep/logs/*; do sleep 0.05; done
            until grep -q running sweep/runs/*/STATUS; do sleep 0.05; done
            # A run that is stopped before its next step has no second checkpoint to write.
            lines=$(cat sweep/runs/*/metrics.jsonl | wc -l)
            until [ "$(cat sweep/runs/*/metrics.jsonl | wc -l)" -gt "$lines" ]; do sleep 0.05; done
            scancel 1
            while [ "$(squeue --noheader)" ]; do sleep 0.05; done
            scontrol show job 1 | grep JobState=CANCELLED
            scontrol show job 1 | grep Restarts=1
            [ "$(ls sweep/runs/*/checkpoints/*/manifest.json | wc -l)" = 2 ]
            kill $!
            wait $! || [ $? = 75 ]""", steps=10**8)
        self.assertEqual([row["status"] for row in rows], ["interrupted"])

    def test_a_run_on_two_nodes_uses_both(self):
        # Each process that mpirun starts notes its host before it becomes the program.
        rows, logs = self.sweep(
            """launcher { name: "slurm" config { nodes_per_run: 2
                 setup: "export OMPI_MCA_orte_fork_agent=$PWD/agent" } }""", """
            printf '#!/bin/sh\\necho "started on $(hostname)" >> %s\\nexec "$@"\\n' "$PWD/hosts" > agent
            chmod +x agent
            "$1" sweep --config="$0" --sweep_dir=sweep && cat hosts >> sweep/slurm/1.log""", nodes=2)
        self.assertEqual((logs.count("started on node"), logs.count("started on other")), (2, 2))
        self.assertEqual(rows[0]["state_digest"],
                         starling.trained_summary(starling.QUADRATIC)["state_digest"])


class StandIns(unittest.TestCase):
    """What a real Slurm does not do on demand."""

    def setUp(self):
        self.folder = starling.scratch()
        os.makedirs(self.folder, exist_ok=True)
        self.env = dict(os.environ, PATH=self.folder + ":" + os.environ["PATH"])
        self.tool("sbatch", "echo 7")
        self.tool("squeue", "")
        self.tool("scontrol", "")
        self.command = [
            starling.LIGHT_BINARY, "sweep", "--sweep_dir=sweep", "--config=" + starling.write(
                'launcher { name: "slurm" } base {%s}' %
                starling.QUADRATIC.replace("max_steps: 20", "max_steps: 100000000"))]
        self.assertEqual(self.submit().returncode, 1)  # The job has ended without a result.

    def tool(self, name, script):
        path = os.path.join(self.folder, name)
        with open(path, "w", encoding="utf-8") as file:
            file.write("#!/bin/sh\necho %s >> calls\n%s\n" % (name, script))
        os.chmod(path, 0o755)

    def calls(self):
        with open(os.path.join(self.folder, "calls"), encoding="utf-8") as file:
            return file.read().split()

    def submit(self):
        return subprocess.run(self.command, cwd=self.folder, env=self.env, capture_output=True,
                              text=True, timeout=60, check=False)

    def test_a_failing_squeue_submits_no_second_array(self):
        self.tool("squeue", "echo 'slurm_load_jobs error: Socket timed out' >&2; exit 1")
        self.assertIn("nothing is submitted, because job 7 may still work", self.submit().stderr)
        self.assertEqual(self.calls().count("sbatch"), 1)
        self.tool("squeue", "echo 'slurm_load_jobs error: Invalid job id specified' >&2; exit 1")
        self.submit()
        self.assertEqual(self.calls().count("sbatch"), 2)

    def test_the_watch_outlasts_a_failing_squeue_and_asks_rarely(self):
        self.tool("squeue", "[ -e asked ] && exit 1; touch asked; echo 7_1 RUNNING")
        with subprocess.Popen(self.command, cwd=self.folder, env=self.env, text=True,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as watch:
            self.assertTrue(any("asking again later" in line for line in watch.stderr))
            with self.assertRaises(subprocess.TimeoutExpired):
                watch.wait(2.5)
            watch.terminate()
            self.assertEqual(watch.wait(), 75)
        self.assertEqual(self.calls(), ["sbatch"] + ["squeue"] * 3)

    def test_the_job_ends_when_its_sweep_is_killed(self):
        with subprocess.Popen(["bash", "sweep/slurm/job.sh"], cwd=self.folder, env=self.env) as job:
            try:
                while not glob.glob(self.folder + "/sweep/runs/*/STATUS"):
                    self.assertIsNone(job.poll())
                    time.sleep(0.05)
                with open("/proc/%d/task/%d/children" % (job.pid, job.pid), encoding="utf-8") as file:
                    os.kill(int(file.read()), signal.SIGKILL)
                self.assertEqual(job.wait(30), 128 + signal.SIGKILL)
            finally:
                job.kill()
        self.assertNotIn("scontrol", self.calls())


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
