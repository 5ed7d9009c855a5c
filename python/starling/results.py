"""Opens what runs and sweeps have stored. Every attribute is read from the files when asked for."""

import base64
import html
import io
import json
import os
import sys
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from starling._base._errors import ConfigError, Error, RunError
from starling._experiments import _drawing, _program

if TYPE_CHECKING:
    import pandas
    import torch

StrPath = str | os.PathLike[str]

_ALL_WORKERS = -1
_SHOWN_CURVES = ("train/loss", "validation/loss", "validation/accuracy", "consensus/distance")
_SHOWN_NUMBERS = (
    "steps train_loss eval_loss eval_accuracy eval_perplexity eval_bleu eval_mrr "
    "consensus_distance bytes_sent_per_worker sim_seconds wall_seconds"
).split()


def load(path: StrPath) -> "Run | Arms | Sweep":
    """Opens the directory of a run or a sweep, finished or not, whichever version wrote it.

    Raises:
        ConfigError: The directory holds neither.
    """
    folder = Path(path).expanduser()
    if (folder / "sweep.textproto").is_file():
        return Sweep(folder)
    return Arms(folder) if _run_folders(folder) else Run(folder)


class Figure:
    """A figure of the report, which a notebook displays.

    Attributes:
        svg: Its text.
    """

    def __init__(self, svg: str) -> None:
        self.svg = svg

    def save(self, path: StrPath) -> None:
        """Writes the figure as SVG, PDF or PNG, by the suffix. The last two need matplotlib."""
        kind = Path(path).suffix.lower().removeprefix(".")
        if kind not in ("svg", "pdf", "png"):
            raise ConfigError(f"{os.fspath(path)}: a figure is saved as .svg, .pdf or .png")
        try:
            data = self.svg.encode() if kind == "svg" else _drawing.redraw(self.svg, kind)
        except (ImportError, ValueError) as error:
            raise ConfigError(f"{os.fspath(path)}: {error}") from None
        Path(path).write_bytes(data)

    def __repr__(self) -> str:
        return "<starling.Figure; save() writes it as SVG, PDF or PNG>"

    def _repr_svg_(self) -> str:
        return self.svg


class _Results:
    """The base of Run, Arms and Sweep: a result directory with plots and a notebook display."""

    _MARKER_FILE = "config.textproto"  # the file that every such directory has

    def __init__(self, path: StrPath) -> None:
        self.path = Path(path).expanduser().absolute()
        if not (self.path / self._MARKER_FILE).is_file():
            reason = (
                f"it has no {self._MARKER_FILE}" if self.path.is_dir() else "it is no directory"
            )
            raise ConfigError(f"{self.path} holds no results: {reason}")

    def plot(
        self, metric: str = "train/loss", over: Literal["steps", "seconds", "megabytes"] = "steps"
    ) -> Figure:
        """Returns the curves of a metric; for a sweep with a panel per task and up to 20 methods.

        Args:
            metric: A name such as `validation/loss` or `validation/worker_accuracy_worst`, which
                needs at least two values.
            over: The x axis. Seconds are simulated on backend `sim`, and megabytes are sent per
                worker.
        """
        figures = self._figures()
        name = f"{metric.replace('/', '_')}_over_{over}.svg"
        if name not in figures:
            ending = "_over_steps.svg"
            known = [n.removesuffix(ending).replace("_", "/", 1) for n in figures if ending in n]
            raise ConfigError(
                f'{self.path} has no curve "{metric}" over "{over}"; it has '
                f"{', '.join(known) or 'none'}, over steps, seconds or megabytes"
            )
        return Figure(figures[name])

    def _figures(self) -> dict[str, str]:
        from starling import _engine

        return _engine.figures(os.fsencode(self.path), isinstance(self, Sweep))

    def _table_html(self) -> str:
        raise NotImplementedError

    def _repr_html_(self) -> str:
        parts = [f"<p><code>{html.escape(repr(self))}</code></p>"]
        try:
            parts.append(self._table_html())
            figures = self._figures()
        except Error as error:
            return "".join(parts) + f"<p>{html.escape(str(error))}</p>"
        for metric in _SHOWN_CURVES:
            if svg := figures.get(f"{metric.replace('/', '_')}_over_steps.svg"):
                data = base64.b64encode(svg.encode()).decode()
                parts.append(
                    f'<img alt="{metric}" width="440" src="data:image/svg+xml;base64,{data}">'
                )
        return "".join(parts)

    def __repr__(self) -> str:
        return f"starling.{type(self).__name__}({str(self.path)!r})"


