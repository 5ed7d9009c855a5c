"""Gives all workers one model at the start: worker 0's, or their mean if they have trained it."""

import functools
import weakref
from collections.abc import Callable, Sequence
from typing import NamedTuple

import torch

from starling._comm._communicator import Call
from starling._method.engine._session import Session
from starling._model._parameters import checksum, ignored, local


class _TrainedParameter(NamedTuple):
    """A parameter that a closed training has trained."""

    reference: Callable[[], torch.Tensor | None]  # a weak one
    last_checksum: float | None  # None if the script had loaded other weights by then


_previously_trained: dict[int, _TrainedParameter] = {}  # by the parameter's id


def remember(parameters: Sequence[torch.Tensor], were_loaded: Sequence[bool]) -> None:
    """Lets a later training of these parameters start from the workers' mean."""
    for parameter, was_loaded in zip(parameters, were_loaded, strict=True):
        forget = functools.partial(_previously_trained.pop, id(parameter))
        last_checksum = None if was_loaded else checksum(parameter)
        reference = weakref.ref(parameter, forget)
        _previously_trained[id(parameter)] = _TrainedParameter(reference, last_checksum)


def _were_trained(session: Session, parameters: Sequence[torch.Tensor]) -> list[bool]:
    # The columns count the workers that have trained a parameter, those that have replaced it
    # since, and whether worker 0 has. The first row keeps the tensor from being empty.
    rows = [[0, 0, 0]]
    for parameter in parameters:
        earlier = _previously_trained.get(id(parameter))
        if earlier is None or earlier.reference() is not parameter:
            rows.append([0, 0, 0])
            continue
        has_replaced = checksum(parameter) != earlier.last_checksum
        rows.append([1, has_replaced, has_replaced and session.mesh.worker == 0])
    counts = session.comm.sum(torch.tensor(rows, device="cpu").view(-1)).view(-1, 3).tolist()
    needs_mean = []
    for trained, replaced, replaced_by_first in counts[1:]:
        # Worker 0 may load weights for all, as it does for DDP.
        only_first_replaced = replaced == 1 and replaced_by_first == 1
        needs_mean.append(trained > 0 and not only_first_replaced)
    return needs_mean


def synchronize(session: Session, synchronized_ids: set[int], with_buffers: bool) -> None:
    """Leaves out the parameters that another training synchronizes now."""
    model = session.model
    sync = session.model_sync(divides=True)
    with session.abort_on_error():
        session.comm.checked_barrier(Call.START)
        all_parameters = [*model.parameters()]
        own = [parameter for parameter in all_parameters if id(parameter) not in synchronized_ids]
        parameters = dict(zip(own, _were_trained(session, own), strict=True))
        were_buffers_trained = any(parameters.values()) or len(own) < len(all_parameters)
        buffers = dict.fromkeys(model.buffers() if with_buffers else (), were_buffers_trained)
        ignored_ids = ignored(model)
        # Replicas may differ in their buffers, and can still divide the parameters.
        for tensors in parameters, buffers:
            trained = []
            untrained = []
            for tensor, was_trained in tensors.items():
                if id(tensor) in ignored_ids:
                    continue
                if tensor.layout != torch.strided or not local(tensor).numel():
                    continue
                if was_trained and tensor.is_floating_point():
                    trained.append(local(tensor))
                else:
                    untrained.append(local(tensor))
            sync.mean(trained)
            sync.broadcast(untrained)
