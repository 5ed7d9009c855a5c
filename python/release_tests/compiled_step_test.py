"""Scripts that compile optimizer.step(), alone or with the rest of a training step."""

import itertools
import unittest

import torch
from apis import APIS, Sharing, adamw, wrap
from site_jobs import sites
from workers import assert_same, flat, loss, net, on

STEPS = 6
FIXED_TIMETABLE = {"mixing.every_steps": 2, "algorithm.config.delay": 2}


def compiled(function):
    torch.compiler.reset()
    return torch.compile(function, backend="eager")  # It needs no C++ compiler.


def uncompiled(function):
    return function


def result_of(loop):
    loop.api.average()
    loop.api.close()
    return flat(loop.model)


def with_early_lookup(compiler, api, method, **options):
    """The compiled step() dates from before the wrapping, so it bypasses the patch."""
    model = net()
    optimizer = adamw(model)
    update = compiler(optimizer.step)
    loop = wrap(api, model, optimizer, method, **options)
    for step in loop.api.steps(STEPS):
        loss(loop.model, step).backward()
        update()
        optimizer.zero_grad()
    return result_of(loop)


def with_two_optimizers(compiler, method, **options):
    """One of them wraps another, and the backward pass is in the compiled function too."""
    model = net()
    optimizers = Sharing(adamw(model[0])), torch.optim.SGD(model[1:].parameters(), 0.05, 0.5)
    loop = wrap("DataParallel", model, None, method, **options)

    @compiler
    def update(value):
        value.backward()
        for optimizer in optimizers:
            optimizer.step()
            optimizer.zero_grad()

    for step in loop.api.steps(STEPS):
        update(loss(loop.model, step, loop.api.worker))
    return result_of(loop)


class CompiledStepTest(unittest.TestCase):
    @on(2)
    def test_a_step_that_was_compiled_before_wrapping_gives_the_same_bits(self):
        methods = {"auto": {"set": FIXED_TIMETABLE}, "gossip": {}}
        for api, (method, options) in itertools.product(APIS, methods.items()):
            expected = with_early_lookup(uncompiled, api, method, **options)
            assert_same(with_early_lookup(compiled, api, method, **options), expected, 0)

    @on(2)
    def test_several_optimizers_and_the_backward_pass(self):
        # Under plain all-reduce the update is compiled, which changes its rounding.
        for method, tolerance in ("diloco", 0), ("allreduce", 1e-5):
            expected = with_two_optimizers(uncompiled, method)
            assert_same(with_two_optimizers(compiled, method), expected, tolerance)

    def test_at_sites(self):
        def job(site):
            options = {"site": run.folder(site), "set": {"min_workers": 2, **FIXED_TIMETABLE}}
            expected = with_two_optimizers(uncompiled, "auto", run_name="plain", **options)
            found = with_two_optimizers(compiled, "auto", run_name="compiled", **options)
            assert_same(found, expected, 0)

        with sites(2) as run:
            for site in 0, 1:
                run.start(str(site), 1, lambda site=site: job(site))
            for site in 0, 1:
                run.results(str(site))


if __name__ == "__main__":
    unittest.main()
