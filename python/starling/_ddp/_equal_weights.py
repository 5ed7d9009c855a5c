"""Makes sure that processes which get the same gradients still have the same weights."""

import hashlib
from collections.abc import Sequence

import torch
import torch.distributed as dist

from starling._base._errors import RunError
from starling._base.gpu import _device
from starling._base.gpu._pieces import on_host, pieces
from starling._comm._communicator import Call, Communicator
from starling._model._parameters import checksum, local

_STEPS_BETWEEN_CHECKS = 128
_SAMPLES_PER_TENSOR = 64
# Processors of different kinds may round an update differently. This is a share of a weight's size.
_ROUNDING = 16 * torch.finfo(torch.float32).eps

_AFTER_LOCAL_GRADIENTS = (
    "the processes have updated the model with gradients that were not averaged, so their weights "
    "differ. Like DDP, Starling averages only in the backward pass of a call of the model that it "
    "was given, outside no_sync(), and not what the script computes through a part of the model "
    "or sets by hand"
)
_OF_ANY_CAUSE = (
    "the weights differ between processes that get the same gradients. Likely causes are learning "
    "rates that differ, as with ReduceLROnPlateau on a metric that is not all-reduced; unequal "
    "numbers of backward passes outside no_sync(); an edit of gradients or weights that differs "
    "between processes; and a checkpoint that only some processes have loaded"
)


def next_check(steps: int) -> int:
    """Takes the steps from the start or a load to this check. The intervals grow up to a limit."""
    return steps + min(steps, _STEPS_BETWEEN_CHECKS)


def _digest(weights: Sequence[torch.Tensor], reads_all: bool) -> int:
    """Hashes a sample of each tensor, since most causes of a difference move most weights."""
    if not weights:
        return 0
    samples = []
    for tensor in weights:
        count = min(tensor.numel(), _SAMPLES_PER_TENSOR)
        samples.append(tensor.as_strided([count], [tensor.numel() // count]))
    values = torch.cat(samples).nan_to_num_().view(torch.uint8).cpu().numpy()
    digest = hashlib.sha256(values.tobytes())
    if reads_all:
        digest.update(repr([checksum(one) for one in weights if not one.is_complex()]).encode())
    return int.from_bytes(digest.digest()[:7], "little")


def _take_if_close(comm: Communicator, weights: Sequence[torch.Tensor]) -> bool:
    """Takes the first process's values where they differ by rounding, and tells if all do."""
    are_close = True
    for piece in (piece for tensor in weights for piece in pieces(tensor)):
        first = piece.clone()
        comm.broadcast(first)
        if (piece - first).abs().max() <= _ROUNDING * first.abs().max():
            piece.copy_(first)
        else:
            are_close = False
    return all(flag for (flag,) in comm.checked_barrier(Call.EQUAL_WEIGHTS, are_close))


def check(
    comm: Communicator,
    parameters: Sequence[torch.Tensor],
    were_averaged: bool,
    reads_all: bool = False,
) -> None:
    """Raises in all processes unless they have equal `parameters`. It is a collective call."""
    weights = [local(parameter) for parameter in parameters if local(parameter).numel()]
    rows = comm.checked_barrier(Call.EQUAL_WEIGHTS, _digest(weights, reads_all), were_averaged)
    digests, averaged = zip(*rows, strict=True)
    if len(set(digests)) > 1 and not _take_if_close(comm, weights):
        cause = _OF_ANY_CAUSE if all(averaged) else _AFTER_LOCAL_GRADIENTS
        raise RunError(f'{cause}. If the workers are meant to differ, pass group="process"')


def broadcast_state(
    optimizer: torch.optim.Optimizer,
    source: int,
    device: torch.device,
    group: "dist.ProcessGroup | None",
) -> None:
    """Gives all processes of `group`, or of the job, the moments of the rank `source`."""
    params = [parameter for group in optimizer.param_groups for parameter in group["params"]]
    own = [optimizer.state.get(parameter, {}) for parameter in params]
    # Counters may lie on the host, beside moments on the GPU.
    are_on_host = [
        {key for key, value in state.items() if torch.is_tensor(value) and value.is_cpu}
        for state in own
    ]
    content = [on_host([own, are_on_host], copy=False) if dist.get_rank() == source else ()]
    with _device.current(device):  # NCCL takes the current GPU.
        dist.broadcast_object_list(content, source, group)
    for parameter, state, stay in zip(params, *content[0], strict=True):
        optimizer.state[parameter] = {
            key: value.to(parameter.device) if torch.is_tensor(value) and key not in stay else value
            for key, value in state.items()
        }
