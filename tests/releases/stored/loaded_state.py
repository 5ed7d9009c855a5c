"""Checks a resume that need not continue bitwise, by the state before its first step."""

import contextlib
import copy
import warnings
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple
from unittest import mock

import torch
import torch.distributed as dist
from starling._checkpoints import _resume
from starling._method.engine._stepper import Stepper
from starling._model._parameters import local

_RULE_HAS_CHANGED = "the method's rule has changed"
_SHARED = "steps", "algorithm/anchor", "algorithm/outer_momentum"
_OWN = "algorithm/interval_start", "algorithm/left_out"


class _Stored(NamedTuple):
    record: dict[str, Any]
    moments: list[dict[str, Any]]  # by parameter


def _on_host(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {key: _on_host(item) for key, item in value.items()}
    return local(value).clone() if isinstance(value, torch.Tensor) else copy.deepcopy(value)


def _moments_in(state: Mapping[str, Any], record: Mapping[str, Any]) -> list[dict[str, Any]]:
    """A distributed checkpoint has a worker's own moments in its record, where they differ."""
    keys = [key for group in state.get("param_groups", ()) for key in group["params"]]
    own = record.get("moments", {})
    return [
        _on_host({**state["state"].get(key, {}), **own.get(str(number), {})})
        for number, key in enumerate(keys)
    ]


def _assert_equal(found: torch.Tensor, stored: torch.Tensor, name: str) -> None:
    """Today's rule may keep an entry in a narrower type."""
    assert torch.equal(found, stored.to(found.dtype)), f"{name} is not what was stored"


def without_residual(saved: Mapping[str, Any]) -> dict[str, Any]:
    """Today's compressor has no error feedback, so what that held back counts as progress."""
    start, residual = _OWN
    entries = dict(saved)
    if residual in entries:
        entries[start] = entries[start] + entries.pop(residual)
    return entries


def _assert_has(stepper: Stepper, stored: _Stored, is_exact: bool) -> None:
    session = stepper.session
    if "engine" not in stored.record:  # Gathered shards have no state of the method.
        assert not is_exact and stepper.steps == stored.record["steps"] > 0
        return
    saved = stored.record["engine"]
    entries: dict[str, Any] = stepper.entries()
    assert stepper.steps == int(saved["steps"]) > 0
    assert {"algorithm/anchor", *(_OWN if is_exact else ())} <= saved.keys()
    if is_exact:
        saved = without_residual(saved)
    for name in saved if is_exact else saved.keys() & _SHARED:
        _assert_equal(entries[name], saved[name], name)
    if not is_exact:
        return
    parameters = session.parameters
    stored_weights = parameters.views_of(stored.record["parameters"])
    for weights, wanted in zip(parameters.params, stored_weights, strict=True):
        _assert_equal(local(weights), wanted, "a weight")
    if session.optimizer is not None:
        trained = [one for group in session.optimizer.param_groups for one in group["params"]]
        # At a site, the first of several optimizers has the record.
        moments = [_on_host(session.optimizer.state.get(one, {})) for one in trained]
        torch.testing.assert_close(moments[: len(stored.moments)], stored.moments, rtol=0, atol=0)


@contextlib.contextmanager
def checked(is_exact: bool = True) -> Iterator[None]:
    """Encloses the load of an earlier rule's checkpoint, and at least one step.

    A checkpoint that is not `is_exact` keeps only what all workers share.
    """
    loaded: dict[int, _Stored] = {}
    compared = []
    load = _resume.load
    begin = Stepper.begin

    def note_and_load(
        stepper: Stepper, reconciler: Any, state: Any, record: Any, *rest: Any
    ) -> None:
        loaded[id(stepper)] = _Stored(_on_host(record), _moments_in(state, record))
        load(stepper, reconciler, state, record, *rest)

    def compare_and_begin(stepper: Stepper) -> None:
        if stored := loaded.pop(id(stepper), None):
            _assert_has(stepper, stored, is_exact)
            compared.append(stored)
        begin(stepper)

    with (
        mock.patch.object(_resume, "load", note_and_load),
        mock.patch.object(Stepper, "begin", compare_and_begin),
        warnings.catch_warnings(record=True) as caught,
    ):
        warnings.simplefilter("default")
        yield
    assert compared, "no checkpoint was loaded before a step"
    told = [str(one.message) for one in caught if _RULE_HAS_CHANGED in str(one.message)]
    has_state = all("engine" in stored.record for stored in compared)
    assert len(told) == (has_state and dist.get_rank() == 0), told


def has_earlier_rule(folder: Path) -> bool:
    """Returns whether the release of this archive had another rule, beside its compressor."""
    return folder.name.startswith(("49ad9885", "8211d3ee"))


@contextlib.contextmanager
def replay_that_warns() -> Iterator[None]:
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        yield
    assert any("since this history was recorded" in str(one.message) for one in caught)
