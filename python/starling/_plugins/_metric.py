"""Calls the function of a config's `metric { ... }`, for python/parts/metric.cc."""

import inspect
import numbers
from typing import Any

import torch


def tensor(doubles: bytearray, shape: list[int], dtype: str) -> torch.Tensor:
    values = torch.frombuffer(doubles, dtype=torch.float64)
    return values.view(shape).to(getattr(torch, dtype))


def score(function: object, outputs: torch.Tensor, targets: torch.Tensor) -> float:
    if not callable(function):
        raise TypeError(
            f"its function is {type(function).__name__}, and must take (outputs, targets)"
        )
    try:
        with torch.no_grad():
            return _number(function(outputs, targets))
    except Exception as error:
        # A wrong signature or result leaves no line of the function in the traceback.
        code = getattr(inspect.unwrap(function), "__code__", None)
        trace = error.__traceback__
        while trace is not None and trace.tb_frame.f_code is not code:
            trace = trace.tb_next
        if trace is None:
            vars(error)["blamed_code"] = code
        raise


def _number(value: Any) -> float:
    shape = getattr(value, "shape", None)
    if shape is not None and all(extent == 1 for extent in shape):
        value = value.item()
        shape = None
    if isinstance(value, numbers.Real):
        return float(value)
    found = type(value).__name__ + ("" if shape is None else f" of shape {list(shape)}")
    raise TypeError(f"a metric must return one number, not {found}")
