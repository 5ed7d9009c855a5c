"""In the situations of PyTorch's own tests of DDP, method="auto" gives DDP's bits or its refusal.

A situation trains with the `wrap` that it is given, and returns the module to compare.
"""

import contextlib
import copy
import functools
import math
import unittest

import starling
import torch
import torch.distributed as dist
from apis import adamw, told
from staged_jobs import flat_gradient, wide_net
from torch import nn
from torch.distributed.algorithms.ddp_comm_hooks import default_hooks, powerSGD_hook
from torch.distributed.algorithms.join import Join
from torch.distributed.optim import ZeroRedundancyOptimizer
from torch.nn.parallel import DistributedDataParallel
from torch.utils.checkpoint import checkpoint
from workers import loss, on, train

AUTO = functools.partial(starling.DataParallel, method="auto")
STEPS = range(5)
SMALL_BUCKETS = {"bucket_cap_mb": 0.001}
FINDS_UNUSED = {"find_unused_parameters": True, **SMALL_BUCKETS}


class Branches(nn.Module):
    """Applies the further layers that `choose` lists for the number of a call."""

    def __init__(self, choose, call=nn.Module.__call__):
        super().__init__()
        self.net = wide_net()
        self.layers = nn.ModuleList(nn.Linear(3, 3) for _ in range(3))
        self.choose = choose
        self.call = call
        self.calls = 0

    def forward(self, x):
        y = self.net(x)
        for index in self.choose(self.calls):
            y = self.call(self.layers[index], y)
        self.calls += 1
        return y


def each_once(_=0):
    return [0, 1, 2]


def one_twice(_):
    return [0, 1, 1, 2]


def one_never(_):
    return [0, 2]


def by_call_and_rank(call):
    return [(call + dist.get_rank()) % 3][: call % 3]


def checkpointed(choose, use_reentrant):
    return Branches(choose, functools.partial(checkpoint, use_reentrant=use_reentrant))


def shared_parameter():
    module = Branches(each_once)
    module.layers[2].weight = module.layers[0].weight
    return module


def tied_memory():
    module = Branches(each_once)
    module.layers[2].weight.data = module.layers[0].weight.data
    return module


def partly_frozen():
    module = wide_net()
    module[0].requires_grad_(False)
    return module


def own_buffers():
    module = wide_net()
    module[1].running_mean += dist.get_rank()
    return module


def with_ignored():
    module = own_buffers()
    module[0].bias.data += dist.get_rank()
    ignored = ["0.bias", "1.running_mean"]
    DistributedDataParallel._set_params_and_buffers_to_ignore_for_model(module, ignored)
    return module


def channels_last():
    torch.manual_seed(0)
    layers = [nn.Linear(5, 32), nn.Unflatten(1, (2, 4, 4)), nn.Conv2d(2, 4, 3), nn.BatchNorm2d(4)]
    module = nn.Sequential(*layers, nn.Flatten(), nn.Linear(16, 3))
    return module.to(memory_format=torch.channels_last)


def with_layers_of(dtype):
    module = Branches(each_once, lambda layer, y: layer(y.to(dtype)).real.float())
    module.layers = nn.ModuleList(nn.Linear(3, 3, dtype=dtype) for _ in range(3))
    return module


class Lookup(nn.Module):
    """Its gradient is sparse."""

    def __init__(self):
        super().__init__()
        torch.manual_seed(0)
        self.table = nn.Embedding(20, 3, sparse=True)

    def forward(self, x):
        return self.table((4 * x.abs()).long() % 20).sum(1)


def sgd(module):
    return torch.optim.SGD(module.parameters(), 0.05)


def sparse_adam(module):
    return torch.optim.SparseAdam(module.parameters(), 0.05)


def zero(module):
    return ZeroRedundancyOptimizer(module.parameters(), torch.optim.Adam, lr=0.02)


def plain(make_module=wide_net, make_optimizer=adamw, prepare=lambda model: None, **options):
    """Returns a situation with the usual loop."""

    def situation(wrap):
        module = make_module()
        model = wrap(module, **options)
        prepare(model)
        train(model, make_optimizer(module), STEPS)
        return module

    return situation


def with_step(step, make_module=wide_net, **options):
    """Returns a situation in which `step` takes the model, its optimizer and the step's number."""

    def situation(wrap):
        model = wrap(make_module(), **options)
        optimizer = adamw(model)
        for number in STEPS:
            step(model, optimizer, number)
        return model.module

    return situation


def accumulate(model, optimizer, step, uses_no_sync=True):
    for part in range(3):
        with model.no_sync() if uses_no_sync and part < 2 else contextlib.nullcontext():
            loss(model, 3 * step + part).backward()
    nn.utils.clip_grad_norm_(model.parameters(), 0.5)
    optimizer.step()
    optimizer.zero_grad(set_to_none=step % 2 == 0)


def keep_own_buffers(model):
    model.broadcast_buffers = False


