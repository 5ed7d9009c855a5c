"""The methods that starling.Optimizer and starling.DataParallel have in common."""

import contextlib
import os
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch

from starling._comm._stop_agreement import StopAgreement
from starling._loop._training import Training
from starling._loop.profiling import _profile
from starling._loop.stepping._join import Join
from starling._loop.stepping._steps import with_schedulers


class Trainings:
    """Those of one model: starling.Optimizer has one, and _wrapped.py may add one per optimizer."""

    def __init__(self, base: Training, module: torch.nn.Module) -> None:
        self.base, self.module = base, module
        self.first = base  # the oldest one that runs, if any
        self._running = [base]
        self._join: Join | None = None
        self._stop: StopAgreement | None = None
        self._requests: list[tuple[int, Callable[[], object]]] = []  # of the latest step

    def running(self) -> list[Training]:
        """It is a collective call, which may resume from loaded checkpoints."""
        return self._running

    def start_for_steps(self) -> Training:
        """Returns the training whose steps count. It is a collective call."""
        return self.base

    def after_checkpoint(self) -> None:
        """A framework at a site has loaded the model and the optimizer from one checkpoint."""

    def add_tokens(self, tokens: Any) -> None:
        for training in self._running or [self.base]:
            training.add_tokens(tokens)

    def skip_step(self) -> None:
        for training in self._running:
            training.mode.skip()

    def should_stop(self, requested: object, all_sites: bool) -> bool:
        self.base.session.check_usable()
        asks = bool(requested() if callable(requested) else requested)
        site = self.first.session.membership
        if site is None or site.roster is None or not site.has_joined:
            is_due = self._stops_job(asks)
        elif not (is_due := site.roster.do_all_stop()):
            site.preemption.on_should_stop(self._with_other_requests(requested))
            if asks and all_sites:
                site.roster.stop_all()
            if is_due := self._stops_job((asks and not all_sites) or site.preemption.has_left):
                site.preemption.ask()
        for training in self._running if is_due else ():
            training.after_stop()
        return is_due

    def _with_other_requests(self, requested: object) -> object:
        """A framework and its script may each pass a function, and a wait must ask both."""
        if not callable(requested):
            return requested
        now = self._steps()
        self._requests = [*(one for one in self._requests if one[0] == now), (now, requested)]
        return lambda: any(asks() for _, asks in self._requests)

    def _stops_job(self, requested: bool) -> bool:
        session = self.base.session
        if self._stop is None:
            self._stop = StopAgreement(session.mesh, session.facts.timeout)
            self.base.on_close(self._stop.close)
        steps = self._steps()
        is_common = session.facts.sync_seconds is None or steps % session.facts.every_steps == 0
        return self._stop.is_due(requested, steps, is_common)

    def _steps(self) -> int:
        return sum(training.stepper.steps for training in self._running)

    def close(self) -> None:
        with contextlib.ExitStack() as then:
            for training in self.base, *self._running:
                then.callback(training.close, is_end=True)

    def profile(self, folder: Any, steps: int, methods: _profile.Methods | None) -> None:
        training = (self._running or [self.base])[0]
        is_busy = training.mode.profiler is not None
        profiler = _profile.Profiler(training.stepper, is_busy, folder, steps, methods)
        training.mode.set_profiler(profiler)

    @property
    def bytes_sent(self) -> int:
        return sum(training.session.bytes_sent for training in self._running)

    def join(self, throws: bool, of_active: bool) -> contextlib.AbstractContextManager[None]:
        modes = lambda: [training.mode for training in self._running]  # noqa: E731
        return self._inside(Join(self.base.session, modes, throws, of_active))

    @contextlib.contextmanager
    def _inside(self, join: Join) -> Iterator[None]:
        self._join = join
        try:
            with join.entered():
                yield
        finally:
            self._join = None
        if self._stop is not None:
            self._stop.after_join(self._steps())


