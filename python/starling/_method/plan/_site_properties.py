"""Describes what a site's own files and script decide, so that sites can compare it.

A description must not depend on paths, on the step, or on how the site shards its model.
"""

import dataclasses
import functools
import gc
import hashlib
import inspect
import json
import sys
from collections.abc import Iterable, Mapping
from typing import Any

import torch

from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._comm._terms import FrameworkReport, Part, Property
from starling._method.plan._frozen_properties import adapter_configs, of_frozen, of_initial_weights
from starling._model._optimizer_set import optimizers_in
from starling._model._parameters import Groups, Parameters

_LONGEST_VALUE = 160
# With other values of these, the same weights of an adapter compute something else.
_ADAPTER_SCALING = {"alpha", "alpha_pattern", "lora_alpha", "scaling", "use_rslora"}
_ADAPTER_ORIGIN = {"auto_mapping", "base_model_name_or_path", "inference_mode", "peft_version"}
_ADAPTER_ORIGIN |= {"revision", "target_modules"}  # The tensors' names cover the latter.
_OPTIMIZER_IMPLEMENTATION = {"capturable", "differentiable", "foreach", "fused"}
_SAME_SPLIT = (
    "give all sites the same dataset, seed and split_epochs. If their examples per step differ, "
    "list those in the sites' order, as in split_epochs=[64, 32]"
)
_UNLESS_INTENDED = "unless that is intended, give all sites the same"


def _short_digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:8]


def _text(value: object) -> str:
    """Writes plain values alike in all processes, and any other value as nothing."""
    if isinstance(value, torch.Tensor) and value.numel() == 1:
        value = value.item()
    if isinstance(value, str):
        return str(getattr(value, "value", value))  # Versions of Python print an enum differently.
    if isinstance(value, bool | None):
        return str(value)
    if isinstance(value, int | float):
        return f"{value:.6g}"
    if isinstance(value, Mapping):
        items = sorted((str(key), _text(item)) for key, item in value.items())
        return ", ".join(f"{key}={item}" for key, item in items if item)
    if isinstance(value, list | tuple):
        return "/".join(filter(None, map(_text, value)))
    return ""


def of_setting(
    name: str, value: object, advice: str = _UNLESS_INTENDED, is_required: bool = False
) -> Property:
    text = _text(value) or "none"
    if len(text) > _LONGEST_VALUE:
        text = f"{text[:_LONGEST_VALUE]}... {_short_digest(text)}"
    return Property(name, text, is_required, advice)


def _of_adapters(model: torch.nn.Module) -> list[Property]:
    properties = []
    for name, config in adapter_configs(model).items():
        scaling = {}
        others = {}
        for field in dataclasses.fields(config):
            value = getattr(config, field.name, None)
            if field.name in _ADAPTER_SCALING:
                scaling[field.name] = value or ""
            # Defaults are left out, because versions of PEFT have different fields.
            elif field.name not in _ADAPTER_ORIGIN and _text(value) != _text(field.default):
                others[field.name] = value
        advice = "the same weights would be another model, so use one configuration of the adapter"
        properties += [
            of_setting(f"the scaling of the adapter '{name}'", scaling, advice, is_required=True),
            of_setting(f"the configuration of the adapter '{name}'", others),
        ]
    return properties


def of_tokenizer(tokenizer: Any, is_required: bool) -> Property:
    vocabulary = sorted(tokenizer.get_vocab().items())
    value = f"{len(vocabulary)} tokens with digest {_short_digest(vocabulary)}"
    advice = "a token's number would stand for different words, so load the same tokenizer"
    return Property("the tokenizer's vocabulary", value, is_required, advice)


def _of_found_tokenizer() -> list[Property]:
    """Describes the script's only vocabulary. It may not be the model's, so it only warns."""
    module = sys.modules.get("transformers.tokenization_utils_base")
    if module is None:
        return []
    base_class = module.PreTrainedTokenizerBase
    tokenizers = [obj for obj in gc.get_objects() if issubclass(type(obj), base_class)]
    try:
        found = {of_tokenizer(tokenizer, is_required=False) for tokenizer in tokenizers}
    except NotImplementedError:
        return []
    return list(found) if len(found) == 1 else []


