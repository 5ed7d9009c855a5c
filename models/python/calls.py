"""Hands a batch to the user's module or loss function, as a training loop would."""

import copy
import inspect
from collections.abc import Callable, Mapping, MutableMapping
from typing import Any

import torch

LABELS = ("label", "labels")

Arguments = tuple[tuple[Any, ...], dict[str, Any]]


class Fields(tuple[Any, ...]):
    """The arrays of a batch, with the names that their data set gives them."""

    _fields: tuple[str, ...] = ()


def fields_of(values: Any, names: Any) -> Fields:
    fields = Fields(values)
    fields._fields = tuple(names)
    return fields


def batch_of(values: list[Any], names: list[str], has_keys: bool) -> Any:
    return dict(zip(names, values, strict=True)) if has_keys else fields_of(values, names)


def handed(value: Any, convert: Callable[[Any], Any], device: str) -> Any:
    """Returns a batch with converted tensors, in containers that the user's code may change."""
    if torch.is_tensor(value):
        return convert(value)
    if isinstance(value, MutableMapping):
        value = copy.copy(value)
        for key in list(value):
            value[key] = handed(value[key], convert, device)
        return value
    if type(value) in (list, tuple):
        return type(value)(handed(part, convert, device) for part in value)
    if isinstance(value, Fields):
        return fields_of((handed(part, convert, device) for part in value), value._fields)
    if hasattr(value, "to"):  # such as a PackedSequence, or a batch of graphs
        return value if device == "cpu" else value.to(device)
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        return type(value)(*(handed(part, convert, device) for part in value))
    return value


class Signature:
    """The arguments of a function, behind the first `skipped`."""

    def __init__(self, title: str, function: Any, skipped: int, notes: list[str]) -> None:
        self.title, self.notes = title, notes
        kind = inspect.Parameter
        try:
            parameters = list(inspect.signature(function).parameters.values())
        except (TypeError, ValueError):  # compiled code
            parameters = [kind("arguments", kind.VAR_POSITIONAL)]
        places = [p for p in parameters if p.kind <= kind.POSITIONAL_OR_KEYWORD][skipped:]
        self.order = [p.name for p in places]
        self.required = [p.name for p in places if p.default is p.empty]
        self.names = {p.name for p in places if p.kind != kind.POSITIONAL_ONLY}
        self.names |= {p.name for p in parameters if p.kind == kind.KEYWORD_ONLY}
        self.takes_more = any(p.kind == kind.VAR_POSITIONAL for p in parameters)
        self.takes_keywords = any(p.kind == kind.VAR_KEYWORD for p in parameters)

    def has_room_for(self, count: int) -> bool:
        return self.takes_more or count <= len(self.order)

    def arguments(self, batch: Any, other: bool) -> Arguments:
        """Matches a batch with the arguments. `other` asks for the second most likely way."""
        if isinstance(batch, Mapping):
            return self._of_keys(batch, other)
        if not isinstance(batch, list | tuple):
            return (batch,), {}
        names = getattr(batch, "_fields", ())
        if names and set(names) == set(self.order[: len(names)]) <= self.names:
            return (), dict(zip(names, batch, strict=True))
        if len(batch) == 1 and isinstance(batch[0], Mapping) and self.names & batch[0].keys():
            return self._of_keys(batch[0], other)
        if other or (len(self.order) == 1 and not self.has_room_for(len(batch))):
            return (batch,), {}
        return tuple(batch), {}

    def _note(self, text: str) -> None:
        if text not in self.notes:
            self.notes.append(text)

    def _of_keys(self, batch: Mapping[str, Any], other: bool) -> Arguments:
        values = {key: batch[key] for key in sorted(batch, key=LABELS.__contains__)}
        if "label" in values.keys() - self.names and "labels" in self.names - values.keys():
            values["labels"] = values.pop("label")  # as the collators of Hugging Face do
        named = {key: value for key, value in values.items() if key in self.names}
        if not named:
            if self.takes_keywords and not self.order:
                return (tuple(values.values()), {}) if other else ((), values)
            if other or not self.has_room_for(len(values)):
                return (batch,), {}
            if len(values.keys() - set(LABELS)) > 1:
                self._note(f"{self.title} gets {', '.join(map(str, values))} by position")
            return tuple(values.values()), {}
        missing = [name for name in self.required if name not in named]
        if self.takes_keywords and not missing and not other:
            return (), values
        places = dict(zip(values, self.order, strict=False))
        in_place = all(places.get(key) == key for key in named)
        for key in [key for key in values if key not in named]:
            if missing:
                name = missing.pop(0)
            elif in_place and key in places and torch.is_tensor(values[key]):
                name = places[key]
            else:
                self._note(f'{self.title} has no argument "{key}", so that key is not used')
                continue
            self._note(f'{self.title} has no argument "{key}", and gets that key as "{name}"')
            named[name] = values[key]
        return (), named


