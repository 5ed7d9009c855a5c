"""Lets DDP's processes make unequal numbers of steps, inside torch's Join."""

from collections.abc import Callable

from torch.distributed.algorithms.join import JoinHook

from starling._comm._communicator import Call, Communicator
from starling._ddp._hook import GradientHook


class UnevenInputsHook(JoinHook):
    """DDP's own join hook, which also counts the processes that still have batches.

    Args:
        of_ddp: That hook. In a process without batches, it makes backward passes of zeros.
        hook: It averages the gradients.
        of_active: Whether only the processes with batches count in the mean.
        at_end: All processes call it once all have finished.
    """

    def __init__(
        self, of_ddp: JoinHook, hook: GradientHook, of_active: bool, at_end: Callable[[], None]
    ) -> None:
        self._of_ddp = of_ddp
        self._hook = hook
        self._of_active = of_active
        self._at_end = at_end
        self._is_finished = False
        self.are_all_active = True  # in the latest pass

    def before_pass(self, comm: Communicator) -> None:
        """Counts the active processes, and gives the others their step. It is a collective call."""
        hook = self._hook
        rows = comm.checked_barrier(Call.JOIN, not self._is_finished, *hook.current_pass)
        active = sum(is_active for is_active, _, _ in rows)
        hook.begin_step(*max(row[1:] for row in rows))
        hook.set_divisor(active if self._of_active else hook.processes)
        self.are_all_active = active == hook.processes

    def main_hook(self) -> None:
        self._is_finished = True
        self.are_all_active = False
        self._of_ddp.main_hook()

    def post_hook(self, is_last_joiner: bool) -> None:
        self._of_ddp.post_hook(is_last_joiner)
        self._is_finished = False
        self.are_all_active = True
        self._at_end()
