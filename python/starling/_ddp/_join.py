"""Lets DDP's processes make unequal numbers of steps, inside torch's Join."""

from collections.abc import Callable

from torch.distributed.algorithms.join import JoinHook

from starling._ddp._hook import GradientHook


class UnevenInputsHook(JoinHook):
    """DDP's own join hook, which also tells `hook` who has finished, and calls `at_end`."""

    def __init__(self, of_ddp: JoinHook, hook: GradientHook, at_end: Callable[[], None]) -> None:
        self._of_ddp = of_ddp
        self._hook = hook
        self._at_end = at_end

    def main_hook(self) -> None:
        self._hook.set_finished(True)
        self._of_ddp.main_hook()

    def post_hook(self, is_last_joiner: bool) -> None:
        self._of_ddp.post_hook(is_last_joiner)
        self._hook.set_finished(False)
        self._at_end()
