"""Finds where a traced graph can be cut.

Every stage has the batch, so it computes for itself what follows from that alone, such as masks and
positions. All other values that cross a cut are packed into one row of numbers per example.
"""

import collections
import math
from collections.abc import Iterable
from typing import Any, NamedTuple

import torch

from .tracing import Graph, Module, Node, Tensors, generator_states

# The two sizes of batch that show how shapes depend on the number of examples.
FEW, MORE = 2, 3

Place = tuple[tuple[str, ...], int]  # the parameters of a node, and how many nodes had them before


def _scales(few: Any, more: Any) -> bool:
    """Returns whether a size is constant or proportional to the number of examples."""
    if isinstance(few, tuple):
        return len(few) == len(more) and all(map(_scales, few, more))
    return bool(few == more) or (type(few) is int and few * MORE == more * FEW)


def scaled(few: Any, more: Any, examples: int) -> Any:
    if isinstance(few, tuple):
        return torch.Size(scaled(a, b, examples) for a, b in zip(few, more, strict=True))
    return few if few == more else few // FEW * examples


def _asks_for_shape(node: Node) -> bool:
    if node.op == "call_method":
        return node.target in ("size", "dim", "numel")
    if node.target is getattr:
        return node.args[1] in ("shape", "ndim", "dtype", "device")
    return str(node.target).startswith(("aten.sym_size", "aten.sym_numel"))


def _storage(tensor: Any) -> int:
    return int(getattr(tensor, "untyped_storage", tensor.storage)().data_ptr())


def _tensors_in(value: Any) -> list[Any]:
    return [
        part
        for part in (value if isinstance(value, tuple | list) else [value])
        if torch.is_tensor(part)
    ]


class _Passed(NamedTuple):
    """A tensor that crosses a cut. Integers go as bytes, which 16-bit floats hold exactly."""

    few: Any  # its shapes, with the axes in the order in which they lie in memory
    more: Any
    order: list[int]
    dtype: Any
    width: int  # numbers per example

    def pack(self, tensor: Any, examples: int, carrier: Any) -> Any:
        tensor = tensor.permute(self.order)
        if tensor.shape != scaled(self.few, self.more, examples):
            raise ValueError("a tensor between two stages has a shape that depends on the data")
        if not self.dtype.is_floating_point:
            tensor = tensor.flatten().clone(memory_format=torch.contiguous_format).view(torch.uint8)
        return tensor.reshape(examples, self.width).to(carrier)

    def unpack(self, rows: Any) -> Any:
        # A copy, because the next layer may work in place.
        dtype = self.dtype if self.dtype.is_floating_point else torch.uint8
        tensor = rows.to(dtype, copy=True, memory_format=torch.contiguous_format).flatten()
        if dtype != self.dtype:
            tensor = tensor.view(self.dtype)
        back = [self.order.index(axis) for axis in range(len(self.order))]
        return tensor.view(scaled(self.few, self.more, len(rows))).permute(back)


def _passed(few: Any, more: Any, carrier: Any) -> _Passed | None:
    if not torch.is_tensor(few) or few.layout != torch.strided or few.is_complex():
        return None
    if not _scales(few.shape, more.shape) or not 0 < few.numel() * MORE == more.numel() * FEW:
        return None
    if few.dtype == torch.float64 != carrier:
        return None
    order = sorted(range(more.dim()), key=lambda axis: -more.stride(axis))
    width = few.numel() // FEW * (1 if few.is_floating_point() else few.element_size())
    return _Passed(few.permute(order).shape, more.permute(order).shape, order, few.dtype, width)


class Cut(NamedTuple):
    index: int  # type: ignore[assignment]  # of the first node behind it
    passed: dict[Node, _Passed]

    def width(self) -> int:
        return sum(tensor.width for tensor in self.passed.values())

    def pack(self, tensors: Tensors, examples: int, carrier: Any, width: int) -> Any:
        """Returns a row for each example, with zeros up to `width`."""
        pairs = zip(self.passed.values(), tensors, strict=True)
        parts = [passed.pack(tensor, examples, carrier) for passed, tensor in pairs]
        if width > self.width():
            parts.append(parts[0].new_zeros(examples, width - self.width()))
        with torch.autocast(parts[0].device.type, enabled=False):
            return torch.cat(parts, 1)

    def unpack(self, rows: Any) -> list[Any]:
        tensors, offset = [], 0
        for passed in self.passed.values():
            tensors.append(passed.unpack(rows[:, offset : offset + passed.width]))
            offset += passed.width
        return tensors


