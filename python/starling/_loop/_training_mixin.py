"""The methods that starling.Optimizer and starling.DataParallel have in common."""

import contextlib
import os
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch

from starling._loop import _metrics
from starling._loop._kind import LoopRequest
from starling._loop._trainings import Trainings
from starling._profiling import _profile
from starling._stepping._steps import Idling


class TrainingMixin:
    """The public methods that starling.Optimizer and starling.DataParallel share."""

    @property
    def _trainings(self) -> Trainings:
        raise NotImplementedError

    def steps(
        self,
        total: int,
        *,
        start: int | None = None,
        share: Iterable[object] = (),
        find_schedulers: bool = True,
        idle_steps: bool = False,
    ) -> Iterator[int]:
        """Yields the numbers of the steps up to `total`, from that of a loaded state on.

        Each iteration makes one step. The last update ends with the average of the workers' models,
        so what the script then saves is the run's result. With `site`, members change only between
        iterations, and a site that joins begins at a later step, with a peer's model and rates.

        Args:
            total: The number of steps of the whole run.
            start: The steps behind a checkpoint that a job without Starling may have saved. The
                default is the loaded optimizer's own count, as Adam has one, unless that leaves no
                step to make or the scheduler is fresh. 0 ignores the count. The step in Starling's
                own state wins if it is later.
            share: What else such a site takes over: dicts, and objects with a `state_dict`.
            find_schedulers: Adds the optimizer's schedulers to a `share` that has none.
            idle_steps: With `method="auto"`, lets this site leave out iterations if it is slower
                than the others. It keeps the last one, and those in which `step` or `step + 1` is a
                multiple of 50. The site's data then gets less weight.
        """
        idling = Idling(is_allowed=idle_steps and self._trainings.may_idle, is_yielded=False)
        return self._trainings.steps(LoopRequest(total, share, find_schedulers, idling), start)

    def skip_step(self) -> None:
        """Takes the place of the optimizers' `step()` where this worker leaves it out.

        The worker drops its gradients, and still mixes. Processes that average their gradients in
        every step, as under all-reduce, must all skip.
        """
        self._trainings.settled(may_communicate=True).skip_step()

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
    def averaged(self, *, exact: bool | None = None) -> Iterator[torch.nn.Module]:
        """Inside, the model is the average of all workers' parameters and floating-point buffers.

        All processes must enter, after the same mixing, and sites after the same step. Afterwards
        each has its own model again, bit for bit.

        Args:
            exact: With False, DiLoCo and local SGD give the model of their last outer step, for
                which no weights are sent. Eager DiLoCo and NoLoCo have no such common model. The
                default is True, except with `method="auto"`. There it is False inside `steps`
                before its last iteration, unless an earlier step's call has given the same outer
                model. Otherwise the default gives the result of `average`.
        """
        with self._trainings.settled().averaged(lambda training: training.averaged(exact)):
            yield self._trainings.model

    def average(self, *, exact: bool = False) -> None:
        """Replaces every worker's model by the average, as at the end of training.

        All processes call it. Until the next step, `averaged` then needs no other process. If it
        is called inside `averaged`, the workers keep the average after that block too.

        Args:
            exact: With `method="auto"`, the workers by default send their differences from the
                outer model in four bits. With True they send their whole weights, as they
                do with any other method, or if the script constrains its weights.
        """
        self._trainings.settled().average(exact)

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
        return self._trainings.base.plan.worker

    @property
    def workers(self) -> int:
        """The number of workers. With `site` it is an upper bound."""
        return self._trainings.facts.workers

    @property
    def members(self) -> list[int]:
        """The workers that make this step. With `site` they are known from `steps` on."""
        return _metrics.members(self._trainings)

    @property
    def history(self) -> dict[str, Any]:
        """The changes of members so far, and the choices of `method="auto"`.

        `set={"faults": history}` replays them.
        """
        return _metrics.history(self._trainings)

    @property
    def contributions(self) -> dict[int, float]:
        """Each worker's weight in the last average over all. Those without any are left out."""
        return _metrics.by_worker(self._trainings).weights

    @property
    def logged(self) -> dict[str, float]:
        """The latest value of each name that this worker's method has given to `w.log`."""
        first = self._trainings.first
        return first.session.local_engine.logged() if first and first.is_running else {}

    @property
    def bytes_sent(self) -> int:
        """The payload that this process has sent for training so far, without buffers."""
        return self._trainings.searched().bytes_sent

    def metrics(self) -> dict[str, float]:
        """Returns a flat dict for an experiment tracker. It waits for no other process.

        It has the number of `members` and `bytes_sent`, and with `site` also `is_member`.

        From the second step on it has this process's mean `step_seconds`, its `waiting_seconds` and
        `bytes_between_nodes` so far, and `training_share`, the share of the time in which it has
        not waited for other workers. `distance_to_average` is its relative consensus distance: how
        far its weights were from the last result of `average`, `averaged` or `steps`, over the norm
        of that result. It is estimated from 16,000 weights.

        Once a DDP's gradients have been quantized or sent in bfloat16, `compressed_node_bytes` is
        what a node has sent of them, and `exact_node_bytes` what a ring would have sent exactly.
        `gradient_error` is the norm of their mean's error over that of the exact mean, in a sample.

        For each worker N of the last average, `weight/N` is its weight, and `norm/N` the norm of
        its pseudo-gradient, if the outer step has exchanged those. `rejections/N` counts the outer
        steps that have rejected it, if any.
        """
        return _metrics.metrics(self._trainings)

    def close(self) -> None:
        """Waits for exchanges in flight, releases the model, and frees the process groups.

        All processes call it. It also runs at exit, and when Starling gets the parameters again.
        """
        self._trainings.close()
