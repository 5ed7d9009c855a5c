"""Averages frozen weights that a script has changed in each worker by itself, as ReLoRA does."""

from collections.abc import Container

import torch

from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._method.engine._session import Session
from starling._model._parameters import checksum, local


def frozen_weights(session: Session, synchronized: Container[int]) -> dict[str, torch.Tensor]:
    """Returns the plain parameters that no method trains, by name."""
    parameters = session.parameters
    parameters.reshard()
    ids = {*map(id, parameters.frozen())}
    return {
        name: parameter
        for name, parameter in parameters.model.named_parameters()
        if id(parameter) in ids and id(parameter) not in synchronized
        if type(local(parameter)) is torch.Tensor and parameter.is_floating_point()
        if not parameter.requires_grad
    }


def average_if_unequal(session: Session, synchronized: Container[int]) -> None:
    """All workers of one job call it. It sends only checksums, unless those differ."""
    weights = [*frozen_weights(session, synchronized).values()]
    if not weights:
        return
    assert isinstance(session.comm, ProcessGroupCommunicator)
    own = torch.tensor([*map(checksum, weights)], dtype=torch.float64, device="cpu")
    checksums = session.comm.gather(own)
    are_equal = checksums.isclose(checksums[0], rtol=1e-9, atol=1e-9).all(0).tolist()
    unequal = [local(one) for one, is_equal in zip(weights, are_equal, strict=True) if not is_equal]
    if unequal:
        session.model_sync().mean(unequal)
