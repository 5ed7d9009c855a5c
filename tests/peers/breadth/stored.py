"""Rows that make sweeps, and read what runs and sweeps have stored."""

import functools
import json
import os
import shutil
import zlib
from pathlib import Path

import numpy as np
import pandas
import starling

from tests.peers.breadth.measuring import Programs, call, command, overrides, script
from tests.peers.breadth.runs import TINY_RUN, numpy_gossip, tiny_config
from tests.peers.breadth.table import Cost, Pair, Row

_PARSE = """
import glob, json
[json.loads(line) for name in glob.glob({pattern!r}) for line in open(name)]
"""


class _Stored:
    """Makes each folder once, for all rows that read it."""

    def __init__(self, programs: Programs) -> None:
        self._programs = programs
        self._sweep = functools.cache(self._make_sweep)
        self._run = functools.cache(self._make_run)

    def _make_sweep(self, runs: int) -> tuple[Path, Cost]:
        rates = json.dumps([f"{1e-4 * (number + 1):.4f}" for number in range(runs)])
        axis = f'axis {{ path: "optimizer.config.lr" values: {rates} }}'
        Path("s.textproto").write_text(f'name: "s" base {{ {TINY_RUN} }} {axis}')
        folder = Path(f"sweep{runs}").absolute()
        words = "--config=s.textproto", f"--sweep_dir={folder}", "--jobs=1"
        return folder, command(self._programs.base, "sweep", *words)

    def _make_run(self, *settings: str) -> Path:
        folder = Path("run", *settings).absolute()
        words = tiny_config(), f"--run_dir={folder}", *overrides(*settings)
        command(self._programs.base, "train", *words)
        return folder

    def _logged_run(self, steps: int) -> Path:
        return self._run(f"train.max_steps={steps}", "train.log_every_steps=1")

    def _wide_run(self, parameters: int) -> Path:
        return self._run(f"model.config.dimension={parameters}", "workers=2", "train.max_steps=1")

    def sweep(self, runs: int) -> Pair:
        one = numpy_gossip(4, 10, 20)
        return self._sweep(runs)[1], one._replace(seconds=runs * one.seconds)

    def report_of_sweep(self, runs: int) -> Pair:
        folder, _ = self._sweep(runs)
        plain = script(_PARSE.format(pattern=f"{folder}/runs/*/metrics.jsonl"))
        return command(self._programs.base, "report", folder), plain

    def plot(self, runs: int) -> Pair:
        folder, _ = self._sweep(runs)
        files = list(folder.glob("runs/*/metrics.jsonl"))
        plain = call(lambda: [[*map(json.loads, one.read_text().splitlines())] for one in files])
        return call(lambda: starling.load(folder).plot()), plain

    def summaries(self, runs: int) -> Pair:
        small, _ = self._sweep(1)
        folder = Path(f"copies{runs}").absolute()
        shutil.copytree(small, folder)
        (run,) = (small / "runs").iterdir()
        for number in range(1, runs):
            shutil.copytree(run, folder / "runs" / str(number), copy_function=os.link)
        sweep = starling.load(folder)
        own = call(lambda: [sweep[name].summary for name in sweep])
        files = folder.glob("runs/*/summary.json")
        return own, call(lambda: [json.loads(file.read_text()) for file in files])

    def metrics(self, steps: int) -> Pair:
        folder = self._logged_run(steps)
        plain = call(lambda: pandas.read_json(folder / "metrics.jsonl", lines=True))
        return call(lambda: starling.load(folder).metrics), plain

    def report_of_run(self, steps: int) -> Pair:
        folder = self._logged_run(steps)
        plain = script(_PARSE.format(pattern=f"{folder}/metrics.jsonl"))
        return command(self._programs.base, "report", folder), plain

    def export(self, parameters: int) -> Pair:
        out = f"model{parameters}.safetensors"
        own = command(self._programs.base, "export", self._wide_run(parameters), f"--out={out}")
        return own, script(f"open('copy', 'wb').write(open({out!r}, 'rb').read())")

    def state_dict(self, parameters: int) -> Pair:
        folder = self._wide_run(parameters)
        file = Path("values").absolute()
        np.zeros(parameters, np.float32).tofile(file)
        exporting, _ = self.export(parameters + 1)  # It runs that command, as a child.
        own = call(lambda: starling.load(folder).state_dict())

        def checked_average() -> None:
            models = [np.fromfile(file, np.float32) for _ in range(2)]
            for model in models:
                zlib.crc32(model.data)
            np.mean(models, axis=0)

        plain = call(checked_average)
        return own._replace(seconds=own.seconds + exporting.seconds), plain


def rows(programs: Programs) -> list[Row]:
    stored = _Stored(programs)
    parsing = "parsing the metrics in Python"
    return [
        Row("sweep, tiny runs", "a NumPy process for each run", 10, "runs", stored.sweep),
        Row("report of a sweep", parsing, 10, "runs", stored.report_of_sweep),
        Row("Sweep.plot", parsing, 10, "runs", stored.plot),
        Row("sweep[id].summary of every run", "json.loads", 100, "runs", stored.summaries),
        Row("Run.metrics", "pandas.read_json", 3000, "steps", stored.metrics),
        Row("report of a run", parsing, 3000, "steps", stored.report_of_run),
        Row("export", "a copy of the file", 1_000_000, "parameters", stored.export),
        Row("Run.state_dict", "a checked mean", 1_000_000, "parameters", stored.state_dict),
    ]
