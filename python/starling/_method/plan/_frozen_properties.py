"""Describes a site's weights, so that sites can compare them and name one that differs."""

import dataclasses
import hashlib
import math
import zlib
from collections.abc import Collection
from typing import Any

import torch

from starling._base._torch_internals import is_from_pretrained, without_wrappers
from starling._comm._terms import Part, Property
from starling._model._bytes import digest_of, read_bytes
from starling._model._parameters import Parameters, is_sharded

# Every change of the members stores the parts, so neighbours share one in a larger model.
_MOST_PARTS = 1024
_TAKEN_OVER = (
    "a site that joins takes over the run's, so its result is right only if it saves the whole "
    "model"
)
_SAME_BASE = (
    "an adapter fits only the base model that it is trained on, so load the same one, and draw any "
    "other frozen weights with the same seed. The Trainer's check_base_model=False allows any "
    "difference"
)

_NamedTensors = list[tuple[str, torch.Tensor]]


def adapter_configs(model: torch.nn.Module) -> dict[str, Any]:
    """Returns the configurations of PEFT's adapters by name."""
    configs = {}
    for module in model.modules():
        if isinstance(found := vars(module).get("peft_config"), dict):
            configs.update(found)
    return {name: config for name, config in configs.items() if dataclasses.is_dataclass(config)}


def _base_model_ids(model: torch.nn.Module) -> set[int]:
    """Returns the parameters that a saved adapter needs and never contains."""
    adapters = adapter_configs(model).keys()
    if not adapters:
        return set()
    markers = {*adapters, "original_module"}
    ids = {id(p) for name, p in model.named_parameters() if markers.isdisjoint(name.split("."))}
    # PEFT saves the embeddings and the output layer if they were resized.
    for name, module in model.named_modules():
        if isinstance(module, torch.nn.Embedding) or name.endswith("lm_head"):
            ids -= {*map(id, module.parameters())}
    return ids


def _whole(tensor: torch.Tensor) -> torch.Tensor:
    return tensor.full_tensor() if is_sharded(tensor) else tensor.data


def _digest_and_checksums(tensors: _NamedTensors) -> tuple[str, list[int]]:
    """Returns the digest of all tensors, and a checksum of each, from one reading."""
    digest = hashlib.sha256()
    checksums: list[int] = []

    def add(data: memoryview) -> None:
        digest.update(data)
        checksums[-1] = zlib.crc32(data, checksums[-1])

    for _, tensor in tensors:
        checksums.append(0)
        read_bytes([_whole(tensor)], add)
    return digest.hexdigest()[:8], checksums


def _parts(names: list[str], checksums: list[int], required: Collection[str]) -> tuple[Part, ...]:
    size = math.ceil(len(names) / _MOST_PARTS)
    parts = []
    for is_required in True, False:
        indices = [i for i, name in enumerate(names) if (name in required) == is_required]
        for start in range(0, len(indices), size):
            group = indices[start : start + size]
            name = names[group[0]]
            if len(group) > 1:
                name = f"a tensor from {name} to {names[group[-1]]}"
            checksum = zlib.crc32(repr([checksums[i] for i in group]).encode())
            parts.append(Part(name, f"{checksum:08x}", is_required))
    return tuple(parts)


def _of_tensors(name: str, tensors: _NamedTensors, required: Collection[str]) -> Property:
    digest, checksums = _digest_and_checksums(tensors)
    parts = _parts([tensor_name for tensor_name, _ in tensors], checksums, required)
    is_required = any(part.is_required for part in parts)
    advice = _SAME_BASE if is_required else _TAKEN_OVER
    return Property(name, digest, is_required, advice, parts=parts)


def of_initial_weights(parameters: Parameters) -> Property:
    """Reads every tensor, since an earlier training may have changed only a few of them."""
    digest = digest_of(map(_whole, parameters.of_worker))[:8]
    advice = (
        "all take over those of the site that the run starts from, usually the first. If only one "
        "has trained weights, load them at all sites, or give their step to steps(start=)"
    )
    return Property("the initial weights", digest, False, advice)


def pretrained_weights(model: torch.nn.Module) -> frozenset[str]:
    """Leaves out those that from_pretrained() draws anew each time, such as RoBERTa's pooler."""
    weights = dict(model.named_parameters())
    loaded = [name for name, weight in weights.items() if is_from_pretrained(weight)]
    return frozenset(map(without_wrappers, loaded or weights))


def _is_mostly_frozen(parameters: Parameters) -> bool:
    frozen = sum(one.numel() for one in parameters.frozen())
    return frozen > sum(one.numel() for one in parameters.of_worker)


def of_frozen(parameters: Parameters, unsaved: Collection[str] | None) -> list[Property]:
    """Sites must agree on the weights of an adapter's base model that are named in `unsaved`.

    Without those names, a script may save the trained part of a mostly frozen model alone.
    """
    unsaved_others: Collection[str] = ()
    if unsaved is None:
        unsaved = pretrained_weights(parameters.model) if _is_mostly_frozen(parameters) else ()
        unsaved_others = () if adapter_configs(parameters.model) else unsaved
    names = {id(p): without_wrappers(name) for name, p in parameters.model.named_parameters()}
    base_ids = _base_model_ids(parameters.model)
    frozen = [(names[id(parameter)], parameter) for parameter in parameters.frozen()]
    base = [(name, parameter) for name, parameter in frozen if id(parameter) in base_ids]
    others = [(name, parameter) for name, parameter in frozen if id(parameter) not in base_ids]
    properties = []
    if base:
        # A resume may load the same model in another type, and then compares nothing.
        types = sorted({str(parameter.dtype).removeprefix("torch.") for _, parameter in base})
        name = f"the frozen weights of the {'/'.join(types)} base model"
        properties.append(_of_tensors(name, base, unsaved))
    if others:
        properties.append(_of_tensors("the frozen weights", others, unsaved_others))
    return properties
