"""Tells what keeps a script that runs under DDP from making local steps."""

import torch

from starling._base._errors import ConfigError
from starling._method.engine._session import Session
from starling._method.plan._loop_plan import Plan
from starling._method.plan._options import Options
from starling._model._parameters import Groups, ignored
from starling._model._wrapper_optimizers import parameters_of

_OF_ENGINE = torch.float64, torch.float32, torch.bfloat16, torch.float16


def plannable(model: torch.nn.Module, groups: Groups) -> Groups:
    """Leaves out of `groups` what only DDP can train, so that the recipe can still be planned."""
    ignored_ids = ignored(model)
    own_ids = {id(one) for one in model.parameters() if one.dtype in _OF_ENGINE} - ignored_ids
    trained = [one for group in groups for one in group["params"] if one.requires_grad]
    are_float64 = all(one.dtype == torch.float64 for one in trained if id(one) in own_ids)

    def fits(parameter: torch.Tensor) -> bool:
        return id(parameter) in own_ids and (are_float64 or parameter.dtype != torch.float64)

    return [{**group, "params": [*filter(fits, group["params"])]} for group in groups]


def find(
    base: Session,
    options: Options,
    models: list[torch.nn.Module],
    optimizers: list[torch.optim.Optimizer],
) -> str:
    """Returns why the recipe would refuse these optimizers, if it would. It is no collective."""
    model = torch.nn.ModuleList(models)
    for optimizer in optimizers:
        try:
            plan = Plan(base.mesh.for_trial(), options, model, optimizer, optimizer.param_groups)
            plan.parameters.check_untied()
        except ConfigError as error:
            return str(error)
        if plan.inner is not None and plan.inner.seems_to_copy_weights():
            return f"{type(optimizer).__name__} keeps its own copy of the weights"
    if not {*map(id, base.parameters.params)} & {
        id(parameter) for optimizer in optimizers for parameter in parameters_of(optimizer)
    }:
        return "no torch optimizer updates the model"
    return ""
