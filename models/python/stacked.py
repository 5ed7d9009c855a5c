"""Runs the forward pass of several workers as one, under vmap (Model::StackedPass)."""

import contextlib
import functools
import threading
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import torch
from starling_interpreter import generators
from torch.utils._python_dispatch import TorchDispatchMode

from . import calls

try:
    from torch.func import vmap
except ImportError:  # torch 1.13
    from functorch import vmap  # type: ignore[no-redef]

# vmap computes such an operator worker by worker, which is slower, but right.
warnings.filterwarnings("ignore", "There is a performance drop")

# Operators that vmap calls with the workers on the first axis, of a tensor or of a size.
_OF_TENSOR = {
    *("bernoulli", "bernoulli_", "cauchy_", "exponential_", "geometric_", "log_normal_"),
    *("native_dropout", "normal_", "random_", "uniform_", "multinomial", "poisson"),
    *("rand_like", "randint_like", "randn_like"),
}
_OF_SIZE = {"rand", "randint", "randn"}


@functools.cache
def _dropout_follows_memory() -> bool:
    """Returns whether this torch draws a mask in the order of its input's memory."""
    masks = []
    for ones in (torch.ones(8, 8), torch.ones(8, 8).t()):
        with generators.forked(0, gpus=False):
            masks.append(torch.dropout(ones, 0.5, True))
    return not torch.equal(*masks)


class _OwnDraws(TorchDispatchMode):
    """Lets each worker draw the numbers that it would draw in a pass of its own."""

    def __init__(self, streams: list[int]) -> None:
        super().__init__()
        self.streams = streams
        self.begin(0)

    @classmethod
    def _should_skip_dynamo(cls) -> bool:
        return False  # Otherwise torch imports its compiler, which takes seconds.

    @contextlib.contextmanager
    def drawing(self) -> Iterator[None]:
        """Enters the mode. Under vmap, dropout would draw its mask in the order of the indices."""
        dropout, thread = torch.nn.functional.dropout, threading.get_ident()

        def in_memory_order(input: Any, *more: Any, **options: Any) -> Any:
            if threading.get_ident() != thread or input.is_contiguous() or 0 in input.stride():
                return dropout(input, *more, **options)
            order = sorted(range(input.dim()), key=lambda axis: -input.stride(axis))
            back = sorted(range(input.dim()), key=order.__getitem__)
            return dropout(input.permute(order), *more, **options).permute(back)

        if _dropout_follows_memory():
            torch.nn.functional.dropout = in_memory_order
        try:
            with self:
                yield
        finally:
            torch.nn.functional.dropout = dropout

    def begin(self, layer: int) -> None:
        self.seeds = [(stream + layer) % 2**64 for stream in self.streams]
        self.states: dict[Any, list[Any]] = {}  # by device

    def _each(self, device: Any, draw: Callable[[int], Any]) -> list[Any]:
        generator = torch.default_generator
        if device.type == "cuda":
            generator = torch.cuda.default_generators[device.index or torch.cuda.current_device()]
        outer = generator.get_state()
        if device.type not in self.states:
            self.states[device.type] = [generator.manual_seed(s).get_state() for s in self.seeds]
        states, results = self.states[device.type], []
        for worker, state in enumerate(states):
            generator.set_state(state)
            results.append(draw(worker))
            states[worker] = generator.get_state()
        generator.set_state(outer)
        return results

    def __torch_dispatch__(
        self, op: Any, types: Any, given: Sequence[Any] = (), options: Any = None
    ) -> Any:
        options, name, count = options or {}, op.overloadpacket.__name__, len(self.streams)
        if (name not in _OF_TENSOR and name not in _OF_SIZE) or options.get("generator"):
            return op(*given, **options)
        if name in _OF_SIZE:
            size = given[-1]
            if not size or size[0] != count:
                return op(*given, **options)
            device = torch.device(options.get("device") or "cpu")
            return torch.stack(self._each(device, lambda _: op(*given[:-1], size[1:], **options)))
        first = given[0]
        if first.dim() == 0 or first.size(0) != count:
            return op(*given, **options)

        def draw(worker: int) -> Any:
            own = (v[worker] if torch.is_tensor(v) and v.dim() == first.dim() else v for v in given)
            return op(*own, **options)

        results = self._each(first.device, draw)
        if name.endswith("_"):
            return first
        if isinstance(results[0], tuple):
            return tuple(map(torch.stack, zip(*results, strict=True)))
        return torch.stack(results)


