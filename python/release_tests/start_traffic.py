"""Tests of the bytes that a start or a resume sends between workers, for CPUs and for GPUs."""

import contextlib
import copy
import warnings
from collections.abc import Iterator
from typing import Any
from unittest import mock

import apis
import torch
import torch.distributed as dist
import workers
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from torch import nn
from torch.distributed.device_mesh import DeviceMesh, init_device_mesh
from torch.distributed.fsdp import fully_shard


def net(seed: int) -> nn.Module:
    torch.manual_seed(seed)
    model = nn.Sequential(nn.Linear(5, 256), nn.Linear(256, 256), nn.Linear(256, 3))
    return model.to(workers.device())


@contextlib.contextmanager
def sending(models: int) -> Iterator[None]:
    """Checks what a worker's processes together put into collectives with the other worker."""
    sizes = []
    plain = ProcessGroupCommunicator._collective

    def counted(
        comm: Any, start: Any, values: torch.Tensor, *arguments: Any, **options: Any
    ) -> Any:
        sizes.append(values.nbytes)
        return plain(comm, start, values, *arguments, **options)

    # The warm-up of NCCL has a bounded size, but would dominate a model as small as this.
    with mock.patch.multiple(ProcessGroupCommunicator, _collective=counted, warm_up=mock.Mock()):
        yield
    total = torch.tensor([sum(sizes)], device=workers.device())
    dist.all_reduce(total)
    sent = int(total) / 2 / workers.flat(net(0)).nbytes
    assert models <= sent < models + 0.05, f"{sent} models instead of {models}"


def started(api: str, model: nn.Module, mesh: DeviceMesh, is_sharded: bool) -> apis.Loop:
    if is_sharded:
        fully_shard(model, mesh=mesh)
    elif api == "Optimizer":
        model = nn.parallel.DistributedDataParallel(model, process_group=mesh.get_group())
    return apis.wrap(api, model, torch.optim.SGD(model.parameters(), 0.01), "diloco", group=mesh)


def check(api: str, mesh: DeviceMesh, is_sharded: bool) -> None:
    worker = dist.get_rank() // mesh.size()
    with sending(models=0):
        equal = started(api, net(0), mesh, is_sharded)
        workers.train(*equal[:2], range(1))
    with sending(models=1):
        unequal = started(api, net(worker), mesh, is_sharded)
        workers.train(*unequal[:2], range(1))
    for found, wanted in zip(unequal.model.parameters(), equal.model.parameters(), strict=True):
        assert found.equal(wanted)
    with sending(models=0):
        for part in equal[:2]:
            part.load_state_dict(copy.deepcopy(part.state_dict()))
        workers.train(*equal[:2], range(1, 2))
    equal.api.close()
    unequal.api.close()


class StartTrafficCases:
    def check_workers_of(self, processes: int, settings: list[tuple[str, bool]]) -> None:
        def work() -> None:
            warnings.simplefilter("ignore")
            names = "workers", "inside"
            mesh = init_device_mesh(workers.device().type, (2, processes), mesh_dim_names=names)
            for api, is_sharded in settings:
                check(api, mesh["inside"], is_sharded)

        workers.run(2 * processes, work)

    def test_two_processes_send_one_model_or_none(self) -> None:
        self.check_workers_of(2, [("Optimizer", False), ("DataParallel", True)])

    def test_four_processes_send_one_model_or_none(self) -> None:
        self.check_workers_of(4, [("DataParallel", False)])