class _TrainingResults(_Results):
    """The base of Run and Arms: a directory of `starling train`, which has a status."""

    @property
    def status(self) -> str:
        """`running`, `done`, `diverged`, `failed` or `interrupted`."""
        return _text(self.path / "STATUS").strip()


class Run(_TrainingResults):
    """A run directory. A notebook displays its results and curves.

    Attributes:
        path: The directory.
    """

    @property
    def summary(self) -> dict[str, Any]:
        """The contents of `summary.json`; empty until the run has ended."""
        file = self.path / "summary.json"
        return _json_object(_text(file), str(file)) if file.exists() else {}

    @property
    def metrics(self) -> "pandas.DataFrame":
        """The metrics of the whole run: a row per logged step, and NaN where one has no value."""
        return self._records(of_workers=False).drop(columns="worker").groupby("step").last()

    @property
    def worker_metrics(self) -> "pandas.DataFrame":
        """The metrics of single workers, indexed by step and worker."""
        return self._records(of_workers=True).groupby(["step", "worker"]).last()

    def state_dict(self, worker: int | None = None) -> "dict[str, torch.Tensor]":
        """Returns the model of the latest checkpoint, for `torch.nn.Module.load_state_dict`.

        Args:
            worker: Whose model; by default the average of all.
        """
        from starling._experiments import _safetensors

        if worker is not None and worker < 0:
            raise ConfigError(f"worker is {worker}; ranks count from 0")
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "model.safetensors")
            arguments = ["export", f"--run_dir={self.path}", f"--out={file}"]
            if worker is not None:
                arguments.append(f"--worker={worker}")
            outcome = _program.call(arguments)
            if outcome.code != 0:
                raise outcome.error()
            return _safetensors.read(file)

    def replay(self, *, quiet: bool = True) -> bool:
        """Repeats the run, and returns whether it is reproduced.

        It executes the run's Python files, and names them first, also if `quiet`.

        Args:
            quiet: `False` prints the progress and the first difference.

        Raises:
            RunError: The run cannot be repeated, for example without its data.
        """
        if quiet:
            listed = _program.call(["replay", str(self.path), "--list_code"])
            if listed.code != 0:
                raise RunError(str(listed.error()))
            if listed.output:
                print(listed.output, file=sys.stderr, flush=True)
        outcome = _program.call(["replay", str(self.path)], quiet)
        if outcome.code not in (0, 1):
            raise RunError(str(outcome.error()))
        return outcome.code == 0

    def _records(self, of_workers: bool) -> "pandas.DataFrame":
        import pandas

        jsonl = self.path / "metrics.jsonl"
        csv = self.path / "metrics.csv"
        keys = ["step", "worker", "epoch", "wall_s"]
        if jsonl.exists():
            lines = _whole_lines(jsonl).splitlines()
            rows = [_json_object(line, f"{jsonl}:{i + 1}") for i, line in enumerate(lines)]
        elif csv.exists() and (text := _whole_lines(csv)):
            table = _read_csv(text, csv, keys + ["name", "value"])
            rows = table[keys].to_dict("records")
            for row, name, value in zip(rows, table["name"], table["value"], strict=True):
                row[name] = value
        elif self.status == "running":
            rows = []
        else:
            raise RunError(f"{self.path} has neither metrics.jsonl nor metrics.csv")
        records = pandas.DataFrame(
            [row for row in rows if (row.get("worker") != _ALL_WORKERS) == of_workers]
        )
        columns = keys + [name for name in records if name not in keys]
        try:
            numbers = records.reindex(columns=columns).astype(float)
            return numbers.astype({"step": "int64", "worker": "int64"})
        except (TypeError, ValueError) as error:
            raise RunError(f"the metrics of {self.path} are damaged: {error}") from None

    def _table_html(self) -> str:
        return _numbers_html({self.path.name: self})


class Arms(_TrainingResults, Mapping[str, Run]):
    """A run with arms: a mapping from each arm's name to its `Run`.

    Attributes:
        path: The directory.
    """

    def __getitem__(self, name: str) -> Run:
        if not _has_run(self.path, name):
            raise KeyError(name)
        return Run(self.path / name)

    def __iter__(self) -> Iterator[str]:
        return (folder.name for folder in _run_folders(self.path))

    def __len__(self) -> int:
        return len(_run_folders(self.path))

    @property
    def summary(self) -> "pandas.DataFrame":
        """The summaries, with a row per arm."""
        import pandas

        rows = [{**run.summary, "status": run.status} for run in self.values()]
        return pandas.DataFrame(rows, index=pandas.Index(list(self), name="arm"))

    def _table_html(self) -> str:
        return _numbers_html(self)


