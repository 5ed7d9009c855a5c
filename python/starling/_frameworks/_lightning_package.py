"""Imports Lightning, which is published under two names."""

from typing import TYPE_CHECKING

try:
    import lightning.pytorch as pl
except ImportError:
    if not TYPE_CHECKING:
        import pytorch_lightning as pl

__all__ = ["pl"]
