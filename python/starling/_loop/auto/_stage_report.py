"""The messages in which method="auto" tells why it stays with all-reduce, or leaves it."""

from starling import _engine
from starling._loop.auto._report import EXTRAPOLATION, describe_range, print_message
from starling._loop.auto._wait_review import Waits
from starling._loop.plan._stages import ALL_REDUCE

_LONG_WAIT = 0.25  # as a share of the step
_TO_STAY_EXACT = f'method="{ALL_REDUCE}" to stay exact'


def _describe_wait(waits: Waits) -> str:
    step_ms = waits.compute_ms + waits.wait_ms
    return f"has waited for {waits.share:.0%} of a step of {step_ms:,.1f} ms"


class StageReport:
    """Prints in the job's first process."""

    def __init__(self, processes: int, recipe: str, prints: bool) -> None:
        self._processes = processes
        self._to_fix_recipe = f'To fix the choice, pass method="{recipe}", group="node"'
        self._prints = prints

    def _tell(self, sentences: list[str]) -> None:
        if self._prints:
            print_message(sentences)

    def _describe_all_reduce(self, chosen: _engine.MethodPrediction, waits: Waits) -> list[str]:
        is_exact = chosen.method == _engine.EXACT_METHOD
        settings = "{}" if is_exact else '{"mixing.precision": "BF16"}'
        return [
            f'auto has chosen method="{ALL_REDUCE}", set={settings} for {self._processes} '
            f"workers, with an expected goodput of {chosen.goodput:.2f}.",
            f"The expected speed-up over the fastest worker alone is {chosen.speedup:.2f}.",
            describe_range(chosen.speedup, self._processes, chosen.goodput),
            *([EXTRAPOLATION] if chosen.is_extrapolated else []),
            f"Exact all-reduce {_describe_wait(waits)}.",
        ]

    def tell_stay(
        self, exact: _engine.MethodPrediction, waits: Waits, is_on_one_machine: bool
    ) -> None:
        sentences = self._describe_all_reduce(exact, waits)
        if not is_on_one_machine:
            sentences.append("No other method should reach a loss 10% sooner, so auto stays exact.")
        else:
            sentences.append("On one machine auto stays exact.")
            if waits.share >= _LONG_WAIT:
                sentences.append('With group="process" it makes local steps, which wait less.')
        self._tell(sentences)

    def tell_change(
        self, chosen: _engine.MethodPrediction, gain: float, waits: Waits, step: int
    ) -> None:
        sooner = f"should reach a loss {1 - 1 / gain:.0%} sooner"
        if chosen.timetable is None:
            sentences = self._describe_all_reduce(chosen, waits)
            sentences.append(f"From step {step} on, gradients travel in bfloat16, which {sooner}.")
            sentences.append(f"To fix the choice, pass those arguments, or {_TO_STAY_EXACT}.")
        else:  # The recipe's own measurement will give the interval, in a further message.
            sentences = [
                f"auto leaves all-reduce, which {_describe_wait(waits)}.",
                f"From step {step} on, it makes local steps between the nodes, which {sooner}.",
                *([EXTRAPOLATION] if chosen.is_extrapolated else []),
                f"{self._to_fix_recipe}, or {_TO_STAY_EXACT}.",
            ]
        self._tell(sentences)

    def tell_slow_link(self, seconds: float) -> None:
        cause = f"one all-reduce would take over {seconds:g} s"
        choice = f"auto makes local steps between the nodes, because {cause}."
        self._tell([choice, f"{self._to_fix_recipe}, or {_TO_STAY_EXACT}."])