class Cuts:
    """What two passes show of a graph. A cut lies before a node with trained parameters."""

    def __init__(self, graph: Graph, net: Module, few: Tensors, more: Tensors, carrier: Any):
        self.graph, self.nodes, self.carrier = graph, graph.nodes, carrier
        self.draws: set[Node] = set()
        self.changed: set[str] = set()  # the net's tensors that a pass writes to
        self.uses: dict[Node, set[str]] = {}  # the net's tensors that a node computes with
        self.trained = {name for name, p in net.named_parameters() if p.requires_grad}
        self.sizes: dict[Node, tuple[Any, Any]] = {}  # of nodes that ask for a shape
        self.local: set[Node] = set()  # which any stage can compute
        self.cuts: dict[Place, Cut] = {}
        self.places: list[Place] = []  # also those where no cut can be
        self.last_use = {n: i for i, node in enumerate(self.nodes) for n in node.all_input_nodes}
        (small, _), (large, written) = self._observe(net, few), self._observe(net, more)
        self._find_uses(net, large)
        self._find_local(net, small, large, written)
        self._find_cuts(small, large)

    def _observe(self, net: Module, inputs: Tensors) -> tuple[dict[Node, Any], set[Node]]:
        """Returns the nodes' values, and the nodes whose value a later one changes in place."""
        device = next(net.parameters()).device
        buffers = {name: buffer.clone() for name, buffer in net.named_buffers()}
        own = {name: (p, p._version) for name, p in [*net.named_parameters(), *net.named_buffers()]}
        inputs = [tensor.clone() for tensor in inputs]
        values: dict[Node, Any] = {}
        versions, state = [], generator_states(device)
        module = self.graph.module(net)
        runner = torch.fx.Interpreter(module)
        for node, copy in zip(self.nodes, module.graph.nodes, strict=True):
            values[node] = inputs if node.op == "placeholder" else runner.run_node(copy)
            runner.env[copy] = values[node]
            versions += [(node, tensor, tensor._version) for tensor in _tensors_in(values[node])]
            before, state = state, generator_states(device)
            if state != before:
                self.draws.add(node)
        self.changed |= {name for name, (p, version) in own.items() if p._version != version}
        # Batch norm writes without counting it.
        self.changed |= {name for name, b in buffers.items() if not b.equal(own[name][0])}
        return values, {node for node, tensor, version in versions if tensor._version != version}

    def _find_uses(self, net: Module, values: dict[Node, Any]) -> None:
        names = {id(p): name for name, p in [*net.named_parameters(), *net.named_buffers()]}
        for node in self.nodes:
            tensors = [values[source] for source in node.all_input_nodes if source.op == "get_attr"]
            if node.op == "call_module":
                module = self.graph.attribute(net, node.target)
                tensors += [*module.parameters(), *module.buffers()]
            found = {names[id(tensor)] for tensor in tensors if id(tensor) in names}
            self.uses[node] = set() if _asks_for_shape(node) else found

    def _find_local(
        self, net: Module, small: dict[Node, Any], large: dict[Node, Any], written: set[Node]
    ) -> None:
        bound = self.changed | {name for name, _ in net.named_parameters()}
        for node in self.nodes[:-1]:
            sources = node.all_input_nodes
            follows = self.local.issuperset(sources)
            if _asks_for_shape(node) and (not follows or sources[0].op == "get_attr"):
                if _scales(small[node], large[node]):
                    self.sizes[node] = small[node], large[node]
                    self.local.add(node)
            elif node.op in ("placeholder", "get_attr") or (
                follows and not (node in self.draws or node in written or self.uses[node] & bound)
            ):
                self.local.add(node)

    def used_by(self, nodes: Iterable[Node]) -> set[str]:
        return {name for node in nodes for name in self.uses[node]}

    def _find_cuts(self, small: dict[Node, Any], large: dict[Node, Any]) -> None:
        seen: collections.Counter[tuple[str, ...]] = collections.Counter()
        live: list[Node] = []
        for index, node in enumerate(self.nodes):
            live = [source for source in live if self.last_use.get(source, -1) >= index]
            names = tuple(sorted(self.uses[node] & self.trained))
            if names and node.op != "output":
                self.places.append((names, seen[names]))
                seen[names] += 1
                passed = {n: p for n in live if (p := _passed(small[n], large[n], self.carrier))}
                # Views of one tensor would arrive as copies, which matters to operations in place.
                apart = len({_storage(large[source]) for source in passed}) == len(live)
                if len(self.places) > 1 and live and apart:
                    self.cuts[self.places[-1]] = Cut(index, passed)
            if node not in self.local:
                live.append(node)

    def needed_by(self, begin: int, end: int) -> list[Node]:
        """Returns the local nodes before `begin` that those up to `end` depend on."""
        wanted = {source for node in self.nodes[begin:end] for source in node.all_input_nodes}
        found = []
        for node in reversed(self.nodes[:begin]):
            if node in wanted and node in self.local:
                found.append(node)
                wanted.update([] if node in self.sizes else node.all_input_nodes)
        return found[::-1]


def common_places(training: Cuts, evaluation: Cuts, stages: int) -> list[Place]:
    """Returns where layers begin, but for the first: at the narrowest cuts that balance stages."""
    own = training.trained | training.changed
    places: list[Place] = []
    for place, cut in training.cuts.items():
        other = evaluation.cuts.get(place)
        if other is None or (places and other.index < evaluation.cuts[places[-1]].index):
            continue
        before = training.used_by(training.nodes[: cut.index])
        after = training.used_by(training.nodes[cut.index :])
        if (
            not before & after & training.changed
            and evaluation.used_by(evaluation.nodes[: other.index]) & own <= before
            and evaluation.used_by(evaluation.nodes[other.index :]) & own <= after
        ):
            places.append(place)
    for most in sorted({len(training.cuts[place].passed) for place in places}):
        narrow = [place for place in places if len(training.cuts[place].passed) <= most]
        ends = [0, *map(training.places.index, narrow), len(training.places)]
        longest = max(end - begin for begin, end in zip(ends, ends[1:], strict=False))
        if len(narrow) + 1 >= stages and longest <= math.ceil(ends[-1] / stages):
            return narrow
    return places
