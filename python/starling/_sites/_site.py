"""The options of a framework's adapter with site=, and the model that it has wrapped."""

import os
from typing import Any

from starling import _engine
from starling._errors import ConfigError
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle
from starling._sites._sampler import check_count


class Site:
    """A script may make its loaders and schedulers before or after its model."""

    def __init__(self, folder: Any, own_sampler: bool, steps_per_epoch: int | None) -> None:
        if not isinstance(folder, str | os.PathLike):
            raise ConfigError(f"site is a folder that `starling sites` wrote, not {folder!r}")
        if not isinstance(own_sampler, bool):
            raise ConfigError(f"own_sampler is True or False, not {own_sampler!r}")
        if steps_per_epoch is not None:
            check_count("steps_per_epoch", steps_per_epoch)
        self.rank = _engine.read_site(os.fsencode(folder))[0]
        self.own_sampler, self.steps_per_epoch = own_sampler, steps_per_epoch
        self.model: DataParallel | None = None
        self._terms: dict[str, Any] = {}

    @classmethod
    def of(cls, options: dict[str, Any], has_epochs: bool = False) -> "Site | None":
        """Takes out of `options` those that DataParallel does not know."""
        own_sampler = options.pop("own_sampler", False)
        steps_per_epoch = options.pop("steps_per_epoch", None) if has_epochs else None
        if options.get("site") is not None:
            return cls(options["site"], own_sampler, steps_per_epoch)
        if steps_per_epoch is not None:
            raise ConfigError("steps_per_epoch needs site=")
        return None

    def attach(self, model: DataParallel) -> None:
        self.model = model
        for term, value in self._terms.items():
            TrainingHandle(model).require_equal(term, value)

    def require_equal(self, what: str, value: Any) -> None:
        """A site with another value is refused when it tries to join, as differing in `what`."""
        self._terms[what] = value
        if self.model is not None:
            self.attach(self.model)

    def after_load(self) -> None:
        if self.model is not None:
            TrainingHandle(self.model).after_checkpoint()

    @property
    def step(self) -> int:
        return 0 if self.model is None else TrainingHandle(self.model).step

    @property
    def is_training(self) -> bool:
        """Whether the script is inside steps(), and does not evaluate."""
        if self.model is None:
            return False
        handle = TrainingHandle(self.model)
        return handle.is_in_site_loop and self.model.training and not handle.is_inside_averaged
