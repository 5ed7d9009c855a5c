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

from starling._comm._terms import Property
from starling._errors import ConfigError
from starling._loop.model._bytes import digest_of
from starling._loop.model._parameters import Groups, Parameters, is_sharded

_LONGEST_VALUE = 160
# With other values of these, the same weights of an adapter compute something else.
_ADAPTER_SCALING = {"alpha", "alpha_pattern", "lora_alpha", "scaling", "use_rslora"}
_ADAPTER_ORIGIN = {"auto_mapping", "base_model_name_or_path", "inference_mode", "peft_version"}
_ADAPTER_ORIGIN |= {"revision", "target_modules"}  # The tensors' names cover the latter.
_OPTIMIZER_IMPLEMENTATION = {"capturable", "differentiable", "foreach", "fused"}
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


def _adapter_configs(model: torch.nn.Module) -> dict[str, Any]:
    """Returns the configurations of PEFT's adapters by name."""
    configs = {}
    for module in model.modules():
        if isinstance(found := vars(module).get("peft_config"), dict):
            configs.update(found)
    return {name: config for name, config in configs.items() if dataclasses.is_dataclass(config)}


def _of_adapters(model: torch.nn.Module) -> list[Property]:
    properties = []
    for name, config in _adapter_configs(model).items():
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


def _base_model_ids(model: torch.nn.Module) -> set[int]:
    """Returns the parameters that a saved adapter needs and never contains."""
    adapters = _adapter_configs(model).keys()
    if not adapters:
        return set()
    markers = {*adapters, "original_module"}
    ids = {id(p) for name, p in model.named_parameters() if markers.isdisjoint(name.split("."))}
    # PEFT saves the embeddings and the output layer if they were resized.
    for name, module in model.named_modules():
        if isinstance(module, torch.nn.Embedding) or name.endswith("lm_head"):
            ids -= {*map(id, module.parameters())}
    return ids


def _digest_of_weights(tensors: list[torch.Tensor]) -> str:
    whole = (tensor.full_tensor() if is_sharded(tensor) else tensor.data for tensor in tensors)
    return digest_of(whole)[:8]


def _of_frozen(parameters: Parameters, saves_only_adapters: bool) -> list[Property]:
    frozen = parameters.frozen()
    base_ids = _base_model_ids(parameters.model)
    base = [parameter for parameter in frozen if id(parameter) in base_ids]
    others = [parameter for parameter in frozen if id(parameter) not in base_ids]
    properties = []
    if base:
        # A resume may load the same model in another type, and then compares nothing.
        types = "/".join(
            sorted({str(parameter.dtype).removeprefix("torch.") for parameter in base})
        )
        name = f"the frozen weights of the {types} base model"
        advice = "an adapter fits only the base model that it is trained on, so load the same one"
        properties.append(Property(name, _digest_of_weights(base), saves_only_adapters, advice))
    if others:
        advice = (
            "a site that joins takes over the run's, so its result is right only if it saves the "
            "whole model"
        )
        properties.append(Property("the frozen weights", _digest_of_weights(others), False, advice))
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
    properties = [of_setting("the optimizer", type(optimizer).__name__)] if optimizer else []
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


class SiteProperties:
    """The properties that a site reports when it joins, and that its checkpoints record."""

    def __init__(self, of_framework: list[Property] | None) -> None:
        self._of_framework = of_framework
        self._required: dict[str, str] = {}  # of the loaded checkpoint, and then of this job

    def set_by_framework(self, properties: list[Property]) -> None:
        self._of_framework = properties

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
            *_of_frozen(parameters, saves_only_adapters=self._of_framework is not None),
            *_of_adapters(parameters.model),
            *_of_found_tokenizer(),
            *_of_optimizer(optimizer, groups, step),
            of_setting("the learning rate's schedule", [*map(_settings_of_scheduler, schedulers)]),
            *(self._of_framework or []),
        ]
        by_name = {one.name: one for one in found}
        required = {name: one.value for name, one in by_name.items() if one.is_required}
        for name, value in required.items():
            saved = self._required.get(name, value)
            if saved != value:
                raise ConfigError(
                    f"this site differs from its checkpoint in {name} ({value} against {saved}): "
                    f"{by_name[name].advice}"
                )
        self._required = required
        return list(by_name.values())
