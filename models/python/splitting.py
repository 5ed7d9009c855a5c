"""Makes the module of a stage with torch.fx.passes.split_module.

Left to itself, that would hand on every value that a later stage uses, masks and sizes included. So
the graph first gets nodes that pack and unpack the rows at each cut, and that compute such values
again behind it.
"""

import operator
from typing import Any

import torch.fx
from torch.fx.passes.split_module import split_module

from .cuts import Cut, Cuts, scaled
from .tracing import Module, Node, Tensors


def _require_size(size: Any, assumed: Any) -> None:
    if size != assumed:
        raise ValueError("a later stage needs a size that depends on the data")


class _Rewritten:
    """A copy of the graph in which nothing but rows crosses the cuts."""

    def __init__(self, cuts: Cuts) -> None:
        self.cuts, self.graph = cuts, torch.fx.Graph()
        self.examples = self.graph.placeholder("examples")
        self.rows: Node | None = None
        self.copies: dict[Node, Node] = {}
        self.parts: dict[Node, int] = {}

    def _size(self, node: Node) -> Node:
        return self.graph.call_function(scaled, (*self.cuts.sizes[node], self.examples))

    def _copy(self, node: Node) -> Node:
        if node.op == "output":
            outputs = [self.copies[output] for output in node.args[0]]
            return self.graph.output(self.graph.call_function(list, (outputs,)))
        if node in self.cuts.sizes and node.all_input_nodes[0].op == "get_attr":
            return self._size(node)  # The parameter may be another stage's.
        return self.graph.node_copy(node, self.copies.__getitem__)

    def add(self, part: int, first: Cut | None, last: Cut | None, width: int = 0) -> list[Node]:
        """Adds the nodes between two cuts, or an end where one is None, and returns them."""
        cuts, call = self.cuts, self.graph.call_function
        begin, end = first.index if first else 0, last.index if last else len(cuts.nodes)
        if first:
            tensors = call(first.unpack, (self.rows,))
            for index, node in enumerate(first.passed):
                self.copies[node] = call(operator.getitem, (tensors, index))
        for node in cuts.needed_by(begin, end):
            if node.op != "placeholder":
                self.copies[node] = self._size(node) if node in cuts.sizes else self._copy(node)
        assumed = cuts.sizes.keys() & cuts.needed_by(end, len(cuts.nodes))
        for node in cuts.nodes[begin:end]:
            self.copies[node] = self._copy(node)
            if node in assumed:
                call(_require_size, (self.copies[node], self._size(node)))
        if last:
            passed = [self.copies[node] for node in last.passed]
            self.rows = call(last.pack, (passed, self.examples, cuts.carrier, width))
        self.parts = dict.fromkeys(self.graph.nodes, part) | self.parts
        return cuts.nodes[begin:end]


class Stage:
    """What lies between two cuts, or an end of the graph where one is None."""

    def __init__(self, cuts: Cuts, net: Module, first: Cut | None, last: Cut | None, width: int):
        self.graph, self.net = cuts.graph, net
        rewritten = _Rewritten(cuts)
        if first:
            rewritten.add(0, None, first)
        self.draws = not cuts.draws.isdisjoint(rewritten.add(1, first, last, width))
        if last:
            rewritten.add(2, last, None)
        whole = cuts.graph.module(net, rewritten.graph)
        split = split_module(whole, whole, rewritten.parts.__getitem__)
        self.module = split.get_submodule("submod_1")
        (call,) = (node for node in split.graph.nodes if node.target == "submod_1")
        self.arguments = [(node.op, node.target) for node in call.args]

    def run(self, inputs: Tensors, rows: Any, examples: int) -> Any:
        """Returns the rows for the next stage, or the graph's outputs."""
        given = {"examples": examples, "tensors": inputs, "submod_0": rows}
        return self.module.forward(
            *(
                self.graph.attribute(self.net, name) if op == "get_attr" else given[name]
                for op, name in self.arguments
            )
        )
