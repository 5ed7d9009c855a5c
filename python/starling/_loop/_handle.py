"""The interface through which the framework adapters and the sampler reach a training.

Beside the public classes, they may import nothing else of this package (tests/layering).
"""

import contextlib
import math
import weakref
from collections.abc import Iterable, Iterator

import torch

from starling._comm._terms import FrameworkReport, Term
from starling._errors import ConfigError
from starling._loop._training_mixin import TrainingMixin
from starling._loop._trainings import Trainings
from starling._loop._wrapped import AllReduceTrainings, DataParallelTrainings
from starling._loop.checkpoints._replica_state import replica_parts, restore_replica_parts, steps_in
from starling._loop.checkpoints._saved_state import KEY as STATE_KEY
from starling._loop.checkpoints._state_transfer import OptionalShare
from starling._loop.engine._elastic_membership import ElasticMembership
from starling._loop.engine._stepper import Phase
from starling._loop.model._bytes import digest_of
from starling._loop.model._optimizer_patch import as_plain as as_plain_optimizer
from starling._loop.model._optimizer_patch import unwrapped as unwrapped_optimizer
from starling._loop.model._parameters import checksum
from starling._loop.plan._facts import Facts
from starling._loop.plan._script_timeout import declare as declare_timeout
from starling._loop.plan._site_properties import of_setting as property_of_setting
from starling._loop.plan._site_properties import of_tokenizer as property_of_tokenizer
from starling._loop.stepping._schedulers import with_schedulers
from starling._loop.stepping._steps import Idling

__all__ = [
    "STATE_KEY",
    "OptionalShare",
    "TrainingHandle",
    "as_plain_optimizer",
    "checksum",
    "close_departed_sites",
    "declare_timeout",
    "digest_of",
    "property_of_setting",
    "property_of_tokenizer",
    "replica_parts",
    "restore_replica_parts",
    "steps_in",
    "unwrapped_optimizer",
]

# Those that have left their run, and still hold the site's ports.
_departed: "weakref.WeakSet[Trainings]" = weakref.WeakSet()


def close_departed_sites() -> None:
    while _departed:
        _departed.pop().close()


