"""Tells whether a CUDA graph is being captured, and keeps our threads from disturbing that."""

import ctypes

import torch

_THREAD_LOCAL = 1  # CU_STREAM_CAPTURE_MODE_THREAD_LOCAL


def is_capturing(device: torch.device) -> bool:
    return device.type == "cuda" and torch.cuda.is_current_stream_capturing()


def exempt_this_thread(device: torch.device) -> None:
    """Lets this thread query events while another captures, which would otherwise fail for both."""
    if device.type == "cuda" and torch.version.cuda is not None:
        driver = ctypes.CDLL("libcuda.so.1")
        driver.cuThreadExchangeStreamCaptureMode(ctypes.byref(ctypes.c_int(_THREAD_LOCAL)))
