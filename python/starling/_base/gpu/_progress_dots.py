"""Compares a worker's progress d with the outer momentum b (outer_vectors.cc).

The results stay on the GPU until the turn's end: the norm of d, the norm of b, and d.b.
"""

from collections.abc import Iterable, Sequence

import torch

from starling._base import _torch_internals


def _results_of(parts: Sequence[torch.Tensor], dtype: torch.dtype) -> list[torch.Tensor]:
    wide = [part.to(dtype) for part in parts]
    norms = _torch_internals.norms(wide, dtype)
    return [*norms, torch.dot(*wide)] if len(wide) > 1 else norms


def measure(results: torch.Tensor, chunks: Iterable[Sequence[torch.Tensor]], adds: bool) -> None:
    """Each chunk has a part of d, and may have one of b."""
    for number, parts in enumerate(chunks):
        found = _results_of(parts, results.dtype)
        if number == 0 and not adds:
            torch.stack(found, out=results[: len(found)])
            continue
        results[: len(parts)].hypot_(torch.stack(found[: len(parts)]))
        if len(parts) > 1:
            results[2].add_(found[2])
