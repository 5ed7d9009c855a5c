"""A user's module in a plain training loop (models/plain_module.h)."""

import itertools
from collections.abc import Callable
from typing import Any

import torch
from starling_interpreter import generators
from torch.nn import functional

from . import attributes, calls, modules

Array = tuple[str, list[int], memoryview]  # the name of its type, its shape, its bytes

_TYPES = {
    "F16": torch.float16,
    "BF16": torch.bfloat16,
    "F32": torch.float32,
    "F64": torch.float64,
    "I32": torch.int32,
    "I64": torch.int64,
    "U8": torch.uint8,
}


def tensor_of(array: Array, given_type: str = "") -> Any:
    name, shape, memory = array
    if len(memory) == 0:
        return torch.empty(shape, dtype=_TYPES[name])
    tensor = torch.frombuffer(memory, dtype=_TYPES[name]).reshape(shape)
    return tensor.to(getattr(torch, given_type, tensor.dtype))


def like(array: Array, theirs: Any) -> Any:
    """Returns a tensor as Model shows it, in the form that the module has."""
    ours = tensor_of(array)
    if theirs.is_complex():
        return torch.view_as_complex(ours)
    if ours.dtype == torch.uint8 and theirs.dtype != torch.uint8:
        ours = ours.view(theirs.dtype)
        return ours.squeeze(-1) if theirs.element_size() > 1 else ours
    return ours


def _wide(tensor: Any) -> Any:
    tensor = tensor.detach().to_dense()
    return tensor.to(torch.complex128 if tensor.is_complex() else torch.float64)


class Plain:
    def __init__(self, net: Any, loss: Any, of_files: Any, doubles: bool) -> None:
        self.net, self.of_files = net, of_files
        self.caller = calls.Caller(net, loss)
        self.type = torch.float64 if doubles else torch.float32
        if modules.is_lazy(net):
            raise TypeError("it does not take lazy layers; give them the sizes of their inputs")
        if doubles or any(p.requires_grad and p.dtype == torch.float64 for p in net.parameters()):
            self._convert()
        self.way: tuple[Callable[[Any], Any], bool] | None = None
        self.stream, self.calls = 0, itertools.count()
        self.layers = modules.layers(net, False) if loss is None else []

    def _convert(self) -> None:
        self.net._apply(self._floats)

    def _floats(self, x: Any, type_: Any = None) -> Any:
        if x.is_complex():
            return x.to(torch.promote_types(self.type, torch.complex64))
        return x.to(type_ or self.type) if x.is_floating_point() else x

    def _narrow_type(self) -> Any:
        types = (p.dtype for p in self.net.parameters() if p.is_floating_point())
        return next((type_ for type_ in types if type_ in (torch.float16, torch.bfloat16)), None)

    def tolerance(self) -> float:
        return 0.1 if self._narrow_type() else 1e-4 if self.type == torch.float32 else 1e-8

    def _seed_layer(self, *_: Any) -> None:
        """Draws the dropout masks that Starling does, which seeds each layer of a Sequential."""
        starts = list(itertools.accumulate(map(len, self.layers), initial=0))
        if (call := next(self.calls)) in starts:
            generators.begin((self.stream + starts.index(call)) % 2**64)

    def _loss(self, batch: Any, convert: Callable[[Any], Any], other: bool) -> Any:
        batch = calls.handed(batch, convert, "cpu")
        generators.begin(self.stream)
        self.of_files.begin(self.stream)
        self.calls = itertools.count()
        children = {id(module): module for layer in self.layers for module in layer}
        hooks = [child.register_forward_pre_hook(self._seed_layer) for child in children.values()]
        try:
            pair = self.caller.logits(batch, other)
        finally:
            for hook in hooks:
                hook.remove()
        if pair is not None:
            logits = pair[0].to(torch.promote_types(pair[0].dtype, torch.float32))
            return functional.cross_entropy(logits.flatten(0, -2), pair[1].flatten().long())
        loss, _, labels = self.caller.loss(batch, other)
        padded = labels is not None and labels.dtype == torch.int64 and bool((labels < 0).any())
        return loss[loss != 0].mean() if padded and loss.numel() > 1 else loss.mean()

    def _pass(self, batch: Any, convert: Callable[[Any], Any], other: bool) -> float:
        self.net.zero_grad(set_to_none=True)
        loss = self._loss(batch, convert, other)
        loss.backward()
        return float(loss.detach())

    def _first_pass(self, batch: Any, as_given: bool) -> float:
        """Takes the first of the conversions of UserNet::Way with which a pass works."""
        conversions: list[Callable[[Any], Any]] = [
            self._floats,
            lambda x: self._floats(x, self._narrow_type()),
            lambda x: self._floats(x) if x.is_floating_point() else x.long(),
        ]
        if as_given and self.type == torch.float32:
            conversions.insert(0, lambda x: x)
        errors = []
        for converted, other in itertools.product((False, True), repeat=2):
            if converted:
                self._convert()
            for convert in conversions:
                undo = attributes.remember(self.net, self.caller.function)
                buffers = [(buffer, buffer.clone()) for buffer in self.net.buffers()]
                try:
                    loss = self._pass(batch, convert, other)
                    self.way = convert, other
                except Exception as error:
                    errors.append(error)
                # To find out that forward computes the loss has taken a second call of it.
                if self.way and not (self.caller.function is None and self.caller.gives_loss):
                    return loss
                undo()
                for buffer, values in buffers:
                    buffer.data = values
                if self.way:
                    return self._pass(batch, *self.way)
        raise errors[len(conversions) - 1]

    def backward(self, batch: Any, stream: int, as_given: bool) -> float:
        self.net.train()
        self.stream = stream
        with self.of_files.restored():
            return self._pass(batch, *self.way) if self.way else self._first_pass(batch, as_given)

    def descend(self, lr: float) -> None:
        torch.optim.SGD([p for p in self.net.parameters() if p.requires_grad], lr=lr).step()

    def evaluate(self, batch: Any) -> float:
        assert self.way is not None
        self.net.eval()
        self.stream = 0
        with torch.no_grad(), self.of_files.restored():
            return float(self._loss(batch, *self.way))

    def first_difference(self, gradients: bool, ours: dict[str, Array]) -> str:
        state = self.net.state_dict(keep_vars=True)
        theirs = {name: value for name, value in state.items() if torch.is_tensor(value)}
        if gradients:
            theirs = {
                name: torch.zeros_like(value) if value.grad is None else value.grad
                for name, value in reversed(theirs.items())  # as the backward pass goes
                if value.requires_grad
            }
        # Gradients that are 0 but for rounding, as of a bias ahead of batch norm, have no scale.
        floor = 0.1 * sum(float(_wide(v).abs().square().sum()) for v in theirs.values()) ** 0.5
        for name, value in theirs.items():
            if name not in ours:
                if value.layout == torch.strided and value.numel() > 0:
                    return f'"{name}" is missing in Starling'
                continue
            own = like(ours[name], value)
            if own.shape != value.shape:
                return f'"{name}" is {list(own.shape)} in Starling, {list(value.shape)} in PyTorch'
            a, b = _wide(own), _wide(value)
            apart = torch.where((a == b) | (a.isnan() & b.isnan()), 0, (a - b).abs())
            scale = float(b.abs().nan_to_num(posinf=0).norm()) + floor * (1 if gradients else 1e-3)
            if not float(apart.norm()) <= self.tolerance() * scale:
                return f'"{name}" differs by up to {float(apart.max()):.3g}'
        return ""