class TrainingMixin:
    @property
    def _trainings(self) -> Trainings:
        raise NotImplementedError

    def steps(
        self, total: int, *, share: Iterable[Any] = (), find_schedulers: bool = True
    ) -> Iterator[int]:
        """Yields the numbers of the steps up to `total`, from that of a loaded state on.

        Each iteration makes one step. With `site`, members change only between iterations, and a
        site that joins begins at a later step, with a peer's model and learning rates.

        Args:
            total: The number of steps of the whole run.
            share: What else such a site takes over: dicts, and objects with a `state_dict`.
            find_schedulers: Adds the optimizer's schedulers to a `share` that has none.
        """
        training = self._trainings.start_for_steps()
        if find_schedulers:
            share = with_schedulers(training.session, share)
        return training.steps(total, share)

    def skip_step(self) -> None:
        """Takes the place of the optimizers' `step()` where this worker alone leaves it out.

        The worker drops its gradients, and still mixes. Under plain `allreduce` all see the same
        gradient, so all must skip.
        """
        self._trainings.skip_step()

    def add_tokens(self, tokens: float) -> None:
        """Adds to this process's weight in DiLoCo's next outer step. Call it before `step`."""
        self._trainings.add_tokens(tokens)

    def should_stop(
        self, requested: bool | Callable[[], object] = False, *, all_sites: bool = False
    ) -> bool:
        """Returns True in all processes after the same step, once any of them has asked to stop.

        That step is the furthest that a worker has begun, or with `train.sync_seconds` the last of
        its interval. Every process calls this at the same places between steps, and not in a signal
        handler. It makes no collective, and waits only after a request.

        Args:
            requested: Whether this process wants to stop, as after a signal or for early stopping.
                With `site`, a function is also asked while the site waits for others.
            all_sites: With `site`, a request stops all sites in the step after their next mixing.
                Otherwise only this site stops, and the others continue.
        """
        return self._trainings.should_stop(requested, all_sites)

    @contextlib.contextmanager
    def averaged(self) -> Iterator[torch.nn.Module]:
        """Inside, the model is the average of all workers' parameters and floating-point buffers.

        All processes must enter, after the same mixing, and sites after the same step. Afterwards
        each has its own model again, bit for bit.
        """
        with contextlib.ExitStack() as stack:
            for training in self._trainings.running():
                stack.enter_context(training.averaged())
            yield self._trainings.module

    def average(self) -> None:
        """Replaces every worker's model by the average, as at the end of training.

        All processes call it. Until the next step, `averaged` then needs no other process.
        """
        for training in self._trainings.running():
            training.average()

    def profile(
        self,
        folder: str | os.PathLike[str],
        *,
        steps: int = 20,
        methods: _profile.Methods | None = None,
    ) -> None:
        """Records the coming steps for `starling advise`, without changing what they train.

        All processes call it. After the last of these steps they measure their process group, and
        rank 0 writes `model.textproto`, `cluster.textproto` and `timeline.json`.

        Args:
            folder: Where the files go.
            steps: How many steps to record, after three that warm up.
            methods: What `advise` is to rank: a list of recipes or config files, or a dict of
                names and methods. By default all-reduce, gossip, local steps and compression.
        """
        self._trainings.profile(folder, steps, methods)

    @property
    def worker(self) -> int:
        """This process's worker: its rank, the number of its `group`, or the rank of its `site`."""
        return self._trainings.base.session.plan.worker

    @property
    def workers(self) -> int:
        """The number of workers. With `site` it is an upper bound."""
        return self._trainings.base.session.facts.workers

    @property
    def members(self) -> list[int]:
        """The workers that make this step. With `site` they are known from `steps` on."""
        membership = self._trainings.first.session.membership
        return membership.members if membership else list(range(self.workers))

    @property
    def history(self) -> dict[str, Any]:
        """The changes of members so far. `set={"faults": history}` replays them."""
        membership = self._trainings.first.session.membership
        return {"change": membership.history} if membership else {}

    @property
    def contributions(self) -> dict[int, float]:
        """Each worker's weight in the last average over all. Those without any are left out."""
        first = self._trainings.first
        shares = [] if first.is_waiting else first.session.engine.shares()
        return {worker: share for worker, share in enumerate(shares) if share}

    @property
    def logged(self) -> dict[str, float]:
        """The latest value of each name that this worker's method has given to `w.log`."""
        return (
            {}
            if self._trainings.first.is_waiting
            else self._trainings.first.session.engine.logged()
        )

    @property
    def bytes_sent(self) -> int:
        """The payload that this process has sent for training so far, without buffers."""
        return self._trainings.bytes_sent

    def metrics(self) -> dict[str, float]:
        """Returns a flat dict for an experiment tracker. It waits for no other process.

        It has the number of `members` and `bytes_sent`, and with `site` also `is_member` and the
        `waiting_seconds` so far. For each worker N of the last average, `weight/N` is its weight,
        and `norm/N` the norm of its pseudo-gradient, if the outer step has exchanged those.
        """
        first, weights = self._trainings.first, self.contributions
        values: dict[str, float] = {"members": len(self.members), "bytes_sent": self.bytes_sent}
        if (site := first.session.membership) and site.roster:
            values["is_member"] = int(not site.has_been_dropped)
            values["waiting_seconds"] = site.roster.waited()
        norms = [] if first.is_waiting else first.session.engine.norms()
        known = {worker: norm for worker, norm in enumerate(norms) if norm != -1}
        values |= {f"weight/{worker}": weights.get(worker, 0.0) for worker in known | weights}
        return values | {f"norm/{worker}": norm for worker, norm in known.items()}

    def close(self) -> None:
        """Waits for exchanges in flight, lets go of the model, and frees the process groups.

        All processes call it. It also runs at exit, and when Starling gets the parameters again.
        """
        self._trainings.close()
