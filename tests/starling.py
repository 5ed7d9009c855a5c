"""Runs the starling binary as a user does, for tests."""

import atexit
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest

from tools import quick_start
from tools.packages import needs

_RUNFILES = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"])
BINARY = os.path.join(_RUNFILES, "experiments", "starling")
# The same without models that need LibTorch.
LIGHT_BINARY = os.path.join(_RUNFILES, "tests", "starling_without_torch")

# Bazel 7 sets this, and the scripts that tests start would not find the files beside them.
os.environ.pop("PYTHONSAFEPATH", None)
# Where data are prepared.
os.environ["XDG_CACHE_HOME"] = os.path.join(os.environ["TEST_TMPDIR"], "cache")
# Open MPI names its files after process ids, which are equal in different sandboxes.
os.environ["OMPI_MCA_orte_tmpdir_base"] = os.environ["TEST_TMPDIR"]
os.environ["OMPI_MCA_btl_vader_backing_directory"] = os.environ["TEST_TMPDIR"]

# Eight workers, learnable in a second; every test changes what it is about.
CONFIG = """
name: "tiny"
seed: 3
workers: 8
workers_per_node: 4
topology { name: "alternating_exp_ring" }
algorithm { name: "gossip" config { order: AWC } }
optimizer { name: "accum_adam" config { window: 2 lr: 1e-2 } }
schedule { name: "cosine" }
model { name: "mlp" config { hidden: [24, 16] } }
dataset { name: "synthetic_classification" }
train { global_batch_size: 64 max_steps: 30 }
"""

# A sum of squares that every worker sees differently: needs no LibTorch.
QUADRATIC = """
name: "bowl"
workers: 4
topology { name: "ring" }
optimizer { name: "sgd" config { lr: 0.05 } }
model { name: "quadratic" }
dataset { name: "no_data" }
train { local_batch_size: 1 max_steps: 20 dtype: F64 }
"""

# Transformer base as 7 buckets (63.15 M parameters, F32), 100 ms of computing.
TRANSFORMER_PROFILE = """
fixed_ms: 100
forward_share: 0.33
bucket { mb: 26.3 backward_share: 0.15 } bucket { mb: 26.3 backward_share: 0.15 }
bucket { mb: 26.3 backward_share: 0.15 } bucket { mb: 26.3 backward_share: 0.15 }
bucket { mb: 26.3 backward_share: 0.13 } bucket { mb: 26.3 backward_share: 0.13 }
bucket { mb: 94.8 backward_share: 0.14 }
"""


class Result:
    def __init__(self, code, out, err):
        self.code = code
        self.out = out
        self.err = err


class WarmStart:
    """A binary that is loaded once and started many times (warm_start.cc)."""

    def __init__(self, binary):
        self._binary = binary
        self._socket, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            self._process = subprocess.Popen(
                [binary], stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()],
                start_new_session=True,
                env=dict(os.environ, LD_PRELOAD=os.path.join(_RUNFILES, "tests", "warm_start.so"),
                         STARLING_WARM_START=str(theirs.fileno())))
        atexit.register(self.close)

    def run(self, args, environment, timeout):
        arguments = [self._binary, *args]
        words = [os.getcwd(), str(len(arguments)), *arguments,
                 *(name + "=" + value for name, value in environment.items())]
        with tempfile.TemporaryFile("w+") as out, tempfile.TemporaryFile("w+") as err:
            self._socket.settimeout(timeout)
            try:
                socket.send_fds(self._socket, ["".join(word + "\0" for word in words).encode()],
                                [out.fileno(), err.fileno()])
                status = int.from_bytes(self._socket.recv(4), sys.byteorder)
            except TimeoutError as error:
                self.close(signal.SIGKILL)
                raise subprocess.TimeoutExpired(arguments, timeout) from error
            out.seek(0)
            err.seek(0)
            return Result(os.waitstatus_to_exitcode(status), out.read(), err.read())

    def close(self, kill=None):
        self._socket.close()
        if kill:
            os.killpg(self._process.pid, kill)
        self._process.wait()


# Those that run nothing now, by binary.
_idle = {}


def run(*args, binary=BINARY, env=None, timeout=120):
    """Runs `starling ARGS`; returns its exit code, output and errors.

    The case is skipped if the program needs Python's torch and this machine has none.
    """
    result = _run(args, binary, env, timeout)
    if "has no module torch" in result.out + result.err:
        if reason := needs.reason_to_skip("python3-torch"):
            raise unittest.SkipTest(reason)
    return result


def _run(args, binary, env, timeout):
    environment = dict(os.environ, **(env or {}))
    # A variable may be meant for the loader, which a warm start has left behind.
    if binary != LIGHT_BINARY or not env:
        idle = _idle.setdefault(binary, [])
        try:
            warm = idle.pop()
        except IndexError:  # Others run in other threads.
            warm = WarmStart(binary)
        result = warm.run(args, environment, timeout)
        idle.append(warm)
        return result
    completed = subprocess.run([binary, *args], stdin=subprocess.DEVNULL, capture_output=True,
                               text=True, env=environment, timeout=timeout, check=False)
    return Result(completed.returncode, completed.stdout, completed.stderr)


def scratch():
    """Returns a new directory, gone with the test."""
    return tempfile.mkdtemp(dir=os.environ["TEST_TMPDIR"])


def write(text, name="config.textproto"):
    """Writes a config into a new directory; returns its path."""
    path = os.path.join(scratch(), name)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    return path


def language_config(model):
    """Returns CONFIG with a model of text (its PluginRef in text format) on a few lines."""
    text = write("".join("line %d of %d\n" % (i, i * i) for i in range(300)), "text.txt")
    return CONFIG.replace('model { name: "mlp" config { hidden: [24, 16] } }',
                          "model { %s }" % model).replace(
                              'dataset { name: "synthetic_classification" }',
                              'dataset { name: "text" config { path: "%s" context: 8 } }' % text)


def train(config, *flags, **kwargs):
    """Trains `config` (text); returns (result, run directory)."""
    directory = os.path.join(scratch(), "run")
    result = run("train", "--config=" + write(config), "--run_dir=" + directory, *flags, **kwargs)
    return result, directory


def start(config, directory, *flags, binary=LIGHT_BINARY):
    """Starts a training from the config at a path; returns its process as soon as there are
    metrics."""
    process = subprocess.Popen(
        [binary, "train", "--config=" + config, "--run_dir=" + directory, *flags],
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    path = os.path.join(directory, "metrics.jsonl")
    while not (os.path.exists(path) and os.path.getsize(path)):
        assert process.poll() is None, process.communicate()
        time.sleep(0.002)
    return process


def metrics(directory):
    """Returns the records in a run's metrics.jsonl, all of which must be whole."""
    with open(os.path.join(directory, "metrics.jsonl"), encoding="utf-8") as file:
        return [json.loads(line) for line in file]


def summary(directory):
    """Returns a run's summary.json."""
    with open(os.path.join(directory, "summary.json"), encoding="utf-8") as file:
        return json.load(file)


def trained_summary(config, *flags):
    """Trains and returns the summary; fails unless the run ended well."""
    result, directory = train(config, *flags)
    assert result.code == 0, result.err
    return summary(directory)


quick_start.prepare(LIGHT_BINARY)
