"""Drives DataParallel.steps() from a framework's training loop, and decides when sites average.

A site that averages alone is out of the run. So sites average only for an evaluation and at the
end, and at most once per step. A checkpoint, which a site may write alone, asks no other site.
"""

import contextlib
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Any, cast

from starling._base._errors import ConfigError
from starling._comm._terms import Term
from starling._frameworks.sites._model_selection import ModelSelection
from starling._frameworks.sites._site import Site, warn_of_own_model
from starling._loop._site_handle import close_departed_sites


def refuse(causes: dict[str, object]) -> None:
    for cause, applies in causes.items():
        if applies:
            raise ConfigError(f"site= does not work with {cause}")


class ElasticLoop:
    """A site's step loop in a run whose members change, advanced by a framework's trainer.

    `schedule` describes the steps in which the framework does something that all sites must do
    together, such as an evaluation. Sites must agree on it and on `total`.
    """

    def __init__(
        self,
        site: Site,
        first_step: int,
        total: float,
        schedule: object,
        share: Iterable[object],
        selection: ModelSelection,
    ) -> None:
        assert site.model is not None
        self._site = site
        self._model = site.model
        self._total = total
        self._selection = selection
        self._current_step: int | None = None  # the latest step, while this site is in the run
        self._average_step = -1
        self._is_inside_averaged = False
        self._handle = site.handle
        self._handle.use_loop_of_framework()
        site.require_equal(Term.SCHEDULE, (total, schedule))
        if self._handle.facts.tunes_interval:
            site.require_common_dataset()
        self._steps: Generator[int, None, None] | None = None
        if first_step >= total:
            self._handle.note_final_step(first_step)
            return
        close_departed_sites()
        # Lightning's total may be infinite.
        steps = self._handle.all_steps(cast(int, total), first_step, share)
        site.after_load()
        site.weigh_by_examples()
        selection.start()
        self._steps = cast(Generator[int, None, None], steps)
        if site.step != first_step:
            raise ConfigError(
                f"the trainer is at step {first_step} and the method at step {site.step}. "
                "Resume from a checkpoint of this site, or load only the weights into the model "
                "of a new trainer"
            )

    def begin_step(self) -> int | None:
        """Returns the step to make, which stays the same until it is made, or None at the end."""
        if self._steps is None or self._site.step >= self._total:
            return None
        if self._current_step != self._site.step:
            if self._selection.vote(stops_early=False):
                return None
            self._average_step = -1
            step = next(self._steps, None)
            self._current_step = self._site.step
            self._site.warn_of_absent_sites()
            return step
        return self._current_step

    @property
    def is_idle_step(self) -> bool:
        return self._handle.is_idle_step

    def unless_idle(
        self, hook: Callable[..., Any], otherwise: Callable[..., Any]
    ) -> Callable[..., Any]:
        """Wraps a framework's hook that expects gradients, of which an idle step has none."""

        def call(*arguments: Any, **options: Any) -> Any:
            chosen = otherwise if self.is_idle_step else hook
            return chosen(*arguments, **options)

        return call

    def should_stop(self, requested: bool | Callable[[], object]) -> bool:
        return self._site.step < self._total and self._model.should_stop(requested)

    def _is_run_ending(self) -> bool:
        is_stopped = self._handle.do_all_sites_stop or self._selection.stops_early
        return is_stopped or self._site.step >= self._total

    @contextlib.contextmanager
    def averaged(self, evaluates: bool = False, only_for_stop: bool = False) -> Iterator[None]:
        """Loads the sites' average into the model, if it is cached or all sites compute it now.

        `only_for_stop` says that this site evaluates only because it stops, so the others do not.
        """
        if self._current_step is None or self._is_inside_averaged:
            yield
            return
        average = self._handle.average_of_step(evaluates, asks_once=True)
        with contextlib.ExitStack() as stack:
            if self._average_step == self._site.step:
                stack.enter_context(average)
            elif (evaluates and not only_for_stop) or self._is_run_ending():
                self._selection.vote(stops_early=False)
                stack.enter_context(average)
                self._selection.after_average()
                self._average_step = self._site.step
            elif evaluates:
                warn_of_own_model(self._model)
            self._is_inside_averaged = True
            try:
                yield
            finally:
                self._is_inside_averaged = False

    def load_average(self) -> None:
        if self._average_step == self._site.step:
            self._handle.load_average_of_step()

    def finish(self, share_best: Callable[[], None]) -> None:
        """Ends with the average, unless this site stops alone.

        If the whole run ends, `share_best` may then exchange the best model.
        """
        if self._current_step is None:
            return
        with self.averaged(evaluates=True, only_for_stop=True):
            pass
        self._selection.vote(stops_early=False)
        self.load_average()
        self._current_step = None
        self._handle.mark_averaged()  # No further average follows.
        if self._is_run_ending() and self._selection.is_common:
            share_best()
        if self._site.step >= self._total:
            assert self._steps is not None
            next(self._steps, None)  # It raises if this site was dropped.
        if self._is_run_ending():
            self._handle.note_final_step(self._site.step)
        self.leave(wait=True)

    def leave(self, wait: bool = False) -> None:
        """Leaves the run, so that the other sites continue at once.

        Unlike after close(), the state can still be saved.
        """
        steps = self._steps
        self._steps = None
        self._current_step = None
        if steps is None:
            return
        steps.close()
        self._handle.leave(wait=wait)
