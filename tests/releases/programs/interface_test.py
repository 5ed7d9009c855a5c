"""Holds the program to interface.txt, the names and exit codes that users' scripts rely on.

Nothing on the list may vanish. To write it anew:

    ./bazelw run //tests/releases/programs:interface_test -- --write
"""

import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import unittest

from tests import starling

# Resolved, so that --write writes to the source tree.
LIST = pathlib.Path(__file__).resolve().with_name("interface.txt")
PRINT_CONFIG_NAMES = sys.argv.pop(1)

VALIDATED = starling.QUADRATIC.replace("max_steps: 20", "max_steps: 20 eval_every_steps: 10")
SWEEP = f'name: "s" base {{ {starling.QUADRATIC} }} seeds: 1'

# Together with a run that survives failures, these write every optional key of summary.json.
OPTIONAL_KEYS = [
    ["backend.name=sim", "train.target_loss=1"],
    ["model={name: 'paced' config {parameters: 64 tensors: 2}}", "pipeline.stages=2"],
    ["model={name: 'mlp'}", "dataset.name=synthetic_classification", "train.target_accuracy=0.5"],
    [
        "model={name: 'gcn'}",
        "dataset={name: 'block_model' config {predict_edges: true fanout: [-1, -1]}}",
        "train.target_mrr=0.5",
    ],
]


def run(*args):
    return starling.run(*args, binary=starling.LIGHT_BINARY)


def output(*args):
    result = starling.run(*args)
    assert result.code == 0, result.err
    return result.out


def command_line():
    for verb in re.findall(r"^  (\w+) ", output("help"), re.MULTILINE):
        yield f"subcommand {verb}"
        for flag in re.findall(r"^  (--\w+)", output(verb, "--help"), re.MULTILINE):
            yield f"flag {verb} {flag}"
    for words in (["--help"], ["-h"], ["--version"], ["version"], ["help"]):
        if run(*words).code == 0:
            yield f"subcommand {words[0]}"


def config_names():
    yield from subprocess.check_output([PRINT_CONFIG_NAMES], text=True).splitlines()
    for kind in ("cluster", "recipe"):
        for name in re.findall(r"^  (\S+)", output("list", kind), re.MULTILINE):
            yield f"{kind} {name}"


def keys(value, path=""):
    """Yields the path of every key in a JSON value. Lists add nothing to a path."""
    if isinstance(value, list):
        for element in value:
            yield from keys(element, path)
    elif isinstance(value, dict):
        for key, member in value.items():
            yield path + key
            yield from keys(member, f"{path}{key}.")


def summary_with_min_workers():
    """Trains in two processes, started as torchrun would."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    directory = os.path.join(starling.scratch(), "run")
    command = [starling.LIGHT_BINARY, "train", f"--config={starling.write(starling.QUADRATIC)}"]
    command += [f"--run_dir={directory}", "--set=backend.name=tcp"]
    command += ["--set=workers=2", "--set=min_workers=2"]
    world = dict(os.environ, WORLD_SIZE="2", MASTER_ADDR="127.0.0.1", MASTER_PORT=str(port))
    workers = [
        subprocess.Popen(command, stdout=subprocess.DEVNULL, env=dict(world, RANK=str(rank)))
        for rank in range(2)
    ]
    assert [worker.wait(timeout=60) for worker in workers] == [0, 0]
    return starling.summary(directory)


def summary_keys():
    summaries = [summary_with_min_workers()]
    for settings in OPTIONAL_KEYS:
        summaries.append(starling.trained_summary(VALIDATED, *(f"--set={s}" for s in settings)))
    for key in keys(summaries):
        yield f"summary {key}"


def train(*flags):
    return starling.train(starling.QUADRATIC, *flags, binary=starling.LIGHT_BINARY)


def code_after(signal_number):
    directory = os.path.join(starling.scratch(), "run")
    config = starling.write(starling.QUADRATIC)
    process = starling.start(config, directory, "--set=train.max_steps=1000000000")
    process.send_signal(signal_number)
    process.communicate(timeout=60)
    return process.returncode


def sweep(*flags):
    directory = os.path.join(starling.scratch(), "sweep")
    return run("sweep", f"--config={starling.write(SWEEP)}", f"--sweep_dir={directory}", *flags)


def exit_codes():
    config = f"--config={starling.write(starling.QUADRATIC)}"
    done, directory = train()
    other = train("--set=optimizer.config.lr=0.01")[1]
    codes = {
        "no subcommand": run().code,
        "unknown subcommand": run("trian").code,
        "unknown flag": run("train", config, "--no_such_flag").code,
        "train: done": done.code,
        "train: diverged": train("--set=optimizer.config.lr=1e200")[0].code,
        "train: invalid config": train("--set=workers=0")[0].code,
        "train: checkpoint of another experiment": train(
            f"--resume={directory}", "--set=workers=2"
        )[0].code,
        "verify: accepted": run("verify", config).code,
        "verify: refused": run("verify", config, "--set=mixing.staleness=9").code,
        "replay: equal": run("replay", directory).code,
        "replay: different": run("replay", directory, other).code,
        "sweep: done": sweep().code,
        "sweep: invalid definition": sweep("--set=seeds=0").code,
    }
    for name in ("SIGHUP", "SIGINT", "SIGTERM", "SIGUSR1"):
        codes[f"train: {name}"] = code_after(signal.Signals[name])
    for case, code in codes.items():
        yield f"exit {case} -> {code}"


# The first word of a line -> what finds such lines in the program.
FINDERS = {
    ("subcommand", "flag"): command_line,
    ("plugin", "field", "cluster", "recipe"): config_names,
    ("summary",): summary_keys,
    ("exit",): exit_codes,
}


def listed():
    return set(LIST.read_text(encoding="utf-8").splitlines())


class InterfaceTest(unittest.TestCase):
    def test_nothing_has_vanished(self):
        for words, find in FINDERS.items():
            with self.subTest(find.__name__):
                promised = {line for line in listed() if line.split()[0] in words}
                self.assertEqual({line.split()[0] for line in promised}, set(words))
                vanished = sorted(promised - set(find()))
                if vanished:
                    self.fail("released, and now gone or changed:\n  " + "\n  ".join(vanished))

    def test_every_line_is_checked(self):
        known = {word for words in FINDERS for word in words}
        self.assertEqual([line for line in listed() if line.split()[0] not in known], [])


if __name__ == "__main__":
    if sys.argv[1:] == ["--write"]:
        lines = set().union(*(find() for find in FINDERS.values()))
        LIST.write_text("".join(f"{line}\n" for line in sorted(lines)), encoding="utf-8")
    else:
        unittest.main()
