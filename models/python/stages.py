"""Runs some layers of a traced module in place of its forward.

Every stage calls the loss as a whole model would. All but the last leave it when their layers end.
"""

from collections.abc import Callable
from typing import Any

import torch

from . import tracing
from .cuts import FEW, MORE, Cuts, common_places
from .splitting import Stage
from .tracing import Module

# Tracing takes seconds and patches torch.nn.Module for all threads. So the workers of a process
# use what the plan has traced before they started.
_traced: dict[Any, Cuts | ValueError] = {}


class _Leave(BaseException):
    """No Exception, so that the loss does not catch it."""


def _with_forward(net: Module, forward: Callable[..., Any], loss: Callable[[], None]) -> Any:
    """Computes the loss with another forward, and returns what that has left it with, or None."""
    own = vars(net).get("forward")
    net.forward = forward
    try:
        loss()
    except _Leave as leave:
        return leave.args[0]
    finally:
        del net.forward
        if own is not None:
            net.forward = own
    return None


def _call_of(net: Module, loss: Callable[[], None]) -> tuple[Any, list[Any]]:
    def forward(*places: Any, **keywords: Any) -> None:
        raise _Leave((places, keywords))

    call = _with_forward(net, forward, loss)
    if call is None:
        raise ValueError("with pipeline.stages the loss must call net(...), and it does not")
    skeleton, tensors = tracing.take_apart(call, whole=True)
    if any(tensor.requires_grad for tensor in tensors):
        raise ValueError("with pipeline.stages no argument of net(...) may require a gradient")
    return skeleton, tensors


def _cuts_of(net: Module, loss: Callable[[int], None], name: Any, carrier: Any) -> Cuts:
    arguments, few = _call_of(net, lambda: loss(FEW))
    _, more = _call_of(net, lambda: loss(MORE))
    types = [(t.shape, t.dtype, t.device) for t in [*few, *net.parameters(), *net.buffers()]]
    key = name, net.training, tracing.autocasts(net), repr(arguments), tuple(types)
    if key not in _traced:
        try:
            _traced[key] = Cuts(tracing.trace(net, arguments, few, more), net, few, more, carrier)
        except ValueError as error:  # Each way to hand over the batch would meet it again.
            _traced[key] = error
    found = _traced[key]
    if isinstance(found, ValueError):
        raise found
    return found


class Layers:
    """The layers of one worker's net.

    `loss` computes the loss of so many examples, and `name` is equal for nets that are made alike.
    """

    def __init__(
        self, net: Module, loss: Callable[[int], None], name: Any, stages: int, is_double: bool
    ) -> None:
        self.net = net
        carrier = torch.float64 if is_double else torch.float32
        training = _cuts_of(net, loss, name, carrier)
        try:
            net.eval()
            with torch.no_grad():
                evaluation = _cuts_of(net, loss, name, carrier)
        finally:
            net.train()
        self.cuts = {True: training, False: evaluation}
        self.places = common_places(training, evaluation, stages)
        self.count = len(self.places) + 1
        self.draws = bool(training.draws or evaluation.draws)
        self.made: dict[tuple[bool, int, int], Stage] = {}

    def _stage(self, training: bool, begin: int, end: int) -> Stage:
        if (training, begin, end) not in self.made:
            cuts = self.cuts[training]
            first = cuts.cuts[self.places[begin - 1]] if begin > 0 else None
            last, width = None, 0
            if end < self.count:
                last = cuts.cuts[self.places[end - 1]]
                width = max(mode.cuts[self.places[end - 1]].width() for mode in self.cuts.values())
            self.made[training, begin, end] = Stage(cuts, self.net, first, last, width)
        return self.made[training, begin, end]

    def run(
        self,
        loss: Callable[[], None],
        training: bool,
        layers: tuple[int, int],
        rows: Any,
        examples: int,
        stream: int,
    ) -> Any:
        """Returns the rows for the next stage, or None once the last one has computed the loss."""
        stage = self._stage(training, *layers)
        graph, calls = self.cuts[training].graph, []

        def forward(*places: Any, **keywords: Any) -> Any:
            arguments, inputs = tracing.take_apart((places, keywords), whole=True)
            calls.append(arguments)
            if calls != [graph.arguments]:
                raise ValueError(
                    "with pipeline.stages the loss must call net(...) once, and only tensors may "
                    "differ between batches"
                )
            if stage.draws and layers[0] > 0:
                # The loss draws alike in all stages, and their dropout must not.
                torch.manual_seed((stream + layers[0] * 0x9E3779B97F4A7C15) % 2**64)
            result = stage.run(inputs, rows, examples)
            if layers[1] < self.count:
                raise _Leave(result)
            return tracing.put_together(graph.result, result)

        return _with_forward(self.net, forward, loss)
