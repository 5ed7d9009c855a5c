"""Averages the workers' weights by sending their differences from the outer model in four bits.

Every worker gets all messages, as in a mixing, and decodes them to the same bits.
"""

from collections.abc import Callable, Sequence

import torch

from starling._base._hadamard_codec import HadamardCodec
from starling._base.gpu import _hadamard
from starling._method.plan._facts import Facts

_BITS = 4
_SLAB = 1 << 20

# Takes this worker's message on the host, and returns those of all workers that count.
GatherMessages = Callable[[torch.Tensor], Sequence[torch.Tensor]]


def _slabs(facts: Facts) -> list[tuple[slice, _hadamard.Tensors]]:
    """Returns ranges of the flat vector, each with the places of its tensors."""
    found: list[tuple[slice, _hadamard.Tensors]] = []
    for pieces in _hadamard.slabs([*zip(facts.offsets, facts.sizes, strict=True)], _SLAB):
        begin = pieces[0][0]
        end = sum(pieces[-1])
        found.append((slice(begin, end), [(offset - begin, size) for offset, size in pieces]))
    return found


def average(x: torch.Tensor, anchor: torch.Tensor, facts: Facts, gather: GatherMessages) -> None:
    """Replaces x, laid out as in `facts`, by about the workers' mean. Their anchors are equal."""
    # A GPU's scales differ by rounding, and the result must not depend on where x is.
    on_host = HadamardCodec(_BITS, torch.device("cpu"))
    codec = HadamardCodec(_BITS, x.device)
    slabs = _slabs(facts)
    parts = [
        on_host.encode(tensors, (x[part] - anchor[part].to(x.device)).cpu(), facts.seed)
        for part, tensors in slabs
    ]
    messages = gather(torch.cat(parts))
    if len(messages) == 1:  # The others are lost.
        return
    by_slab = zip(*(message.split([*map(len, parts)]) for message in messages), strict=True)
    for (part, tensors), of_slab in zip(slabs, by_slab, strict=True):
        mean = torch.zeros_like(x[part])
        codec.decode_mean(tensors, [one.to(x.device) for one in of_slab], facts.seed, mean)
        torch.add(anchor[part].to(x.device), mean, out=x[part])
