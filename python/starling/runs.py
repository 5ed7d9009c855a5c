"""Starts runs and sweeps."""

import contextlib
import os
import re
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from starling._base import _config
from starling._base._config import Config, Overrides
from starling._base._errors import ConfigError, RunError
from starling._experiments import _program
from starling.results import Arms, Run, StrPath, Sweep, load

# The values of each field, or for tuning and `combine="RANDOM"` their range: {"min": 1, "max": 9}.
Axes = Mapping[str, Iterable[Any] | Mapping[str, Any]]

_RESUMABLE_EXIT_CODE = 75
_DICT_FILE = "python-dict.textproto"


def train(
    config: Config,
    *,
    set: Overrides | None = None,
    run_dir: StrPath | None = None,
    resume: bool | StrPath = False,
    np: int | None = None,
    quiet: bool = False,
    **flags: Any,
) -> Run | Arms:
    """Trains a config in a child process, as `starling train` does.

    An interrupt stops the run after its step with a checkpoint, and is then raised again.

    Args:
        config: A recipe's name, a file, or a dict with the fields of a config.
        set: Overrides by path, such as `{"optimizer.config.lr": 0.1}`.
        run_dir: The run directory; by default a new one below `runs`.
        resume: `True` continues the run in `run_dir`, and a path that run or checkpoint.
        np: Starts this many worker processes.
        quiet: Prints nothing. Otherwise progress goes to `sys.stdout`.
        **flags: Other flags of `starling train`, such as `cores=2` or `timeline=True`.

    Returns:
        The `Run`, also if it has diverged, or `Arms` if the config has arms.

    Raises:
        ConfigError: The config or a flag is wrong.
        RunError: The run has failed, or a signal has stopped it.
    """
    arguments = _flags({"run_dir": run_dir, "resume": resume, "np": np, **flags})
    arguments += ["--set=" + assignment for assignment in _config.assignments(set)]
    # Other hosts share the working directory, but not the temporary one.
    with _as_file(config, os.curdir if flags.get("hosts") else None) as file:
        outcome = _program.call(["train", "--config=" + file, *arguments], quiet)
    # Under a launcher only rank 0 reports the directory.
    directory = outcome.directory or (run_dir if outcome.code == 0 else None)
    if directory and outcome.code in (0, 1):
        result = load(directory)
        assert not isinstance(result, Sweep)
        runs = result.values() if isinstance(result, Arms) else [result]
        statuses = {result.status, *(run.status for run in runs)}
        if outcome.code == 0 or statuses - {"done"} == {"diverged"}:
            return result
    raise _error(outcome)


