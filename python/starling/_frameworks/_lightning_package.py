"""Imports Lightning, which is published under two names."""

from typing import TYPE_CHECKING

try:
    import lightning.pytorch as pl
    from lightning.pytorch.overrides.distributed import prepare_for_backward
except ImportError:
    if not TYPE_CHECKING:
        import pytorch_lightning as pl
        from pytorch_lightning.overrides.distributed import prepare_for_backward

__all__ = ["pl", "prepare_for_backward"]