def evaluate_alone(model, optimizer, step):
    train(model, optimizer, [step])
    model.require_forward_param_sync = False
    if dist.get_rank() == 0:
        with torch.no_grad():
            loss(model, step)


def evaluate_between(model, optimizer, step):
    train(model, optimizer, [step])
    with torch.no_grad():
        loss(model.eval(), step)
    model.train()


def add_up_buffers(model, optimizer, step):
    train(model, optimizer, [step])
    dist.all_reduce(model.module[1].running_mean)


def detach_gradients(model, optimizer, step):
    loss(model, step).backward()
    optimizer.step()
    for parameter in model.parameters():
        parameter.grad.detach_().zero_()


def overflowing_loss(model, step):
    return loss(model, step) * (math.inf if (step, dist.get_rank()) == (2, 1) else 1)


def overflow(model, optimizer, step, repairs=False):
    optimizer.zero_grad()
    overflowing_loss(model, step).backward()
    if repairs:
        for parameter in model.parameters():
            parameter.grad = parameter.grad.nan_to_num(0, 0, 0)
    optimizer.step()


def scaled(wrap, fused=False):
    model = wrap(wide_net())
    optimizer = torch.optim.AdamW(model.parameters(), 0.02, fused=fused)
    scaler = torch.amp.GradScaler("cpu")
    for step in STEPS:
        optimizer.zero_grad()
        scaler.scale(overflowing_loss(model, step)).backward()
        scaler.step(optimizer)
        scaler.update()
    assert scaler.get_scale() == 2**15
    return model.module


def mask_gradients(model):
    def mask(parameter):
        parameter.grad = parameter.grad * (dist.get_rank() + 1)
        parameter.grad[0] = 0

    for parameter in model.parameters():
        parameter.register_post_accumulate_grad_hook(mask)


def with_hook(hook, make_state=lambda: None):
    return lambda model: model.register_comm_hook(make_state(), hook)


def power_sgd_state():
    return powerSGD_hook.PowerSGDState(None, start_powerSGD_iter=2)


def own_steps():
    return range([5, 1, 3][dist.get_rank()])


def joined(make_module=wide_net, prepare=lambda model: None, options=SMALL_BUCKETS, **of_join):
    def situation(wrap):
        model = wrap(make_module(), **options)
        prepare(model)
        optimizer = sgd(model)
        for _ in range(2):
            with model.join(**of_join):
                train(model, optimizer, own_steps())
        return model.module

    return situation


def join_with_skips(wrap):
    """Steps are skipped before and after a process has finished, also without a backward pass."""
    model = wrap(wide_net())
    optimizer = sgd(model)
    skip_step = getattr(model, "skip_step", lambda: None)
    with model.join():
        for step in own_steps():
            if step in (0, 3):
                loss(model, step).backward()
                optimizer.zero_grad()
            if step in (0, 1, 3):
                skip_step()
            else:
                train(model, optimizer, [step])
    return model.module


def join_with_zero(wrap):
    model = wrap(wide_net())
    optimizer = zero(model)
    with Join([model, optimizer]):
        train(model, optimizer, own_steps())
    return model.module


def resume_zero(wrap):
    model = wrap(wide_net(), **FINDS_UNUSED)
    optimizer = zero(model)
    train(model, optimizer, range(3))
    for rank in range(dist.get_world_size()):
        optimizer.consolidate_state_dict(rank)
        if rank == dist.get_rank():
            state = copy.deepcopy(optimizer.state_dict())
    resumed = wrap(wide_net(), **FINDS_UNUSED)
    resumed.load_state_dict(model.state_dict())
    optimizer = zero(resumed)
    optimizer.load_state_dict(state)
    steps = range(3, 5) if wrap is DistributedDataParallel else resumed.steps(5)
    return train(resumed, optimizer, steps).module


def lbfgs(wrap):
    def closure():
        optimizer.zero_grad()
        value = loss(model, 0)
        value.backward()
        dist.all_reduce(value.detach())
        return value

    model = wrap(wide_net())
    optimizer = torch.optim.LBFGS(model.parameters(), 0.1, max_iter=3)
    for _ in range(2):
        optimizer.step(closure)
    return model.module


def drive_reducer(model, optimizer, step):
    """Does what torch.distributed.pipelining does for the last microbatch."""
    optimizer.zero_grad()
    with model.no_sync():
        value = loss(model, step)
    model.reducer.prepare_for_backward([value])
    value.backward()
    optimizer.step()


def update_by_hand(model, _, step):
    model.zero_grad()
    loss(model, step).backward()
    for parameter in model.parameters():
        parameter.data -= 0.05 * parameter.grad


