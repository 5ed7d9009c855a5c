"""Takes a framework's own loop through steps(), and decides when its sites average.

A site that averages alone is out of the run. So sites average only for an evaluation and at the
end, and at most once per step. A checkpoint, which a site may write alone, asks no other site.
"""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import torch

from starling import _warnings
from starling._comm._terms import Term
from starling._errors import ConfigError
from starling._loop._handle import TrainingHandle
from starling._sites._site import Site

_departed_models: list[
    Any
] = []  # Wrappers that have left their run, and still hold the site's ports.


def refuse(causes: dict[str, object]) -> None:
    for cause, applies in causes.items():
        if applies:
            raise ConfigError(f"site= does not work with {cause}")


class ElasticLoop:
    """`events` says in which steps the framework does what all sites must do together."""

    def __init__(
        self, site: Site, first_step: int, total: Any, schedule: Any, share: list[Any]
    ) -> None:
        assert site.model is not None
        self._site, self._model, self._total = site, site.model, total
        self._current_step: int | None = None  # the latest step, while this site is in the run
        self._average: list[torch.Tensor] = []  # on the host, until the next step
        self._average_step, self._is_inside_averaged = -1, False
        self._handle = TrainingHandle(site.model)
        is_timed = self._handle.facts.sync_seconds is not None
        refuse({"train.sync_seconds here, because a site could skip an evaluation": is_timed})
        site.require_equal(Term.SCHEDULE, (total, schedule))
        self._steps: Any = None
        if first_step >= total:
            return
        while _departed_models:
            _departed_models.pop().close()
        site.after_load()
        self._steps = self._model.steps(total, share=share)
        if site.step != first_step:
            raise ConfigError(
                f"the trainer is at step {first_step} and the method at step {site.step}. Resume from a "
                "checkpoint of this site, or load only the weights into the model of a new trainer"
            )

    def begin_step(self) -> int | None:
        """Returns the step to make, which stays the same until it is made, or None at the end."""
        if self._steps is None or self._site.step >= self._total:
            return None
        if self._current_step != self._site.step:
            self._average = []
            step, self._current_step = next(self._steps, None), self._site.step
            return step
        return self._current_step

    def should_stop(self, requested: bool | Callable[[], object]) -> bool:
        return self._site.step < self._total and self._model.should_stop(requested)

    def _is_run_ending(self) -> bool:
        return self._site.step >= self._total or self._handle.do_all_sites_stop

    def _tensors(self) -> list[torch.Tensor]:
        trained = [tensor for tensor in self._model.parameters() if tensor.requires_grad]
        buffers = self._handle.buffers()
        return [tensor.data for tensor in (*trained, *buffers) if 0 not in tensor.stride()]

    def _copy_to_host(self) -> list[torch.Tensor]:
        return [tensor.to("cpu", copy=True) for tensor in self._tensors()]

    def _load_tensors(self, values: list[torch.Tensor]) -> None:
        for tensor, value in zip(self._tensors(), values, strict=True):
            if tensor.shape == value.shape:  # A buffer may be a cache that has grown.
                tensor.copy_(value)

    @contextlib.contextmanager
    def averaged(self, evaluates: bool = False, only_for_stop: bool = False) -> Iterator[None]:
        """`is_alone` says that this site evaluates only because it stops."""
        if self._current_step is None or self._is_inside_averaged:
            yield
            return
        if self._average_step != self._site.step:
            self._average = []
        with contextlib.ExitStack() as stack:
            if self._average:
                stack.callback(self._load_tensors, self._copy_to_host())
                self._load_tensors(self._average)
            elif (evaluates and not only_for_stop) or self._is_run_ending():
                stack.enter_context(self._model.averaged())
                self._average, self._average_step = self._copy_to_host(), self._site.step
            elif evaluates:
                self._warn_of_local_model()
            self._is_inside_averaged = True
            try:
                yield
            finally:
                self._is_inside_averaged = False

    def _warn_of_local_model(self) -> None:
        if self._handle.rank_in_worker == 0 and not self._handle.facts.workers_are_equal:
            _warnings.warn(
                f"this site stops alone after {self._site.step} steps, so it has its own model and "
                "not the average. should_stop(True, all_sites=True) stops all sites together"
            )

    def finish(self) -> None:
        """Ends with the average, unless this site stops alone."""
        if self._current_step is None:
            return
        with self.averaged(evaluates=True, only_for_stop=True):
            pass
        if self._site.step >= self._total:
            next(self._steps, None)  # It raises if this site was dropped.
        if self._average:
            self._load_tensors(self._average)
        self._handle.mark_averaged()  # There is nobody left to ask.
        self.leave(wait=True)

    def leave(self, wait: bool = False) -> None:
        """The others go on at once, and unlike after close() the state can still be saved."""
        steps, self._steps, self._current_step, self._average = self._steps, None, None, []
        if steps is None:
            return
        steps.close()
        _departed_models.append(self._model)
        self._handle.leave(wait=wait)
