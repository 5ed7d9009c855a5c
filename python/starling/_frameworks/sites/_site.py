"""The options of a framework's adapter with site=, and the model that it has wrapped."""

import os
from typing import Any

import torch.distributed as dist

from starling import _engine
from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._comm._terms import Property, Term
from starling._frameworks.sites._epoch_split import EpochSplit, warn_of_whole_epochs
from starling._frameworks.sites._sampler import EpochBatchSampler, check_count
from starling._loop._data_parallel import DataParallel
from starling._loop._site_handle import SiteHandle


class Site:
    """An adapter's record of its site: the rank, the data options and the wrapped models.

    It exists apart from the model, because a script may make its loaders and schedulers first.
    """

    def __init__(
        self,
        folder: str | os.PathLike[str],
        own_sampler: bool,
        steps_per_epoch: int | None,
        equal_weights: bool,
        idle_steps: bool | None,
        own_metrics: bool,
        split_epochs: object,
    ) -> None:
        if not isinstance(folder, str | os.PathLike):
            raise ConfigError(f"site is a folder that `starling sites` wrote, not {folder!r}")
        flags = {
            "own_sampler": own_sampler,
            "equal_weights": equal_weights,
            "idle_steps": False if idle_steps is None else idle_steps,
            "own_metrics": own_metrics,
        }
        for name, flag in flags.items():
            if not isinstance(flag, bool):
                raise ConfigError(f"{name} is True or False, not {flag!r}")
        if steps_per_epoch is not None:
            check_count("steps_per_epoch", steps_per_epoch)
        self.rank, sites = _engine.read_site(os.fsencode(folder))
        self.split = EpochSplit.from_option(split_epochs, self.rank, sites)
        if self.split and own_sampler:
            raise ConfigError("split_epochs divides shared data, so it takes no own_sampler=True")
        has_chosen = split_epochs is not None or own_sampler or steps_per_epoch is not None
        self._warns_of_epochs = sites > 1 and not has_chosen
        self._split_examples = 0
        self.own_sampler = own_sampler
        self.own_metrics = own_metrics
        self.steps_per_epoch = steps_per_epoch
        self._equal_weights = equal_weights
        self._has_chosen_idling = idle_steps is not None
        # Idle steps would leave out examples that no other site reads.
        self._idle_steps = not (own_sampler or self.split) if idle_steps is None else idle_steps
        self._dataset_lengths: list[int] = []
        self.examples_per_step = 0
        self._models: list[DataParallel] = []
        self._terms: dict[Term, object] = {}
        self._report: dict[str, Any] = {"properties": (), "of_data": ()}  # of a FrameworkReport

    @classmethod
    def from_options(cls, options: dict[str, Any], has_epochs: bool = False) -> "Site | None":
        """Returns the Site that `options` ask for, and pops those that DataParallel lacks."""
        own_sampler = options.pop("own_sampler", False)
        steps_per_epoch = options.pop("steps_per_epoch", None) if has_epochs else None
        own_metrics = options.pop("own_metrics", False) if has_epochs else False
        equal_weights = options.pop("equal_weights", False)
        idle_steps = options.pop("idle_steps", None)
        split_epochs = options.pop("split_epochs", None)
        if options.get("site") is not None:
            return cls(
                options["site"],
                own_sampler,
                steps_per_epoch,
                equal_weights,
                idle_steps,
                own_metrics,
                split_epochs,
            )
        if steps_per_epoch is not None:
            raise ConfigError("steps_per_epoch needs site=")
        return None

    @property
    def model(self) -> DataParallel | None:
        """The wrapped model that is trained. A script may also wrap others, such as a teacher."""
        for model in reversed(self._models):
            if SiteHandle(model).has_started:
                return model
        return self._models[-1] if self._models else None

    @property
    def handle(self) -> SiteHandle:
        assert self.model is not None
        return SiteHandle(self.model)

    def attach(self, model: DataParallel) -> None:
        others = [other for other in self._models if other is not model]
        self._models = [other for other in others if not SiteHandle(other).has_ended]
        self._models.append(model)
        if not self._idle_steps:
            SiteHandle(model).forbid_idle_steps()
        SiteHandle(model).report(**self._report)
        for term, value in self._terms.items():
            SiteHandle(model).require_equal(term, value)

    def require_equal(self, term: Term, value: object) -> None:
        """A site with another value is refused when it tries to join."""
        self._terms[term] = value
        for model in self._models:
            SiteHandle(model).require_equal(term, value)

    def report(self, one: Property) -> None:
        """Adds to the properties that sites compare when this one joins."""
        self._set_report(properties=(*self._report["properties"], one))

    def report_data(self, one: Property) -> None:
        """As `report`, for a property that a resume may change."""
        self._set_report(of_data=(*self._report["of_data"], one))

    def add_dataset(self, length: int) -> None:
        self._dataset_lengths.append(length)

    def require_common_dataset(self) -> None:
        """Refuses sites whose data differs, if one would idle although its script has not asked."""
        if self._has_chosen_idling or self.split:
            return
        lengths = " and ".join(map(str, self._dataset_lengths))
        value = "its own" if self.own_sampler else f"{lengths} examples"
        advice = (
            "a slow site's idle steps would leave out examples that the others lack, so pass "
            "own_sampler=True or idle_steps=False at each site"
        )
        self.report_data(Property("the training data", value, True, advice))

    def set_unsaved_weights(self, names: frozenset[str]) -> None:
        """Names the frozen weights that the framework's saved model needs and does not contain."""
        self._set_report(unsaved_weights=names)

    def report_split(self, sampler: EpochBatchSampler) -> None:
        """Of several loaders, that with the largest dataset counts as the one for training."""
        if self.split and sampler.examples > self._split_examples:
            self._split_examples = sampler.examples
            self._set_report(epoch_split=sampler.describe_split())

    def _set_report(self, **fields: object) -> None:
        self._report |= fields
        for model in self._models:
            SiteHandle(model).report(**fields)

    def default_seed(self, of_job: int) -> int:
        """Sites that split an epoch need one order, however each has seeded torch."""
        return 0 if self.split else of_job

    def warn_of_whole_epochs(self) -> None:
        """Is called where the script counts epochs."""
        if self._warns_of_epochs and dist.get_rank() == 0:
            warn_of_whole_epochs("beside site=")
        self._warns_of_epochs = False

    def warn_of_absent_sites(self) -> None:
        if self.split and self.model and dist.get_rank() == 0:
            self.split.warn_of_absent_sites(self.model.members)

    def after_load(self) -> None:
        for model in self._models:
            SiteHandle(model).after_checkpoint()

    def set_examples_per_step(self, examples: int) -> None:
        self.examples_per_step = examples

    def weigh_by_examples(self) -> None:
        """Makes the examples of a step this site's default weight. The method must have started."""
        if self.model is not None and not self._equal_weights:
            self.handle.set_examples_per_step(self.examples_per_step)

    @property
    def step(self) -> int:
        return 0 if self.model is None else self.handle.step

    @property
    def trained_steps(self) -> int:
        return 0 if self.model is None else self.handle.trained_steps

    @property
    def is_training(self) -> bool:
        """Whether the script is inside steps(), and does not evaluate."""
        if self.model is None:
            return False
        handle = self.handle
        return handle.is_in_site_loop and self.model.training and not handle.is_inside_averaged


def warn_of_own_model(model: DataParallel) -> None:
    """Says nothing at a time limit, after which the site is expected back."""
    handle = SiteHandle(model)
    if handle.in_worker.rank == 0 and not (handle.facts.workers_are_equal or handle.was_signalled):
        _warnings.warn(
            f"this site stops alone after {handle.step} steps, so it has its own model and not the "
            "average. should_stop(True, all_sites=True) stops all sites together"
        )


def to_average_for_saving(models: list[DataParallel]) -> list[DataParallel]:
    """Returns none at a site that stops alone, because the others do not average in this step."""
    for model in models:
        if SiteHandle(model).stops_alone:
            warn_of_own_model(model)
            return []
    return models