def sweep(
    config: Config,
    *,
    axes: Axes | None = None,
    arms: Mapping[str, Overrides | StrPath] | None = None,
    tune: Axes | None = None,
    arm_tune: Mapping[str, Axes] | None = None,
    set: Overrides | None = None,
    sweep_dir: StrPath | None = None,
    jobs: int | None = None,
    resume: bool = False,
    retry_failed: bool = False,
    fail_fast: bool = False,
    accept_build: bool = False,
    cpu: str | None = None,
    quiet: bool = False,
    **fields: Any,
) -> Sweep:
    """Trains variants of a config, as `starling sweep` does.

    A repeated call trains only the runs that are missing.

    Args:
        config: The base of all runs, as for `train`, or the file of a sweep.
        axes: Values by path, such as `{"topology.name": ["ring", "torus"]}`.
        arms: Variants by name. Each is a dict of overrides, or a recipe or file that fills in
            what the base leaves open.
        tune: Like `axes`, but the best values are found first and then used for all seeds. A range,
            such as `{"min": 1e-3, "max": 1, "log": True}`, is searched with `tune_trials` trials.
        arm_tune: What single `arms` tune besides `tune` or in its place, by the arm's name.
        set: Overrides of the base.
        sweep_dir: The directory; by default one below `sweeps` that is named after the definition.
        jobs: Concurrent runs; by default one per core.
        resume: Continues interrupted runs from their checkpoints.
        retry_failed: Trains failed runs again.
        fail_fast: Stops at the first failure.
        accept_build: Continues a sweep that another build has started.
        cpu: The SIMD instruction set, as for `--cpu`.
        quiet: Prints nothing.
        **fields: Other fields of a sweep, such as `seeds=3` or `metric="eval_accuracy"`.

    Returns:
        The `Sweep`.

    Raises:
        ConfigError: The definition is wrong.
        RunError: A run has failed. `load` opens the others.
    """
    for field, keyword, mapping in (("axis", "axes", axes), ("tune", "tune", tune)):
        if mapping is not None:
            fields[field] = [_axis(*axis) for axis in _items(keyword, mapping)]
    if arms is not None:
        fields["arm"] = [_arm(*arm) for arm in _items("arms", arms)]
    if arm_tune is None:
        arm_tune = {}
    for name, space in _items("arm_tune", arm_tune):
        if arms is None or name not in arms:
            raise ConfigError(f"arm_tune has {name!r}, which is not in arms")
        arm = fields["arm"][list(arms).index(name)]
        arm["tune"] = [_axis(*axis) for axis in _items(f"arm_tune[{name!r}]", space)]
    fields = {field: value for field, value in fields.items() if value is not None}
    assignments = ["base." + assignment for assignment in _config.assignments(set)]
    source = _config.source(config)
    definition: Config
    if _is_sweep(source):
        definition = config
        assignments += _config.assignments(fields)
    else:
        base_field = "base_file" if source.text is None else "base"
        definition = {base_field: config, **fields}
    arguments = _flags(
        {
            "sweep_dir": sweep_dir,
            "jobs": jobs,
            "resume": resume,
            "retry_failed": retry_failed,
            "fail_fast": fail_fast,
            "accept_build": accept_build,
            "cpu": cpu,
        }
    )
    arguments += ["--set=" + assignment for assignment in assignments]
    with _as_file(definition) as file:
        outcome = _program.call(["sweep", "--config=" + file, *arguments], quiet)
    if outcome.code != 0 or outcome.directory is None:
        raise _error(outcome)
    return Sweep(outcome.directory)


def _flags(flags: Mapping[str, object]) -> list[str]:
    for name in ("dry_run", "help"):
        if flags.get(name):
            raise ConfigError(f"{name} makes no run to return; use `starling train --{name}`")
    return [
        f"--{name}" if value is True else f"--{name}={value}"
        for name, value in flags.items()
        if value is not None and value is not False
    ]


def _items(keyword: str, mapping: object) -> Iterable[tuple[str, Any]]:
    if not isinstance(mapping, Mapping):
        raise ConfigError(f"{keyword} is a dict, not {mapping!r}")
    return mapping.items()


def _axis(path: str, values: object) -> dict[str, Any]:
    if isinstance(values, Mapping):
        return {"path": path, **values}
    if isinstance(values, str) or not isinstance(values, Iterable):
        raise ConfigError(f"{path}: expected a list of values, got {values!r}")
    return {"path": path, "values": [_config.bare_value(value, path) for value in values]}


def _arm(name: str, variant: Overrides | StrPath) -> dict[str, Any]:
    if isinstance(variant, str | os.PathLike):
        return {"name": name, "base_file": variant}
    return {"name": name, "set": _config.assignments(variant)}


def _is_sweep(source: _config.Source) -> bool:
    from starling import _engine

    if source.file_or_recipe is None:
        return _engine.is_sweep(source.text or "")
    try:
        return _engine.is_sweep(Path(source.file_or_recipe).expanduser().read_bytes())
    except (OSError, ValueError, RuntimeError):  # a recipe, or a mistake that the engine reports
        return False


@contextlib.contextmanager
def _as_file(config: Config, parent: str | None = None) -> Iterator[str]:
    """Yields what `--config` takes."""
    source = _config.source(config)
    if source.file_or_recipe is not None:
        yield source.file_or_recipe
        return
    # A sweep looks for files beside its own, so this is alone in its folder.
    with tempfile.TemporaryDirectory(prefix=".starling-", dir=parent) as folder:
        file = Path(folder, _DICT_FILE).absolute()
        file.write_text(source.text or "", encoding="utf-8")
        yield str(file)


def _error(outcome: _program.Outcome) -> Exception:
    if outcome.code == _RESUMABLE_EXIT_CODE and outcome.directory:
        return RunError(f"a signal has stopped {outcome.directory}; resume=True continues it")
    error = outcome.error()
    # Lines and columns of a file that the user has never seen would only confuse.
    location = rf"/[^:\n]*/{re.escape(_DICT_FILE)}(:\d+:\d+)?: "
    return type(error)(re.sub(location, "", str(error)))