SITUATIONS = {
    "batch norm": plain(own_buffers),
    "broadcast_buffers=False": plain(own_buffers, broadcast_buffers=False),
    "broadcast_buffers set later": plain(own_buffers, prepare=keep_own_buffers),
    "evaluation in one process": with_step(evaluate_alone, make_module=own_buffers),
    "evaluation between steps": with_step(evaluate_between),
    "buffers that the script adds up": with_step(add_up_buffers),
    "small buckets": plain(**SMALL_BUCKETS),
    "an unused parameter": plain(lambda: Branches(one_never), **FINDS_UNUSED),
    "control flow": plain(lambda: Branches(by_call_and_rank), **FINDS_UNUSED),
    "static_graph": plain(lambda: Branches(one_never), static_graph=True, **SMALL_BUCKETS),
    "_set_static_graph": plain(
        lambda: checkpointed(one_twice, True), prepare=lambda model: model._set_static_graph()
    ),
    "static_graph with two types": plain(lambda: with_layers_of(torch.float64), static_graph=True),
    "static_graph with many first buckets": plain(static_graph=True, **FINDS_UNUSED),
    "no_sync": with_step(accumulate, **SMALL_BUCKETS),
    "accumulation without no_sync": with_step(functools.partial(accumulate, uses_no_sync=False)),
    "a frozen layer": plain(partly_frozen),
    "a shared parameter": plain(shared_parameter, **SMALL_BUCKETS),
    "tied memory": plain(tied_memory),
    "ignored tensors": plain(with_ignored),
    "channels_last": plain(channels_last),
    "complex weights": plain(lambda: with_layers_of(torch.complex64)),
    "float64 beside float32": plain(lambda: with_layers_of(torch.float64)),
    "GradScaler": scaled,
    "GradScaler and a fused optimizer": functools.partial(scaled, fused=True),
    "a gradient that is not finite": with_step(overflow),
    "a repaired gradient": with_step(functools.partial(overflow, repairs=True)),
    "post-accumulate hooks": plain(prepare=mask_gradients, **SMALL_BUCKETS),
    "grad.detach_()": with_step(detach_gradients),
    "reentrant checkpoints": plain(lambda: checkpointed(each_once, True), **SMALL_BUCKETS),
    "other checkpoints": plain(lambda: checkpointed(by_call_and_rank, False), **FINDS_UNUSED),
    "join": joined(),
    "join with skipped steps": join_with_skips,
    "join that divides by the active": joined(divide_by_initial_world_size=False),
    "join with unused parameters": joined(lambda: Branches(one_never), options=FINDS_UNUSED),
    "join with a hook": joined(prepare=with_hook(default_hooks.allreduce_hook)),
    "Join with ZeRO": join_with_zero,
    "ZeRO": plain(make_optimizer=zero),
    "ZeRO's resume": resume_zero,
    "LBFGS": lbfgs,
    "a float16 hook": plain(prepare=with_hook(default_hooks.fp16_compress_hook)),
    "PowerSGD's hook": plain(prepare=with_hook(powerSGD_hook.powerSGD_hook, power_sgd_state)),
    "a library that drives the reducer": with_step(drive_reducer),
    "updates by hand": with_step(update_by_hand),
}

# Here DDP divides where it otherwise multiplies, which rounds alike only for powers of two.
OF_TWO_PROCESSES = {
    "bucket views": with_step(accumulate, gradient_as_bucket_view=True, **SMALL_BUCKETS),
    "sparse gradients with SGD": plain(Lookup, sgd),
    "SparseAdam": plain(Lookup, sparse_adam),
}

# Each has the words of Starling's error.
REFUSED = {
    "find_unused_parameters=True": plain(lambda: Branches(one_never), **SMALL_BUCKETS),
    "ready only once": plain(lambda: checkpointed(one_twice, True), **SMALL_BUCKETS),
    "exhausted": joined(throw_on_early_termination=True),
    "no parameter|not needed": plain(lambda: wide_net().requires_grad_(False)),
}


class SituationsTest(unittest.TestCase):
    def check(self, situations):
        for name, situation in situations.items():
            expected = situation(DistributedDataParallel).state_dict()
            try:
                with told(None):
                    found = situation(AUTO).state_dict()
                torch.testing.assert_close(found, expected, rtol=0, atol=0, equal_nan=True)
            except Exception as error:
                raise AssertionError(f"the situation is: {name}") from error

    @on(3)
    def test_three_processes_get_ddps_weights_and_buffers(self):
        self.check(SITUATIONS)

    @on(2)
    def test_two_get_them_also_where_ddp_divides(self):
        self.check(OF_TWO_PROCESSES)

    @on(2)
    def test_buckets_that_ddp_replaces_are_freed_and_their_norm_is_kept(self):
        model = AUTO(wide_net(), **SMALL_BUCKETS)
        optimizer = sgd(model)
        loss(model, 0).backward()
        norm = float(flat_gradient(model).norm())
        optimizer.step()
        optimizer.zero_grad()
        self.assertEqual(model._replicas._adapter._known, [])
        loss(model, 1)
        self.assertAlmostEqual(model.metrics()["norm/0"], norm, places=5)

    @on(2)
    def test_both_raise(self):
        for words, situation in REFUSED.items():
            with self.assertRaises(RuntimeError, msg=words):
                situation(DistributedDataParallel)
            with self.assertRaisesRegex((RuntimeError, starling.Error), words):
                situation(AUTO)


if __name__ == "__main__":
    unittest.main()
