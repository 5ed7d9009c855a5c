"""train.sync_seconds in a loop: a worker whose time is up skips ahead to the next mixing."""

import math
import time
from collections.abc import Sequence

import torch

from starling._base import _warnings
from starling._method._shards import SumOverShards
from starling._method.engine._stepper import Stepper
from starling._stepping._scheduler_skips import SchedulerSkips


class TimedInterval:
    """Limits the local steps between two mixings by wall-clock time.

    All workers make the first and the last step of an interval, so members change there.
    """

    def __init__(self, stepper: Stepper, total: int, share: Sequence[object]) -> None:
        self._stepper = stepper
        self._total = total
        session = stepper.session
        self._seconds = session.facts.sync_seconds
        self._every_steps = session.facts.every_steps
        self._start_time = 0.0
        self._steps_made = 0
        self._sum_over_shards = None
        if self._seconds is None:
            return
        if len(session.mesh.peer_groups) > 1:
            assert session.options.group is not None
            self._sum_over_shards = SumOverShards(
                session.options.group, session.parameters, takes_norms=False
            )
        self._skips = SchedulerSkips(share)
        if not self._skips.schedulers and any("initial_lr" in group for group in session.groups()):
            _warnings.warn(
                "with train.sync_seconds a slow worker skips steps; put the learning rate's "
                "scheduler into share=, so that it skips them too"
            )

    def _last_of_interval(self, step: int) -> int:
        return math.ceil(min(self._total, (step // self._every_steps + 1) * self._every_steps)) - 1

    def before(self, step: int) -> bool:
        """Returns whether all workers make this step."""
        if self._seconds is None:
            return True
        self._skips.before(step)
        if step % self._every_steps == 0 or self._steps_made == 0:
            self._start_time = time.monotonic()
            self._steps_made = 0
        return self._steps_made == 0 or step == self._last_of_interval(step)

    def after(self, step: int, has_updated: bool) -> None:
        """Skips to the interval's last step, if one more step would use up the time."""
        if self._seconds is None:
            return
        self._steps_made += 1
        count = self._last_of_interval(step) - step - 1
        self._skips.observe(has_updated)
        if count > 0 and self._skips.allow_skip and self._is_time_up(self._seconds):
            self._stepper.skip_ahead(count)
            self._skips.skip(count)

    def _is_time_up(self, seconds: float) -> bool:
        device = self._stepper.session.parameters.device
        if device.type != "cpu":  # The host runs ahead of it.
            getattr(torch, device.type).current_stream(device).synchronize()
        elapsed = time.monotonic() - self._start_time
        is_up = elapsed * (1 + 1 / self._steps_made) >= seconds
        if self._sum_over_shards is None:
            return is_up
        return self._sum_over_shards.total(is_up) > 0
