"""Makes a module of its own for each worker, and lists its tensors and layers."""

import contextlib
import copy
import gc
import itertools
import types
import weakref
from collections.abc import Callable
from typing import Any, NamedTuple

import torch

Module = Any  # torch.nn.Module


def checked(net: Any) -> Module:
    if not isinstance(net, torch.nn.Module):
        hint = "; a class needs parentheses: Net()" if isinstance(net, type) else ""
        raise TypeError(f"model.config.net must make a torch.nn.Module; it makes {type(net)}{hint}")
    return net


def is_lazy(net: Module) -> bool:
    return any(map(torch.nn.parameter.is_lazy, [*net.parameters(), *net.buffers()]))


def clone(net: Module, share_frozen: bool) -> Module:
    # deepcopy refuses computed tensors, such as the weight that weight norm keeps.
    memo = {
        id(value): value.detach().clone()
        for module in net.modules()
        for value in vars(module).values()
        if torch.is_tensor(value) and not value.is_leaf
    }
    for weight in net.parameters() if share_frozen else ():
        if type(weight) is torch.nn.Parameter and not weight.requires_grad:
            memo[id(weight)] = torch.nn.Parameter(weight.data, requires_grad=False)
    return copy.deepcopy(net, memo)


def _has_closures(net: Module) -> bool:
    """Returns whether a function in the net refers to a part of it, as its copy would too."""
    parts = set(map(id, [*net.modules(), *net.parameters()]))
    for module in net.modules():
        for attribute in vars(module).values():
            values = attribute.values() if isinstance(attribute, dict) else attribute
            for value in values if isinstance(attribute, dict | list) else [attribute]:
                cells = value.__closure__ if isinstance(value, types.FunctionType) else None
                with contextlib.suppress(ValueError):  # an empty cell
                    if any(id(cell.cell_contents) in parts for cell in cells or ()):
                        return True
    return False


def _is_mostly_frozen(net: Module) -> bool:
    return sum(p.numel() * (-1 if p.requires_grad else 1) for p in net.parameters()) > 0


def _outlive(references: list[Any]) -> bool:
    if any(reference() is not None for reference in references):
        gc.collect()
    return any(reference() is not None for reference in references)


class Maker:
    """Gives every worker a module of its own for one expression and seed.

    Usually that means evaluating the expression again. Workers get copies of one template instead
    if the expression reuses parts, such as a backbone that was made at import, or if most weights
    are frozen, which the copies share.
    """

    def __init__(self, share_frozen: bool) -> None:
        self.share_frozen = share_frozen
        self.copies: bool | None = None
        self.template: Callable[[], Module] = lambda: None

    def _look(self, make: Callable[[], Module]) -> Module:
        """Decides whether workers get copies, and returns their template."""
        net = checked(make())
        trained = [weakref.ref(part) for part in net.parameters() if part.requires_grad]
        dropouts = (m for m in net.modules() if isinstance(m, torch.nn.modules.dropout._DropoutNd))
        parts = list(map(weakref.ref, itertools.chain(net.parameters(), net.buffers(), dropouts)))
        saves_memory = self.share_frozen and not is_lazy(net) and _is_mostly_frozen(net)
        template = None
        if not _has_closures(net):
            with contextlib.suppress(Exception):  # It has parts that cannot be copied.
                template = clone(net, self.share_frozen)
        del net, dropouts
        if _outlive(trained if template is None else parts):
            kept = checked(make()) if template is None else template
            self.copies, self.template = True, lambda: kept
            return kept
        self.copies = saves_memory and template is not None
        return template if self.copies else None

    def net(self, make: Callable[[], Module]) -> tuple[Module, Module]:
        """Returns the module, and what the worker keeps alive for the others."""
        template = self._look(make) if self.copies is None else self.template()
        if not self.copies:
            return checked(make()), None
        if template is None:
            gc.collect()  # The frozen weights of earlier workers may still hang in a cycle.
            template = checked(make())
        if self.template() is None:
            self.template = weakref.ref(template)
        return clone(template, self.share_frozen), template