def _entry(output: Any, name: str) -> Any:
    return output.get(name) if isinstance(output, Mapping) else getattr(output, name, None)


def _correct(logits: Any, labels: Any, ignored: int) -> Any:
    """Returns which predictions are right, for logits with the classes on axis 1, or None."""
    if torch.is_grad_enabled() or not torch.is_tensor(logits) or not torch.is_tensor(labels):
        return None
    if labels.is_floating_point() or logits.dim() != labels.dim() + 1 or logits.size(1) < 2:
        return None
    predicted = logits.argmax(1)
    return (predicted == labels)[labels != ignored] if predicted.shape == labels.shape else None


class Caller:
    """Computes logits or a loss of batches. README.md says by which rules."""

    def __init__(self, net: Any, loss: Any) -> None:
        self.net, self.function = net, loss
        self.notes: list[str] = []
        self.forward = Signature("forward", net.forward, 0, self.notes)
        self.is_criterion = isinstance(loss, torch.nn.Module)
        if self.is_criterion and any(parameter.requires_grad for parameter in loss.parameters()):
            raise TypeError(
                "model.config.loss has parameters, which nobody would train; make them a part of "
                "the net"
            )
        if loss is not None and not callable(loss):
            raise TypeError(f"model.config.loss must be a function; it is {type(loss).__name__}")
        self.of_function = Signature("the loss function", loss, 1, self.notes)
        # Without a loss function the first pass shows which of the two forward returns.
        self.gives_logits, self.gives_loss = False, loss is not None
        self.is_plain = False  # whether forward has turned a tensor into one, by position
        self.doubt: Exception | None = None  # why forward gave no logits

    def split(self, batch: Any) -> tuple[Any, Any]:
        """Returns the inputs, in the batch's kind of container, and the labels."""
        if isinstance(batch, Mapping) and len(batch) > 0:
            unknown = [key for key in batch if key not in self.forward.names]
            keys = [key for key in batch if key in LABELS] or (
                unknown if len(unknown) == 1 else list(batch)
            )
            return {key: value for key, value in batch.items() if key != keys[-1]}, batch[keys[-1]]
        if isinstance(batch, list | tuple) and len(batch) > 0:
            return fields_of(batch[:-1], getattr(batch, "_fields", ())[:-1]), batch[-1]
        return batch, None

    def only_input(self, batch: Any) -> tuple[Any, Any]:
        inputs, labels = self.split(batch)
        (first,) = inputs.values() if isinstance(inputs, Mapping) else inputs
        return first, self.checked(labels)

    @staticmethod
    def checked(labels: Any) -> Any:
        if not torch.is_tensor(labels) or labels.is_floating_point():
            raise TypeError(
                "the batch's last field holds no labels, so model.config.loss must say what the "
                'loss is, such as "torch.nn.MSELoss()"'
            )
        return labels

    def _call(self, batch: Any, other: bool, **more: Any) -> Any:
        places, keywords = self.forward.arguments(batch, other)
        return self.net(*places, **keywords, **more)

    def _takes_labels(self, batch: Any) -> bool:
        if "labels" in self.forward.names:
            return True
        if isinstance(batch, Mapping) and self.forward.takes_keywords:
            return True
        count = len(batch) if isinstance(batch, Mapping | list | tuple) else 1
        return self.forward.has_room_for(count)

    def logits(self, batch: Any, other: bool) -> tuple[Any, Any] | None:
        """Returns logits and labels, or None if `loss` is to be called."""
        if self.gives_loss:
            return None
        if self.is_plain and not other and type(batch) is tuple and len(batch) == 2:
            output = self.net(batch[0])
            logits = None if torch.is_tensor(output) else _entry(output, "logits")
            return output if logits is None else logits, batch[1]
        inputs, labels = self.split(batch)
        may_give_loss = not self.gives_logits and self._takes_labels(batch)
        try:
            output = self._call(inputs, other)
            # A module that computes a loss knows best how, for instance by shifting the labels.
            computes_loss = may_give_loss and (
                "labels" in self.forward.names or hasattr(output, "loss")
            )
            logits = _entry(output, "logits") if not computes_loss else None
            logits = output if torch.is_tensor(output) or logits is None else logits
            if not torch.is_tensor(logits):
                raise TypeError(
                    f"what forward returns must be a tensor; it is {type(output).__name__}, from "
                    "which model.config.loss can take the loss"
                )
            self.checked(labels)
        except Exception as error:
            if not may_give_loss:
                raise
            self.doubt = error
            self.notes.clear()
            return None
        self.gives_logits = True
        self.is_plain = output is logits and type(batch) is tuple and torch.is_tensor(batch[0])
        return logits, labels

    def _loss_of_forward(self, batch: Any, other: bool) -> tuple[Any, Any]:
        inputs, labels = self.split(batch)
        by_name = "labels" in self.forward.names and isinstance(batch, list | tuple)
        output = self._call(inputs, other, labels=labels) if by_name else self._call(batch, other)
        if torch.is_tensor(output) and output.dim() > 1:  # logits that depend on the labels
            logits, labels = output.flatten(0, -2), self.checked(labels).flatten().long()
            return torch.nn.functional.cross_entropy(logits, labels), None
        parts = output if isinstance(output, tuple) else [_entry(output, "loss")]
        scalars = [part for part in parts if torch.is_tensor(part) and part.dim() == 0]
        loss = output if torch.is_tensor(output) else scalars[0] if scalars else None
        if loss is None:
            raise self.doubt or TypeError("forward returns no loss")
        one_each = torch.is_tensor(labels) and labels.dim() == 1
        return loss, _correct(_entry(output, "logits"), labels, -100) if one_each else None

    def loss(self, batch: Any, other: bool) -> tuple[Any, Any, Any]:
        """Returns the loss, what is correct or None, and the labels or None."""
        inputs, labels = self.split(batch)
        correct = None
        if self.function is None:
            loss, correct = self._loss_of_forward(batch, other)
            self.gives_loss, self.doubt = True, None
        elif self.is_criterion:
            output = self._call(inputs, other)
            if not torch.is_tensor(output) and _entry(output, "logits") is not None:
                output = _entry(output, "logits")
            if torch.is_tensor(output):
                self.function.to(output.device, output.dtype if output.element_size() > 4 else None)
            loss = self.function(output, labels)
            if isinstance(self.function, torch.nn.CrossEntropyLoss | torch.nn.NLLLoss):
                if self.function.reduction != "none":
                    correct = _correct(output, labels, self.function.ignore_index)
        else:
            places, keywords = self.of_function.arguments(batch, other)
            loss = self.function(self.net, *places, **keywords)
            if isinstance(loss, tuple) and len(loss) == 2:
                loss, correct = loss
        return loss, correct, labels if torch.is_tensor(labels) else None

    def predictions(self, batch: Any, compute_loss: Callable[[], None]) -> tuple[Any, Any]:
        """Returns the outputs and the targets for a metric.

        It watches the loss call the net, because the loss may prepare the inputs in its own way.
        """
        targets = self.split(batch)[1]
        seen: list[Any] = []
        with self.net.register_forward_hook(lambda _net, _inputs, output: seen.append(output)):
            compute_loss()
        if len(seen) != 1:
            raise TypeError(
                "a metric gets what net(...) returns, so the loss must call that once; it has "
                f"called it {len(seen)} times"
            )
        logits = _entry(seen[0], "logits")
        parts = seen[0] if isinstance(seen[0], tuple) else seen
        tensors = [part for part in parts if torch.is_tensor(part) and part.dim() > 0]
        if logits is None and len(tensors) != 1:
            raise TypeError(
                'a metric needs forward to return one tensor of outputs, or an entry "logits"; '
                f"apart from a loss it returns {len(tensors)} tensors"
            )
        if not torch.is_tensor(targets) or targets.dim() == 0:
            raise TypeError("a metric needs targets, but the batch's last field holds none")
        return tensors[0] if logits is None else logits, targets
