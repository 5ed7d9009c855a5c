"""A script's CUDA kernels, compiled for the host and called as on a GPU, beside the host's code."""

import contextlib
import itertools
import pathlib
import types
import unittest
from unittest import mock

import torch
from starling import _engine
from starling._base.gpu import (
    _kernel_checks,
    _kernel_library,
    _kernels,
    _list_kernels,
    _vector_kernels,
)

TYPES = torch.float32, torch.bfloat16, torch.float16, torch.float64
# More tensors than one launch takes: empty ones, unaligned ones, and some of several blocks.
SIZES = [8, 0, 1, 3, 8192, 8193, 20_001, *range(70)]
_LIBRARY = pathlib.Path(__file__).parents[1] / "native/kernels_on_host.so"


@contextlib.contextmanager
def as_on_gpu():
    """Inside, tensors on the CPU go to the kernels."""
    cuda = types.SimpleNamespace(
        device=lambda _: contextlib.nullcontext(),
        current_stream=lambda _: types.SimpleNamespace(cuda_stream=0),
    )
    with (
        mock.patch.object(_kernel_library, "_LIBRARY", _LIBRARY),
        mock.patch.object(_kernel_library, "torch", types.SimpleNamespace(cuda=cuda)),
        mock.patch.object(_kernels, "_encode", _kernels._encode_on_gpu),
        mock.patch.object(_kernels, "_decode", _kernels._decode_on_gpu),
        mock.patch.object(_vector_kernels, "_encode", _vector_kernels._encode_on_gpu),
        mock.patch.object(_vector_kernels, "_add", _vector_kernels._add_on_gpu),
        mock.patch.object(_list_kernels, "_weighted_sums", _list_kernels._sums_on_gpu),
        mock.patch.object(_list_kernels, "_step_on_host", _list_kernels._step_on_gpu),
    ):
        yield


def vectors(*dtypes):
    generator = torch.Generator().manual_seed(0)
    return [torch.randn(sum(SIZES), generator=generator).to(dtype) for dtype in dtypes]


class KernelsTest(unittest.TestCase):
    def assert_as_on_host(self, compute):
        expected = compute()
        with as_on_gpu():
            found = compute()
        torch.testing.assert_close(found, expected, rtol=0, atol=0, equal_nan=True)
        return found

    def test_the_cases_that_a_gpu_must_pass(self):
        for case, dtype in itertools.product(_kernel_checks.CASES.values(), TYPES):
            self.assert_as_on_host(lambda c=case, t=dtype: c(_kernel_checks._sample(t)))

    def test_hadamard_takes_several_tensors_of_16_bits(self):
        tensors = _engine.FlatTensors([[3], [300], [7, 100]])
        on_host = _kernels.host_codec(3, "hadamard")
        blocks = _kernels.Blocks(on_host.runs(tensors), 3, (1, 2), "hadamard")

        def compute(dtype, adds):
            values, out = (vector[:1010] for vector in vectors(dtype, dtype))
            message = torch.zeros(on_host.bytes(tensors, False), dtype=torch.uint8)
            _kernels.encode_blocks(values, message, blocks)
            _kernels.decode_blocks([(0.5, message), (0.25, message)], out, blocks, adds=adds)
            return message, out

        for dtype, adds in itertools.product(TYPES[:3], [False, True]):
            self.assert_as_on_host(lambda t=dtype, a=adds: compute(t, a))

    def test_sums_of_mixed_types_in_place_and_with_more_terms_than_a_launch_takes(self):
        def compute(dtypes):
            flat = vectors(*dtypes)
            terms = [vector.split(SIZES) for vector in flat]
            weights = [1 / (2 + index) for index in range(len(terms))]
            exact = sum(weight * one.double() for weight, one in zip(weights, flat, strict=True))
            _list_kernels.weighted_sums(weights, terms[-1], *terms)
            return flat[-1], exact.to(dtypes[-1])

        for dtypes in TYPES[:1], TYPES[:2], TYPES[:3], TYPES, 131 * TYPES[:1]:
            torch.testing.assert_close(*self.assert_as_on_host(lambda t=dtypes: compute(t)))

    def test_accum_adam_inside_a_window_and_at_its_end(self):
        def compute(dtype):
            flat = vectors(*5 * [dtype])
            flat[-1].abs_()
            rows = [*zip(*(vector.split(SIZES) for vector in flat), strict=True)]
            for number in range(1, 5):
                step = _list_kernels.AccumAdamStep(0.9, 0.99, 1e-3, 3, number, 0.1, 0.01)
                _list_kernels.accum_adam(step, rows)
            return flat

        for dtype in TYPES:
            x, gradient, *_ = self.assert_as_on_host(lambda t=dtype: compute(t))
            first_x, first_gradient = vectors(dtype, dtype)
            self.assertTrue(torch.equal(gradient, first_gradient))
            self.assertGreater(float((x - first_x).double().abs().mean()), 0.1)

    def test_adam_and_sgd_take_the_steps_of_torch(self):
        adam = torch.optim.AdamW, {"lr": 0.1, "weight_decay": 0.1}, 2
        nesterov = torch.optim.SGD, {"lr": 0.1, "momentum": 0.9, "nesterov": True}, 1
        plain = torch.optim.SGD, {"lr": 0.1, "weight_decay": 0.1}, 0
        for rule, numbers, (kind, settings, states) in (
            ("adam", [0.9, 0.999, 1e-8, 0.99, 0, 1, 1000**0.5], adam),
            ("sgd", [0.1, 0, 0.9, 1], nesterov),
            ("sgd", [0.1, 0.1, 0, 0], plain),
        ):
            x, gradient = vectors(torch.float64, torch.float64)
            expected = x.clone()
            expected.grad = gradient
            kind([expected], **settings).step()
            row = x, gradient, *(torch.zeros_like(x) for _ in range(states))
            with as_on_gpu():
                _list_kernels.optimizer_step(rule, numbers, [row])
            torch.testing.assert_close(x, expected)

    def test_a_rule_refuses_another_number_of_states(self):
        with as_on_gpu(), self.assertRaisesRegex(RuntimeError, "another number of states"):
            _list_kernels.optimizer_step("sgd", [0.1, 0, 0.9, 0], [vectors(*TYPES[:2])])

    def test_the_drivers_version_is_read(self):
        with as_on_gpu():
            self.assertEqual(_kernel_library.driver_version(), "13.0")


if __name__ == "__main__":
    unittest.main()
