"""Decides whether torch averages a model's gradients through the hook, or the engine trains it."""

import torch
from torch.nn.parallel import DistributedDataParallel

from starling._base import _torch_internals
from starling._base._errors import ConfigError
from starling._method.plan import _auto_request
from starling._method.plan._facts import Facts
from starling._method.plan._options import Options
from starling._model._parameters import Parameters

_OWN_TYPES = {"F32": torch.float32, "F16": torch.float16}


def _takes_hook(parameters: Parameters, options: Options, workers: int) -> bool:
    """Returns False for a script's own DDP, and for shards of which a gradient might be missed."""
    if any(isinstance(one, DistributedDataParallel) for one in parameters.model.modules()):
        return False
    if not parameters.sharded or options.keeps_mesh or workers == 1:
        return True
    units = _torch_internals.fsdp_units(parameters.model)
    covered = {id(parameter) for unit in units for parameter in unit.parameters}
    are_plain = all(
        len(unit.ranks_by_replica) == 1 and unit.device.type == parameters.device.type
        for unit in units
    )
    are_all_covered = covered.issuperset(map(id, parameters.params))
    return are_plain and are_all_covered and not options.find_unused_parameters


def uses_hook(options: Options, facts: Facts, parameters: Parameters) -> bool:
    """Is True for method="auto" at its start, and for plain and quantized all-reduce in one job."""
    if not options.gradients_only or not _auto_request.allows_hook(options):
        return False
    if not _auto_request.begins_as_ddp(options):
        is_all_reduce = facts.defers_update or _auto_request.is_quantized_recipe(options)
        if not is_all_reduce or facts.is_elastic or options.deterministic:
            return False
        sent_type = _OWN_TYPES.get(facts.precision)  # The hook converts only to bfloat16.
        if sent_type is not None and [*parameters.sizes_by_type()] != [sent_type]:
            return False
    return _takes_hook(parameters, options, facts.workers)


def check_engine_may_train(options: Options) -> None:
    """Refuses a sharded model for which the engine cannot stand in for the hook."""
    if options.keeps_mesh:
        raise ConfigError(
            'a mesh that spans the job takes "auto", plain all-reduce or quantized all-reduce, '
            "without deterministic=True. For any other method, shard the model inside each worker"
        )
    if options.method == "auto" and _auto_request.begins_as_ddp(options):
        raise ConfigError(
            "the all-reduce between sharded workers takes neither find_unused_parameters nor "
            "FSDP2's CPU offloading. To make local steps instead, pass their mesh as group="
        )