_makers: Any = weakref.WeakKeyDictionary()  # by the user's file


def maker(file: types.ModuleType, expression: str, seed: int, share_frozen: bool) -> Maker:
    known: dict[Any, Maker] = _makers.setdefault(file, {})
    return known.setdefault((expression, seed, share_frozen), Maker(share_frozen))


class Entry(NamedTuple):
    """One place where a module has a tensor."""

    name: str
    owner: dict[str, Any]  # the module's `_parameters` or `_buffers`
    key: str
    is_parameter: bool
    is_exported: bool


def _entries(module: Module, prefix: str) -> list[Entry]:
    found = [
        Entry(prefix + key, module._parameters, key, True, True)
        for key, value in module._parameters.items()
        if value is not None
    ]
    for key, value in module._buffers.items():
        exported = key not in module._non_persistent_buffers_set
        if value is not None or exported:
            found.append(Entry(prefix + key, module._buffers, key, False, exported))
    for key, child in module._modules.items():
        found += [] if child is None else _entries(child, f"{prefix}{key}.")
    return found


def _identity(tensor: Any) -> Any:
    if not torch.is_tensor(tensor) or tensor.layout != torch.strided or tensor.numel() == 0:
        return id(tensor)
    return tensor.data_ptr(), tensor.shape, tensor.stride(), tensor.dtype


def entries(net: Module, as_state_dict: bool) -> tuple[list[Entry], list[str]]:
    """Returns the net's tensors, and the names in its state_dict() that are none of them."""
    found = _entries(net, "")
    if not as_state_dict:
        return [entry for entry in found if entry.owner[entry.key] is not None], []
    state = dict(net.state_dict(keep_vars=True))
    names: dict[Any, list[str]] = {}
    paths = {entry.name for entry in found}
    for name, value in state.items():
        if name not in paths:
            names.setdefault(_identity(value), []).append(name)
    for place, entry in enumerate(found):
        value = entry.owner[entry.key]
        if entry.name in state or value is None:
            continue
        # A wrapper or a hook gives it another name, or leaves it out.
        others = names.get(_identity(value))
        if others:
            found[place] = entry._replace(name=others.pop(0), is_exported=True)
        else:
            found[place] = entry._replace(is_exported=False)
    return found, [name for others in names.values() for name in others]


def layers(net: Module, is_cut: bool) -> list[list[Any]]:
    """Returns the modules of a torch.nn.Sequential in groups. Each has parameters of its own."""
    plain = type(net).forward is torch.nn.Sequential.forward and "forward" not in vars(net)
    has_hooks = net._forward_pre_hooks or net._forward_hooks or net._backward_hooks
    if not plain or net._backward_hooks or (has_hooks and not is_cut):
        return []
    groups: list[list[Any]] = [[]]
    trained = False
    for module in net:
        trains = any(parameter.requires_grad for parameter in module.parameters())
        if trains and trained:
            groups.append([])
        groups[-1].append(module)
        trained = trained or trains

    def before(x: Any) -> Any:
        for hook in net._forward_pre_hooks.values():
            result = hook(net, (x,))
            x = x if result is None else result[0] if isinstance(result, tuple) else result
        return x

    def after(y: Any) -> Any:
        for hook in net._forward_hooks.values():
            result = hook(net, (), y)  # The last stage does not have the net's input.
            y = y if result is None else result
        return y

    if has_hooks:
        groups[0].insert(0, before)
        groups[-1].append(after)
    return groups


def why_not_stacked(net: Module) -> str:
    """Returns what a pass on stand-ins for the net's tensors would miss, or ""."""
    for name, parameter in net.named_parameters():
        if parameter._backward_hooks or getattr(parameter, "_post_accumulate_grad_hooks", None):
            return f'the parameter "{name}" has a hook'
    for name, module in net.named_modules():
        if isinstance(module, torch.nn.RNNBase):
            return f'vmap cannot batch the {type(module).__name__} "{name}"'
    return ""
