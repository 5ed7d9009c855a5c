"""Traces a module's forward with torch.fx or torch.export, and checks the graph against it."""

import copy
import dataclasses
import operator
import random
import types
from collections.abc import Callable, MutableMapping, Sequence
from typing import Any

import numpy
import torch
import torch.fx

from . import attributes

Module = Any  # torch.nn.Module
Node = Any  # torch.fx.Node
Tensors = Sequence[Any]

_TENSOR = object()  # stands for a tensor in a skeleton
_PLAIN = (bool, int, float, str, type(None))


def _mapped(value: Any, change: Callable[[Any], Any]) -> Any:
    """Returns a copy of nested containers with changed leaves."""
    if isinstance(value, MutableMapping):
        value = copy.copy(value)
        for key in list(value):
            value[key] = _mapped(value[key], change)
        return value
    if isinstance(value, list | tuple):
        return getattr(type(value), "_make", type(value))([_mapped(v, change) for v in value])
    if dataclasses.is_dataclass(value) or isinstance(value, types.SimpleNamespace):
        value = copy.copy(value)
        vars(value).update(_mapped(vars(value), change))
        return value
    return change(value)


def take_apart(value: Any, whole: bool = False) -> tuple[Any, list[Any]]:
    """Returns a skeleton, and its tensors. Unless `whole`, objects such as caches become None."""
    tensors = []

    def take(leaf: Any) -> Any:
        if isinstance(leaf, torch.Tensor | torch.fx.Proxy):
            tensors.append(leaf)
            return _TENSOR
        if whole and not isinstance(leaf, _PLAIN):
            raise ValueError(f"with pipeline.stages net(...) takes no {type(leaf).__name__}")
        return leaf if isinstance(leaf, _PLAIN) else None

    return _mapped(value, take), tensors


def put_together(skeleton: Any, tensors: Tensors) -> Any:
    rest = iter(tensors)
    return _mapped(skeleton, lambda leaf: next(rest) if leaf is _TENSOR else leaf)


class _Flat(torch.nn.Module):
    """The net's forward as a function from tensors to tensors."""

    def __init__(self, net: Module, arguments: Any, count: int) -> None:
        super().__init__()
        self.net, self.arguments, self.count = net, arguments, count

    def whole(self, tensors: Tensors) -> Any:
        places, keywords = put_together(self.arguments, [tensors[i] for i in range(self.count)])
        return self.net.forward(*places, **keywords)

    def forward(self, tensors: Tensors) -> list[Any]:
        return take_apart(self.whole(tensors))[1]


class Graph:
    """A traced forward. It refers to the net by names, so it serves every worker's copy."""

    def __init__(self, graph: Any, constants: dict[str, Any]) -> None:
        self.nodes: list[Node] = list(graph.nodes)
        self.constants = constants  # what the tracer has made, by name
        self.arguments = self.result = None  # skeletons
        # Flat names, or torch.fx.GraphModule would register attributes in the net's own modules.
        self.paths: dict[str, str] = {}
        for index, node in enumerate(self.nodes):
            node.type = None
            if node.op in ("get_attr", "call_module"):
                self.paths[f"part_{index}"], node.target = node.target, f"part_{index}"

    def attribute(self, net: Module, name: str) -> Any:
        path = self.paths[name]
        if path in self.constants:
            return self.constants[path]
        return operator.attrgetter(path.removeprefix("net."))(net)

    def module(self, net: Module, graph: Any = None) -> Module:
        """Returns a module that computes this graph, or one made of its nodes, with the net."""
        if graph is None:
            graph = torch.fx.Graph()
            graph.output(graph.graph_copy(self.nodes[0].graph, {}))
        return torch.fx.GraphModule({name: self.attribute(net, name) for name in self.paths}, graph)


def _by_fx(flat: _Flat, _few: Tensors, _more: Tensors) -> Graph:
    tracer = torch.fx.Tracer()
    tracer.proxy_buffer_attributes = True  # or what is computed from buffers becomes a constant
    graph = tracer.trace(flat)
    names = [node.target for node in graph.nodes if node.op == "get_attr"]
    return Graph(graph, {n: getattr(flat, n) for n in names if not n.startswith("net.")})


def _by_export(flat: _Flat, few: Tensors, more: Tensors) -> Graph:
    dynamic = tuple(
        {axis: torch.export.Dim.DYNAMIC for axis in range(a.dim()) if a.size(axis) != b.size(axis)}
        for a, b in zip(few, more, strict=True)
    )
    # The tracer takes one tensor that comes twice for one input.
    given = tuple(tensor.clone() for tensor in more)
    program = torch.export.export(flat, (given,), dynamic_shapes=(dynamic,), strict=False)
    specs = {spec.arg.name: spec for spec in program.graph_signature.input_specs}
    graph, constants = torch.fx.Graph(), dict(program.constants)
    inputs = graph.placeholder("tensors")
    users = iter(range(len(given)))
    copies: dict[Node, Node] = {}
    for node in program.graph.nodes:
        if node.op == "placeholder" and specs[node.name].target is None:
            copies[node] = graph.call_function(operator.getitem, (inputs, next(users)))
        elif node.op == "placeholder":
            copies[node] = graph.create_node("get_attr", specs[node.name].target)
        elif "_assert_tensor_metadata" not in str(node.target):  # which autocast would fail
            copies[node] = graph.node_copy(node, copies.__getitem__)
            copies[node].meta = {}
            if node.op == "get_attr":
                constants[node.target] = getattr(program.graph_module, node.target)
    return Graph(graph, constants)


