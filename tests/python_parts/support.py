"""What the tests of parts in Python share."""

import inspect
import os
import sys

import numpy
import samples

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.append(os.path.join(ROOT, "docs", "methods"))

import demuon  # noqa: E402, F401
import tracking  # noqa: E402, F401

STEPS, LR = 10, 0.1


def gradient(x):
    return samples.CURVATURE[: len(x)] * (x - samples.CENTER[: len(x)])


def tracked(workers):
    """Returns the workers' parameters after Tracking(beta=0.5) over Hops."""
    x = y = m = numpy.zeros((workers, 6))
    for step in range(STEPS):
        others = (numpy.arange(workers) + 1 + step % 2) % workers
        y, m = y + (gradient(x) - m) / 2, (m + gradient(x)) / 2
        y = (y + y[others]) / 2
        x = x - LR * y
        x = (x + x[others]) / 2
    return x


def signed(workers):
    """Returns the parameters after all-reduce with ScaledSign and error feedback."""
    x = residual = numpy.zeros((workers, 6))
    for _ in range(STEPS):
        residual = residual + gradient(x)
        sent = numpy.where(residual >= 0, 1, -1) * abs(residual).mean(1, keepdims=True)
        residual, x = residual - sent, x - LR * sent.mean(0)
    return x


def place_of(kind):
    """Returns a pattern for an error that names the class and its line with `# here`."""
    lines, first = inspect.getsourcelines(kind)
    line = first + next(i for i, text in enumerate(lines) if text.endswith("# here\n"))
    return rf"{kind.__name__}\.\w+: samples\.py:{line}: "