def _of_optimizer(
    optimizer: torch.optim.Optimizer | None, groups: Groups, step: int
) -> list[Property]:
    defaults = optimizer.defaults if optimizer else {}
    names = {"lr", *defaults} - _OPTIMIZER_IMPLEMENTATION
    classes = [type(one).__name__ for one in optimizers_in(optimizer)]
    properties = [of_setting("the optimizer", classes)] if classes else []
    for name in sorted(names):
        default = defaults.get(name, "")
        values = [group.get(f"initial_{name}", group.get(name, "")) for group in groups]
        if _text(default):
            properties.append(of_setting(f"the optimizer's {name}", default))
        # Later on, a schedule may have changed the groups.
        if step == 0:
            overrides = [value for value in values if _text(value) != _text(default)]
            properties.append(of_setting(f"the parameter groups' own {name}", overrides))
    return properties


def _settings_of_scheduler(scheduler: object) -> dict[str, object]:
    arguments = inspect.signature(type(scheduler)).parameters.keys() - {"last_epoch", "verbose"}
    settings = {name: value for name, value in vars(scheduler).items() if name in arguments}
    settings["type"] = type(scheduler).__name__
    for function in getattr(scheduler, "lr_lambdas", ()):
        if isinstance(function, functools.partial):  # as in the schedules of Transformers
            settings.update(function.keywords, type=getattr(function.func, "__name__", ""))
    return settings


def _key(one: Property, part: Part) -> str:
    return f"{one.name}: {part.name}"


def _required_values(properties: Iterable[Property]) -> dict[str, str]:
    values = {}
    for one in properties:
        if one.is_required:
            values[one.name] = one.value
            values.update({_key(one, part): part.value for part in one.parts})
    return values


def _compare_with_checkpoint(one: Property, saved: Mapping[str, str]) -> None:
    """Refuses or warns as comm/live/properties.cc does between two sites."""
    if saved.get(one.name, one.value) == one.value:
        return
    text = f"this site differs from its checkpoint in {one.name}"
    text += f" ({one.value} against {saved[one.name]})"
    differing = [part for part in one.parts if saved.get(_key(one, part), part.value) != part.value]
    if differing:
        part = max(differing, key=lambda part: part.is_required)
        text += f", for example in {part.name}"
        is_required = part.is_required
    else:  # The checkpoint lacks the part that differs, which may be any.
        is_required = all(part.is_required for part in one.parts)
    if is_required:
        raise ConfigError(f"{text}: {one.advice}")
    _warnings.warn(f"{text}: {one.advice}")


class SiteProperties:
    """The properties that a site reports when it joins, and that its checkpoints record."""

    def __init__(self, framework_report: FrameworkReport) -> None:
        self._framework_report = framework_report
        self._required: dict[str, str] = {}  # of the loaded checkpoint, and then of this job
        self._is_described = False

    def set_framework_report(self, report: FrameworkReport) -> None:
        if self._is_described and report.sampler_splits != self._framework_report.sampler_splits:
            _warnings.warn(
                "sites compare split_epochs only when they join, so nothing checks that this "
                "Sampler's examples are disjoint from theirs. Create it before the loop"
            )
        self._framework_report = report

    def to_text(self) -> str:
        return json.dumps(self._required)

    def restore(self, text: str) -> None:
        try:
            self._required = dict(json.loads(text))
        except (TypeError, ValueError) as error:
            raise ConfigError("the state is damaged: its properties cannot be read") from error

    def forget_checkpoint(self) -> None:
        """Lets later checkpoints resume with any frozen weights, since the script changes them."""
        self._required = {}

    def describe(
        self,
        parameters: Parameters,
        optimizer: torch.optim.Optimizer | None,
        groups: Groups,
        schedulers: Iterable[object],
        step: int,
    ) -> list[Property]:
        """Refuses a site that differs from its checkpoint. All of its processes call it."""
        parameters.reshard()
        found = [
            of_setting("the version of torch", torch.__version__.partition("+")[0]),
            *of_frozen(parameters, self._framework_report.unsaved_weights),
            *_of_adapters(parameters.model),
            *_of_found_tokenizer(),
            *_of_optimizer(optimizer, groups, step),
            of_setting("the learning rate's schedule", [*map(_settings_of_scheduler, schedulers)]),
            *self._framework_report.properties,
        ]
        if step == 0:
            found.append(of_initial_weights(parameters))
        by_name = {one.name: one for one in found}
        for one in by_name.values():
            if one.is_required:
                _compare_with_checkpoint(one, self._required)
        self._required = _required_values(by_name.values())
        self._is_described = True
        report = self._framework_report
        split = sorted({report.epoch_split, *report.sampler_splits})  # A resume may change it.
        of_split = of_setting("split_epochs", split, _SAME_SPLIT, is_required=True)
        return [*by_name.values(), of_split, *report.of_data]
