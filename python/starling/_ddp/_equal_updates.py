"""Makes replicas apply the same update, where their scripts have treated them differently."""

import contextlib
from collections.abc import Iterator, Sequence

import torch

from starling._base.gpu._pieces import on_host
from starling._ddp._group import ReplicaGroup
from starling._model._parameters import Groups

_DIGESTS = 1 << 52  # A status holds float64 numbers.


def _scheduled(groups: Groups) -> list[dict[str, float | tuple[float, ...]]]:
    """Returns the settings that a scheduler may change, such as the rate and Adam's betas."""

    def is_numeric(value: object) -> bool:
        parts = value if isinstance(value, tuple) else (value,)
        return all(type(part) in (int, float) for part in parts)

    return [{key: value for key, value in group.items() if is_numeric(value)} for group in groups]


def digest_of_settings(groups: Groups) -> int:
    # Unlike those of strings, the hashes of numbers are equal in all processes.
    by_group = [tuple(value for _, value in sorted(one.items())) for one in _scheduled(groups)]
    return hash(tuple(by_group)) % _DIGESTS


def digest_of_missing(params: Sequence[torch.Tensor]) -> int:
    return hash(tuple(index for index, one in enumerate(params) if one.grad is None)) % _DIGESTS


def in_any_process(group: ReplicaGroup, flags: list[bool]) -> list[bool]:
    counts = group.comm.sum(torch.tensor(flags, dtype=torch.int32, device="cpu"))
    return counts.bool().tolist()


def fill_missing_gradients(group: ReplicaGroup, params: Sequence[torch.Tensor]) -> None:
    """An optimizer leaves out a parameter without a gradient, but decays one with zeros."""
    have_gradient = in_any_process(group, [parameter.grad is not None for parameter in params])
    for parameter, has_gradient in zip(params, have_gradient, strict=True):
        if has_gradient and parameter.grad is None:
            parameter.grad = torch.zeros_like(parameter)


@contextlib.contextmanager
def with_settings_of(source: int, group: ReplicaGroup, groups: Groups) -> Iterator[None]:
    """Inside, the parameter groups have the learning rates and the like of the process `source`."""
    own = _scheduled(groups)
    common = group.broadcast_object(own, source)
    changed = [
        (of_optimizer, key, of_optimizer[key], value)
        for of_optimizer, settings in zip(groups, common, strict=True)
        for key, value in settings.items()
        if key in of_optimizer and of_optimizer[key] != value
    ]
    for of_optimizer, key, _, value in changed:
        of_optimizer[key] = value
    try:
        yield
    finally:
        for of_optimizer, key, original, _ in changed:
            of_optimizer[key] = original


def take_state_of(source: int, group: ReplicaGroup, optimizer: torch.optim.Optimizer) -> None:
    params = [parameter for one in optimizer.param_groups for parameter in one["params"]]
    own = [optimizer.state.get(parameter, {}) for parameter in params]
    # Counters may lie on the host, beside moments on the GPU.
    are_on_host = [
        {key for key, value in state.items() if torch.is_tensor(value) and value.is_cpu}
        for state in own
    ]
    content = on_host([own, are_on_host], copy=False) if group.rank == source else None
    states, are_on_host = group.broadcast_object(content, source)
    for parameter, state, stay in zip(params, states, are_on_host, strict=True):
        optimizer.state[parameter] = {
            key: value.to(parameter.device) if torch.is_tensor(value) and key not in stay else value
            for key, value in state.items()
        }
