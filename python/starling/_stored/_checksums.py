"""The checksums in the checkpoints of release 36e5f7e9, which rounded them differently."""

import math

import torch


def is_stored_checksum(stored: float, now: float, values: torch.Tensor) -> bool:
    """Returns whether `stored` is that release's checksum of `values`, which today is `now`."""
    # Its sum converts the whole tensor to float64, which takes memory.
    is_near = math.isclose(stored, now, abs_tol=1e-6)
    return is_near and stored == float(values.sum(dtype=torch.float64).nan_to_num())