class Sweep(_Results):
    """A sweep directory. `sweep[run_id]` is a `Run`, and iteration yields the started runs' ids.

    Attributes:
        path: The directory.
    """

    _MARKER_FILE = "sweep.textproto"

    @property
    def runs(self) -> "pandas.DataFrame":
        """A row per run: its id, status, seed, varied fields and results."""
        return self._table("runs.csv")

    @property
    def summary(self) -> "pandas.DataFrame":
        """A row per combination: means over the seeds, with 95 % intervals."""
        return self._table("summary.csv")

    @property
    def differences(self) -> "pandas.DataFrame":
        """Paired comparisons of each combination with the first of its task."""
        return self._table("differences.csv")

    @property
    def trials(self) -> "pandas.DataFrame":
        """A row per trial of tuning: its values, result and rank, and whether it was chosen."""
        if (self.path / "runs.csv").exists() and not (self.path / "trials.csv").exists():
            raise RunError(f"{self.path} has no trials.csv, which only a sweep that tunes writes")
        return self._table("trials.csv")

    def __getitem__(self, run_id: str) -> Run:
        if not _has_run(self.path / "runs", run_id):
            raise KeyError(f"{self.path} has started no run {run_id!r}")
        return Run(self.path / "runs" / run_id)

    def __iter__(self) -> Iterator[str]:
        return (folder.name for folder in _run_folders(self.path / "runs"))

    def _table(self, name: str) -> "pandas.DataFrame":
        file = self.path / name
        if not file.exists():
            raise RunError(f"{file} does not exist yet; a sweep writes it when it ends or stops")
        # An apostrophe keeps spreadsheets from computing a name such as "+momentum".
        return _read_csv(_text(file), file, []).replace(r"^'('*[-+=@\t\r])", r"\1", regex=True)

    def _table_html(self) -> str:
        table = self.summary
        # The varied fields and the counts come first, then the sweep's metric with its interval.
        last = next((name for name in table if name.endswith("_high")), None)
        return str(table.loc[:, :last].to_html(index=False, na_rep=""))


def _has_run(folder: Path, name: object) -> bool:
    is_one_name = isinstance(name, str) and name not in ("", "..") and Path(name).name == name
    return is_one_name and os.path.exists(folder / str(name) / "config.textproto")


def _run_folders(folder: Path) -> list[Path]:
    return sorted(config.parent for config in folder.glob("*/config.textproto"))


def _text(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8-sig", errors="replace")
    except OSError as error:
        raise RunError(f"cannot read {file}: {error.strerror}") from None


def _whole_lines(file: Path) -> str:
    """Leaves out a last line that is being written, or that a kill has cut off."""
    text = _text(file)
    return text[: text.rfind("\n") + 1]


def _json_object(text: str, location: str) -> dict[str, Any]:
    try:
        value = json.loads(text)
    except ValueError as error:
        raise RunError(f"{location} is damaged: {error}") from None
    if not isinstance(value, dict):
        raise RunError(f"{location} is damaged: expected a JSON object")
    return value


def _read_csv(text: str, file: Path, needed: list[str]) -> "pandas.DataFrame":
    import pandas

    try:
        return pandas.read_csv(
            io.StringIO(text),
            usecols=needed or None,
            float_precision="round_trip",
            # An id such as 12e45 is no number, and an arm called "None" is not missing.
            dtype=dict.fromkeys(["run_id", "state_digest", "arm"], str),
            keep_default_na=False,
            na_values=["", "nan"],
        )
    except ValueError as error:
        raise RunError(f"{file} is damaged: {error}") from None


def _numbers_html(runs: Mapping[str, Run]) -> str:
    summaries = {name: {**run.summary, "status": run.status} for name, run in runs.items()}
    scores = [key for summary in summaries.values() for key in summary if key.startswith("eval_")]
    keys = [
        key
        for key in dict.fromkeys(["status", *_SHOWN_NUMBERS, *scores])
        if any(summary.get(key) is not None for summary in summaries.values())
    ]

    def cell(value: object) -> str:
        if value is None:
            return "<td></td>"
        text = f"{value:.5g}" if isinstance(value, float) else str(value)
        return f"<td>{html.escape(text)}</td>"

    rows = ["<th></th>" + "".join(f"<th>{key}</th>" for key in keys)]
    for name, summary in summaries.items():
        rows.append(cell(name) + "".join(cell(summary.get(key)) for key in keys))
    return "<table>" + "".join(f"<tr>{row}</tr>" for row in rows) + "</table>"
