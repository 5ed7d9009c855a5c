"""Passes the bytes of tensors through the host, piece by piece."""

import ctypes
import hashlib
from collections.abc import Callable, Iterable

import torch

from starling._base._engine_callbacks import MoveBytes
from starling._base.gpu._pieces import pieces

_INTEGERS = {2: torch.int16, 4: torch.int32, 8: torch.int64}  # by size


def copy_changes(source: torch.Tensor, target: torch.Tensor) -> None:
    """Copies floating-point values. Host pages that hold them already stay unwritten and shared."""
    if target.device.type != "cpu":
        target.copy_(source)
        return
    bits = _INTEGERS[target.element_size()]
    for new, old in zip(pieces(source), pieces(target), strict=True):
        values = new.cpu().to(old.dtype)
        if not values.view(bits).equal(old.view(bits)):
            old.copy_(values)


def stream(tensors: Iterable[torch.Tensor], move: MoveBytes, receives: bool) -> bool:
    for piece in (piece for tensor in tensors for piece in pieces(tensor)):
        values = piece.cpu().contiguous()
        if not move(values.data_ptr(), values.numel() * values.element_size()):
            return False
        if receives and values is not piece:
            piece.copy_(values)
    return True


def read_bytes(tensors: Iterable[torch.Tensor], take: Callable[[memoryview], None]) -> None:
    """Calls `take` with each piece of the tensors, whose memory is valid only in that call."""

    def move(address: int, size: int) -> bool:
        take(memoryview((ctypes.c_char * size).from_address(address) if size else b""))
        return True

    stream(tensors, move, receives=False)


def digest_of(tensors: Iterable[torch.Tensor]) -> str:
    digest = hashlib.sha256()
    read_bytes(tensors, digest.update)
    return digest.hexdigest()
