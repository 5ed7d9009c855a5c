"""Runs the starling binary as a user does, for tests."""

import json
import os
import subprocess
import tempfile
import time
import unittest

from tools import quick_start
from tools.packages import needs
from tools.warm_start import warm_start

_RUNFILES = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"])
BINARY = os.path.join(_RUNFILES, "tests", "programs", "starling")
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


def run(*args, binary=BINARY, env=None, timeout=120, cold=False):
    """Runs `starling ARGS`; returns its exit code, output and errors.

    It is a fork of a loaded program (tools/warm_start) unless `cold`. The case is skipped if the
    program needs Python's torch and this machine has none.
    """
    result = _run(args, binary, env, timeout, cold)
    if "has no module torch" in result.out + result.err:
        if reason := needs.reason_to_skip("python3-torch"):
            raise unittest.SkipTest(reason)
    return result


def _run(args, binary, env, timeout, cold):
    environment = dict(os.environ, **(env or {}))
    # The light binary loads quickly, so it tests how variables and workers take a real start.
    if not (cold or (binary == LIGHT_BINARY and env)):
        environment |= warm_start.variables(binary, with_workers=binary == BINARY)
        binary = warm_start.CLIENT
    # Not pipes, which a process that the run leaves behind would keep open.
    with tempfile.TemporaryFile("w+") as out, tempfile.TemporaryFile("w+") as err:
        code = subprocess.run([binary, *args], stdin=subprocess.DEVNULL, stdout=out, stderr=err,
                              env=environment, timeout=timeout, check=False).returncode
        out.seek(0)
        err.seek(0)
        return Result(code, out.read(), err.read())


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