def _tensors(batch: Any, model: Any) -> Iterator[Any]:
    """Yields the tensors of a batch, which may differ from `model` in nothing but their values."""
    if torch.is_tensor(batch) and torch.is_tensor(model):
        if batch.shape != model.shape:
            raise ValueError(
                f"the workers' batches differ in shape: {list(batch.shape)} and {list(model.shape)}"
            )
        yield batch
    elif isinstance(batch, Mapping) and isinstance(model, Mapping) and batch.keys() == model.keys():
        for key in model:
            yield from _tensors(batch[key], model[key])
    elif isinstance(batch, list | tuple) and type(model) is type(batch):
        for part, of_model in zip(batch, model, strict=True):
            yield from _tensors(part, of_model)
    elif not isinstance(batch, str | bytes | int | float | None) or batch != model:
        raise TypeError(f"the batches have a {type(batch).__name__}, which cannot be stacked")


def _linear(module: Any, input: Any) -> Any:
    """Computes torch.nn.Linear, if that pays, as W x' in place of x W'.

    vmap makes a bmm of either. That of x W' gives the gradient of W transposed, and for a small
    batch it takes as long to transpose it back as to compute it.
    """
    outputs, inputs = module.weight.shape
    rows = input.numel() // max(inputs, 1)
    if 2 * rows * (inputs + outputs) >= inputs * outputs:
        return torch.nn.functional.linear(input, module.weight, module.bias)
    product = torch.mm(module.weight, input.reshape(rows, inputs).t()).t().contiguous()
    output = product if module.bias is None else product + module.bias.to(product.dtype)
    return output.view(*input.shape[:-1], outputs)


class Pass:
    """Puts stand-ins for the workers' tensors into one worker's net while it computes."""

    def __init__(self, net: Any, own: list[Any]) -> None:
        numbers = {id(tensor): number for number, tensor in enumerate(own)}
        self.own = own
        self.places = [
            (owner, key, numbers[id(tensor)])
            for module in net.modules()
            for owner in (module._parameters, module._buffers)
            for key, tensor in owner.items()
            if id(tensor) in numbers
        ]
        self.linears = [
            module
            for module in net.modules()
            if type(module) is torch.nn.Linear
            and "forward" not in vars(module)
            and id(module.weight) in numbers
        ]

    @staticmethod
    def batch(batches: list[Any]) -> Any:
        """Returns a batch of the same structure, whose tensors have the workers on a first axis."""
        columns = iter(zip(*(_tensors(batch, batches[0]) for batch in batches), strict=True))
        return calls.handed(batches[0], lambda _: torch.stack(next(columns)), "cpu")

    def run(
        self,
        stacked: list[Any],
        batch: Any,
        streams: list[int] | None,
        of_files: Any,
        compute: Callable[[Any, Callable[[int], None]], None],
    ) -> dict[int, Any]:
        """Calls compute(batch, begin_layer), and returns the tensors that it has set anew.

        `streams` is None if the net draws no random numbers. Otherwise the caller has the turn.
        """
        fields: list[Any] = []
        calls.handed(batch, fields.append, "cpu")
        draws = _OwnDraws(streams) if streams else None
        replaced = {}

        def one(*tensors: Any) -> Any:
            rest = iter(tensors[len(stacked) :])
            try:
                for owner, key, number in self.places:
                    owner[key] = tensors[number]
                for module in self.linears:
                    vars(module)["forward"] = functools.partial(_linear, module)
                own = calls.handed(batch, lambda _: next(rest), "cpu")
                compute(own, draws.begin if draws else lambda layer: None)
            finally:
                for module in self.linears:
                    vars(module).pop("forward", None)
                for owner, key, number in self.places:
                    if owner[key] is not tensors[number]:
                        replaced[number] = owner[key]
                    owner[key] = self.own[number]
            return tensors[0]

        def position() -> Any:
            return draws and (generators.position(), of_files and of_files.position())

        before = position()
        with draws.drawing() if draws else contextlib.nullcontext():
            vmap(one, randomness="different" if draws else "error")(*stacked, *fields)
        if position() != before:
            raise RuntimeError(
                "it draws random numbers that cannot be drawn for each worker, as those of "
                "`random`, of NumPy or of a generator of its own"
            )
        return replaced
