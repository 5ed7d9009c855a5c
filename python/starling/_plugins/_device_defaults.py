"""Lets code that names no device run on a GPU, with the random numbers that it has on the CPU."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import torch
from torch.overrides import TorchFunctionMode


def _on_cpu(value: object) -> object:
    return value.cpu() if isinstance(value, torch.Tensor) else value


class _DrawsOnCpu(TorchFunctionMode):
    """Runs a function that is given a CPU generator there, and copies its result to the GPU."""

    def __init__(self, device: torch.device) -> None:
        super().__init__()
        self._device = device

    def __torch_function__(
        self, func: Any, types: object, args: tuple[Any, ...] = (), kwargs: Any = None
    ) -> Any:
        options = dict(kwargs or {})
        generator = options.get("generator")
        if generator is None or generator.device.type != "cpu":
            return func(*args, **options)
        arguments = [options.pop("tensor"), *args] if "tensor" in options else [*args]  # nn.init
        tensors = [one for one in (*arguments, *options.values()) if isinstance(one, torch.Tensor)]
        device = options.pop("device", None) or (tensors[0].device if tensors else self._device)
        is_in_place = func.__name__.endswith("_")
        target = arguments[0] if is_in_place else options.pop("out", None)
        if is_in_place or func.__name__.endswith("like"):  # These do not read the values.
            arguments[0] = torch.empty_like(arguments[0], device="cpu")
        elif not tensors:
            options["device"] = "cpu"
        elif target is not None:
            options["out"] = torch.empty_like(target, device="cpu")
            if len(tensors) == 1:
                options["device"] = "cpu"
        drawn = func(*map(_on_cpu, arguments), **{k: _on_cpu(v) for k, v in options.items()})
        return drawn.to(device) if target is None else target.copy_(drawn)


class DeviceDefaults:
    """The torch modes under which an algorithm runs on a GPU."""

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self._modes = contextlib.ExitStack()

    def _enter(self) -> None:
        if hasattr(self._device, "__enter__"):  # Before torch 2, there is no default device.
            self._modes.enter_context(self._device)
        self._modes.enter_context(_DrawsOnCpu(self._device))

    @contextlib.contextmanager
    def applied(self) -> Iterator[None]:
        with self._modes:
            self._enter()
            yield

    def suspended_in(self, function: Callable[..., object]) -> Callable[..., object]:
        """The script's optimizer and the model run inside the engine, with their own defaults."""

        def call(*arguments: object) -> object:
            self._modes.close()
            try:
                return function(*arguments)
            finally:
                self._enter()

        return call