class TrainingHandle:
    """An adapter's view of a starling.DataParallel or Optimizer: its step, facts and phase."""

    def __init__(self, run: TrainingMixin) -> None:
        self._trainings = run._trainings

    @property
    def step(self) -> int:
        """The number of the script's next step, counted from the start of the run."""
        return self._trainings.step

    @property
    def trained_steps(self) -> int:
        """The same without this site's idle steps, for which a plain loop reads no batches."""
        tuner = self._trainings.first.stepper.tuner
        return tuner.trained_before(self.step) if tuner else self.step

    @property
    def is_auto(self) -> bool:
        return self._trainings.base.session.plan.asked.is_auto

    @property
    def is_idle_step(self) -> bool:
        """Whether this site is to leave out the forward and backward passes of this step."""
        return self._trainings.first.stepper.is_idle

    def all_steps(self, total: int, share: Iterable[object]) -> Iterator[int]:
        """Like steps(), but it also yields the idle steps."""
        training = self._trainings.start_for_steps()
        share = with_schedulers(training.session, share)
        return training.steps(total, share, Idling(self._trainings.may_idle, is_yielded=True))

    def forbid_idle_steps(self) -> None:
        self._trainings.forbid_idle_steps()

    def refuse_timed_intervals(self) -> None:
        """Is called for a framework whose own loop goes through every step."""
        if self.facts.sync_seconds is not None:
            raise ConfigError(
                "train.sync_seconds does not work with the Trainer or Lightning, because a slow "
                'worker could skip an evaluation. Use method="auto" with site=, or a loop over '
                "steps() with DataParallel, Accelerate or Fabric"
            )

    def set_examples_per_step(self, examples: int) -> None:
        """Gives this process a weight in outer steps, unless the script calls add_tokens()."""
        self._trainings.first.stepper.tokens.set_examples_per_step(examples)

    def has_lost_step(self) -> bool:
        """Whether the script seems to resume from a checkpoint that holds no step."""
        return self._trainings.has_lost_step()

    @property
    def facts(self) -> Facts:
        return self._trainings.base.session.facts

    @property
    def rank_in_worker(self) -> int:
        return self._trainings.base.session.mesh.rank_in_worker

    @property
    def processes_in_worker(self) -> int:
        return len(self._trainings.base.session.mesh.worker_ranks)

    @property
    def is_sharded(self) -> bool:
        return self._trainings.base.session.parameters.sharded

    @property
    def inner_optimizer(self) -> torch.optim.Optimizer | None:
        return self._trainings.first.session.optimizer

    @property
    def has_worker_state(self) -> bool:
        """False where the checkpoint of any process serves all, as under DDP."""
        return not isinstance(self._trainings, AllReduceTrainings)

    @property
    def has_started(self) -> bool:
        """Whether the method has been started for an optimizer."""
        return self._trainings.first.is_running

    @property
    def has_ended(self) -> bool:
        return self._trainings.base.session.has_ended

    @property
    def is_in_site_loop(self) -> bool:
        return self._trainings.first.session.membership.is_in_loop

    @property
    def is_inside_averaged(self) -> bool:
        return self._trainings.first.stepper.phase is Phase.AVERAGED

    @property
    def do_all_sites_stop(self) -> bool:
        return self._trainings.first.session.membership.do_all_stop

    @contextlib.contextmanager
    def average_of_step(
        self, evaluates: bool, is_final: bool | None = None, asks_once: bool = False
    ) -> Iterator[None]:
        """Inside, the model is the one to evaluate or save. Its weights travel once per step.

        Args:
            evaluates: Whether something may decide on the result, which must then be a new model.
            is_final: Whether the run ends with this step. None leaves that to steps().
            asks_once: Lets a site make the further calls of a step without the other sites.
        """
        with contextlib.ExitStack() as stack:
            for training in self._trainings.running():
                stack.enter_context(training.average_of_step(evaluates, is_final, asks_once))
            yield

    def load_average_of_step(self) -> None:
        """Puts that model in the place of the own one for good, if it is at hand."""
        if kept := self._trainings.first.averager.kept:
            kept.load()

    def log_values(self) -> dict[str, float]:
        """Returns metrics() for a framework's logs, which under all-reduce stay those of DDP."""
        if self.has_ended or (self.facts.workers_are_equal and not self.facts.is_elastic):
            return {}
        values = self._trainings.metrics().items()
        return {f"starling/{name}": value for name, value in values if math.isfinite(value)}

    def reshard(self) -> None:
        """Drops the whole parameters that FSDP2 keeps after an evaluation."""
        self._trainings.base.session.parameters.reshard()

    def before_forward(self) -> None:
        """Announces a training pass that calls neither the wrapper nor its module."""
        assert isinstance(self._trainings, DataParallelTrainings)
        self._trainings.before_forward(syncs=True)

    def checksums(self) -> list[float]:
        return [*map(checksum, self._trainings.base.session.parameters.params)]

    def start_at(self, steps: int) -> None:
        """Starts the method from a checkpoint that holds nothing of it."""
        self._trainings.start_for_steps().start_at(steps)

    def forget_average(self) -> None:
        """Makes average() exchange the weights again, which the script has changed since."""
        for training in self._trainings.running():
            training.stepper.set_average(False)

    def require_equal(self, term: Term, value: object) -> None:
        """Refuses sites that have another value. It applies to methods that start later."""
        assert isinstance(self._trainings, DataParallelTrainings)
        self._trainings.require_equal(term, value)

    def set_framework_report(self, report: FrameworkReport) -> None:
        assert isinstance(self._trainings, DataParallelTrainings)
        self._trainings.set_framework_report(report)

    @property
    def _site_membership(self) -> ElasticMembership:
        membership = self._trainings.first.session.membership
        assert isinstance(membership, ElasticMembership)
        return membership

    @property
    def stops_alone(self) -> bool:
        """Whether this site is about to leave a run that continues."""
        return self._trainings.first.session.membership.stops_alone

    @property
    def was_signalled(self) -> bool:
        return self._site_membership.preemption.was_signalled

    def set_offer(self, offer: int) -> None:
        """Names the collectives that this site makes after an average, if all offer the same."""
        self._site_membership.set_offer(offer)

    @property
    def is_offer_common(self) -> bool:
        return self._site_membership.is_offer_common

    def gather_from_sites(self, numbers: list[float]) -> dict[int, list[float]]:
        with self._trainings.first.session.abort_on_error():
            return self._site_membership.all_gather(numbers)

    def copy_model_from(self, site: int) -> None:
        """Gives all sites the weights and buffers that the model of `site` holds now."""
        session = self._trainings.first.session
        with session.abort_on_error(), self._site_membership.copying_from(site):
            session.parameters.read()
            session.average_weights()
            session.buffers.average(session.comm)

    def after_checkpoint(self) -> None:
        """Reports that the model and the optimizer were loaded from the same checkpoint."""
        self._trainings.after_checkpoint()

    def mark_averaged(self) -> None:
        """Makes averaged() yield the model as it is, without asking other workers."""
        self._trainings.first.stepper.set_average(True)

    def note_final_step(self, steps: int) -> None:
        """Tells later sites that training is over, if this one leaves after `steps` steps."""
        self._trainings.first.session.membership.note_final_step(steps)

    def leave(self, wait: bool) -> None:
        """Lets the other sites continue. Unlike after close(), the state can still be saved."""
        _departed.add(self._trainings)
        self._trainings.first.averager.forget_kept()
        session = self._trainings.first.session
        if session.has_ended:
            return
        if wait:
            session.quiesce()
        session.membership.leave(wait)
