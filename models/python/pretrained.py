"""Saves a trained module in the folders that peft and transformers load."""

import os
from typing import Any

import torch

from . import plain


def _load(net: Any, weights: dict[str, plain.Array]) -> None:
    state = net.state_dict()
    missing = [name for name in state.keys() - weights.keys() if torch.is_tensor(state[name])]
    if missing or weights.keys() - state.keys():
        name = min(missing or weights.keys() - state.keys())
        raise ValueError(f'"{name}" is not both in the run and in what model.config.net makes now')
    net.load_state_dict({n: plain.like(array, state[n]) for n, array in weights.items()}, False)


def _savers(module: Any) -> list[Any]:
    """Returns the outermost modules that have save_pretrained."""
    if callable(getattr(type(module), "save_pretrained", None)):
        return [module]
    return [saver for child in module.children() for saver in _savers(child)]


def save(
    net: Any, names: dict[str, Any], weights: dict[str, plain.Array], adapter: bool, folder: str
) -> None:
    """`names` are those of the user's file."""
    if os.path.isfile(folder):  # transformers would only log that
        raise NotADirectoryError(f"{folder} is a file")
    savers = _savers(net)
    if len(savers) != 1:
        raise TypeError(
            f"the module must be or contain one model with save_pretrained, and has {len(savers)}"
        )
    model = savers[0]
    inside = set(map(id, model.parameters()))
    for name, parameter in net.named_parameters():
        if parameter.requires_grad and id(parameter) not in inside:
            raise TypeError(f'the folder would lack "{name}", which is trained outside the model')
    has_adapter = hasattr(model, "merge_and_unload")
    if adapter and not has_adapter:
        raise TypeError("the module is no PeftModel; --format=transformers saves all of it")
    base = str(getattr(model, "name_or_path", ""))
    if os.path.isdir(base) and os.path.isdir(folder) and os.path.samefile(base, folder):
        if not adapter:  # An adapter's files have other names.
            raise FileExistsError(f"{folder} holds the weights that the run began with")
    _load(net, weights)
    if adapter:
        _check_adapter_is_all(model)
    (model.merge_and_unload() if has_adapter and not adapter else model).save_pretrained(folder)
    if callable(getattr(names.get("tokenizer"), "save_pretrained", None)):
        names["tokenizer"].save_pretrained(folder)


def _check_adapter_is_all(model: Any) -> None:
    import peft  # only those who ask for an adapter have it

    saved = {tensor.data_ptr() for tensor in peft.get_peft_model_state_dict(model).values()}
    for name, parameter in model.named_parameters():
        # peft also marks the originals of modules_to_save as trained, and never uses them.
        if parameter.requires_grad and parameter.data_ptr() not in saved:
            if ".original_module." not in name and "lora_" not in name:
                raise TypeError(
                    f'the adapter would lack "{name}", which is trained; list its module in '
                    "modules_to_save, or use --format=transformers"
                )
