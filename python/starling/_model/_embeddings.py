"""Recognizes models such as recommenders, in which a step moves few of the weights."""

from collections.abc import Collection

import torch

# Below this share, a model's dense layers matter more, as in a transformer with many words.
_LEAST_SHARE = 0.8
_TABLES = torch.nn.Embedding, torch.nn.EmbeddingBag


def are_most_of(trained: Collection[torch.Tensor], model: torch.nn.Module) -> bool:
    """A table that another kind of module shares, as an output layer may, has dense gradients."""
    in_tables: set[int] = set()
    elsewhere: set[int] = set()
    for module in model.modules():
        owners = in_tables if isinstance(module, _TABLES) else elsewhere
        owners.update(map(id, module.parameters(recurse=False)))
    sparse = in_tables - elsewhere
    size_of_sparse = sum(parameter.numel() for parameter in trained if id(parameter) in sparse)
    return size_of_sparse > _LEAST_SHARE * sum(parameter.numel() for parameter in trained)
