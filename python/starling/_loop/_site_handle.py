"""What the adapters need of a training only at a site. They get it from their Site."""

import dataclasses
import weakref
from collections.abc import Iterable, Iterator
from typing import Any

import torch

from starling._auto._reading import timed_batches
from starling._comm._terms import Term
from starling._loop._handle import TrainingHandle
from starling._loop._kind import LoopRequest
from starling._loop._trainings import Trainings
from starling._method._state_transfer import OptionalShare
from starling._method.engine._elastic_membership import ElasticMembership
from starling._method.plan._site_properties import of_setting as property_of_setting
from starling._method.plan._site_properties import of_tokenizer as property_of_tokenizer
from starling._model._bytes import digest_of
from starling._stepping._steps import Idling

__all__ = [
    "OptionalShare",
    "SiteHandle",
    "close_departed_sites",
    "digest_of",
    "property_of_setting",
    "property_of_tokenizer",
    "timed_batches",
]

# Those that have left their run, and still hold the site's ports.
_departed: "weakref.WeakSet[Trainings]" = weakref.WeakSet()


def close_departed_sites() -> None:
    while _departed:
        _departed.pop().close()


class SiteHandle(TrainingHandle):
    """Adds a site's loop, its agreement with the other sites, and its departure."""

    @property
    def is_idle_step(self) -> bool:
        """Whether this site is to leave out the forward and backward passes of this step."""
        first = self._trainings.first
        return first is not None and first.stepper.is_idle

    def fill_gradients(self) -> None:
        """Leaves zeros after an idle step, for the hooks that read a step's gradients later."""
        for parameter in self._trainings.session.parameters.params:
            if parameter.grad is None:
                parameter.grad = torch.zeros_like(parameter)

    @property
    def listed_workers(self) -> int:
        """The sites that the folder lists, or the workers of the job."""
        return self._trainings.base.plan.listed_workers

    @property
    def total_steps(self) -> int:
        return self._site_membership.total

    def all_steps(self, total: int, start: int, share: Iterable[object]) -> Iterator[int]:
        """Like steps(), but it also yields the idle steps."""
        idling = Idling(self._trainings.may_idle, is_yielded=True)
        request = LoopRequest(total, share, find_schedulers=True, idling=idling)
        return self._trainings.steps(request, start)

    def forbid_idle_steps(self) -> None:
        self._trainings.forbid_idle_steps()

    def set_examples_per_step(self, examples: int) -> None:
        """Gives this process a weight in outer steps, unless the script calls add_tokens()."""
        if first := self._trainings.first:
            first.stepper.tokens.set_examples_per_step(examples)

    @property
    def has_started(self) -> bool:
        """Whether the method has been started for an optimizer."""
        return self._trainings.first is not None and self._trainings.first.is_running

    @property
    def is_in_site_loop(self) -> bool:
        return self._trainings.session.membership.is_in_loop

    @property
    def do_all_sites_stop(self) -> bool:
        return self._trainings.session.membership.do_all_stop

    def load_average_of_step(self) -> None:
        """Puts that model in the place of the own one for good, if it is at hand."""
        if (first := self._trainings.first) and first.averager.kept:
            first.averager.kept.load()

    def require_equal(self, term: Term, value: object) -> None:
        """Refuses sites that have another value. It applies to methods that start later."""
        self._trainings.require_equal(term, value)

    def report(self, **fields: Any) -> None:
        """Sets fields of the FrameworkReport, which sites compare when this one joins."""
        report = dataclasses.replace(self._trainings.framework_report, **fields)
        self._trainings.set_framework_report(report)

    @property
    def _site_membership(self) -> ElasticMembership:
        membership = self._trainings.session.membership
        assert isinstance(membership, ElasticMembership)
        return membership

    @property
    def stops_alone(self) -> bool:
        """Whether this site is about to leave a run that continues."""
        return self._trainings.session.membership.stops_alone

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
        with self._trainings.session.abort_on_error():
            return self._site_membership.all_gather(numbers)

    def copy_model_from(self, site: int) -> None:
        """Gives all sites the weights and buffers that the model of `site` holds now."""
        session = self._trainings.session
        with session.abort_on_error(), self._site_membership.copying_from(site):
            session.parameters.read()
            session.average_weights()
            session.buffers.average(session.comm)

    def mark_averaged(self) -> None:
        """Makes averaged() yield the model as it is, without asking other workers."""
        if first := self._trainings.first:
            first.stepper.set_average(True)

    def note_final_step(self, steps: int) -> None:
        """Tells later sites that training is over, if this one leaves after `steps` steps."""
        self._trainings.session.membership.note_final_step(steps)

    def leave(self, wait: bool) -> None:
        """Lets the other sites continue. Unlike after close(), the state can still be saved."""
        _departed.add(self._trainings)
        if first := self._trainings.first:
            first.averager.forget_kept()
        session = self._trainings.session
        if session.has_ended:
            return
        if wait:
            session.quiesce()
        session.membership.leave(wait)