def generator_states(device: Any) -> list[bytes]:
    states = [torch.get_rng_state()]
    if device.type == "cuda":
        states.append(torch.cuda.get_rng_state(device))
    return [state.numpy().tobytes() for state in states]


def autocasts(net: Module) -> bool:
    one = torch.ones(1, 1, device=next(net.parameters()).device)
    return bool((one @ one).dtype != one.dtype)


def _effects(net: Module, compute: Callable[[Tensors], Any], inputs: Tensors) -> dict[str, Any]:
    """Returns all that a pass computes, and undoes it."""
    buffers = {name: buffer.clone() for name, buffer in net.named_buffers()}
    torch.manual_seed(0)
    outputs = compute([tensor.clone() for tensor in inputs])
    effects = {"outputs": {i: output.detach().clone() for i, output in enumerate(outputs)}}
    roots = [output for output in outputs if output.requires_grad]
    if roots:
        torch.autograd.backward(roots, [root.detach().cos() for root in roots])
    effects["gradients"] = {n: p.grad for n, p in net.named_parameters() if p.grad is not None}
    effects["buffers"] = {name: buffer.clone() for name, buffer in net.named_buffers()}
    net.zero_grad(set_to_none=True)
    with torch.no_grad():
        for name, buffer in net.named_buffers():
            buffer.copy_(buffers[name])
    return effects


def _check(graph: Graph, flat: _Flat, inputs: Tensors) -> None:
    """Tracers drop some things without a word, such as the backward of an autograd.Function."""
    narrow = any(parameter.element_size() == 2 for parameter in flat.parameters())
    tolerance = 5e-2 if narrow or autocasts(flat.net) else 1e-3

    def norm(tensor: Any) -> float:
        tensor = tensor.to_dense() if tensor.is_sparse else tensor
        return float(tensor.abs().double().nan_to_num(0, 0, 0).norm())

    traced = _effects(flat.net, graph.module(flat.net).forward, inputs)
    for kind, wanted in _effects(flat.net, flat, inputs).items():
        got = traced[kind]
        if {k: v.shape for k, v in got.items()} != {k: v.shape for k, v in wanted.items()}:
            raise ValueError(f"its graph has other {kind} than the module")
        # A gradient that is 0 in theory consists of rounding errors.
        floor = 1e-3 * max(map(norm, wanted.values()), default=0)
        for key, value in wanted.items():
            if norm(got[key] * 1.0 - value * 1.0) > tolerance * (norm(value) + floor):
                raise ValueError(f"its graph has other {kind} than the module ({key})")


def _attempt(tracer: Any, flat: _Flat, few: Tensors, more: Tensors) -> Graph:
    net = flat.net
    device = next(net.parameters()).device

    def generators() -> Any:
        _, keys, used, *_ = numpy.random.get_state()
        return random.getstate(), numpy.asarray(keys).tobytes(), used, generator_states(device)

    undo, drawn = attributes.remember(net), generators()
    try:
        graph: Graph = tracer(flat, few, more)
    finally:
        undo()  # forward may have left the tracer's stand-ins in attributes
    if generators() != drawn:
        raise ValueError("forward draws random numbers that the graph would have as constants")
    # A GPU may pick attention kernels with other dropout masks. The plan has checked on the CPU.
    if tracer is _by_fx or device.type == "cpu":
        _check(graph, flat, few)
    return graph


def trace(net: Module, arguments: Any, few: Tensors, more: Tensors) -> Graph:
    """Traces forward in the net's present mode, for the tensors of two sizes of batch."""
    flat = _Flat(net, arguments, len(few))
    numbers = attributes.numbers(net)
    result = take_apart(flat.whole([tensor.clone() for tensor in few]))[0]
    if changed := attributes.changed(numbers, net):
        raise ValueError(
            f"forward changes {', '.join(changed)}, which a traced graph cannot; use a buffer"
        )
    tracers = {"torch.fx": _by_fx} | (
        {"torch.export": _by_export} if hasattr(torch, "export") else {}
    )
    reasons, place = [], None
    for name, tracer in tracers.items():
        try:
            graph = _attempt(tracer, flat, few, more)
        except Exception as error:
            reasons.append(f"{name}: {(str(error).strip() or repr(error)).splitlines()[0][:190]}")
            place = error.__traceback__
        else:
            graph.arguments, graph.result = arguments, result
            return graph
    if len(tracers) == 1:
        reasons.append(f"torch {torch.__version__} has no torch.export")
    raise ValueError("pipeline.stages must trace forward; " + "; ".join(reasons)).with_traceback(
        place
    )
