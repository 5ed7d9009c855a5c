"""Small tensors that every turn reads. They stay on the GPU, so that no launch makes them again."""

from collections.abc import Callable, Hashable

import torch

from starling._base.gpu import _batches

_kept: dict[tuple[Hashable, torch.device], torch.Tensor] = {}


def kept(key: Hashable, device: torch.device, on_host: Callable[[], torch.Tensor]) -> torch.Tensor:
    """Returns the values of `on_host`, which `key` identifies. Nobody may write to them."""
    found = _kept.get((key, device))
    if found is not None:
        return found
    with torch.inference_mode(False):
        made = _batches.upload(on_host(), device)
    if not (device.type == "cuda" and torch.cuda.is_current_stream_capturing()):
        _kept[key, device] = made
    return made


def release() -> None:
    _kept.clear()
