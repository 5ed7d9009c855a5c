"""The messages in which method="auto" tells why it stays with all-reduce, or leaves it."""

import json

from starling import _engine
from starling._auto._report import EXTRAPOLATION, PrintedGoodput, describe_range, print_message
from starling._method.plan._regimes import ALL_REDUCE, BITS, QUANTIZED

_LONG_WAIT = 0.25  # as a share of the step
_TO_STAY_EXACT = f'method="{ALL_REDUCE}" to stay exact'


def _describe_wait(waits: _engine.Waits) -> str:
    step_ms = waits.compute_ms + waits.wait_ms
    return f"has waited for {waits.share:.0%} of a step of {step_ms:,.1f} ms"


def _describe_width(all_reduce: _engine.MethodPrediction) -> str:
    is_exact = all_reduce.method == _engine.EXACT_METHOD
    return "Exact all-reduce" if is_exact else all_reduce.method.capitalize()


def _sooner(before: _engine.MethodPrediction, after: _engine.MethodPrediction) -> str:
    return f"should reach a loss {1 - before.speedup / after.speedup:.0%} sooner"


class RegimeReport:
    """Prints in the job's first process. A hook without the wrapper has no `recipe`."""

    def __init__(
        self, processes: int, recipe: str | None, prints: bool, is_on_one_machine: bool
    ) -> None:
        self._processes = processes
        self._is_wrapper = recipe is not None
        self._is_on_one_machine = is_on_one_machine
        self._to_fix_recipe = f'To fix the choice, pass method="{recipe}", group="node"'
        self._prints = prints
        self._goodput = PrintedGoodput()
        self._told: set[str] = set()  # the topics that come up only once

    def _tell(self, sentences: list[str]) -> None:
        if self._prints:
            print_message(sentences)

    def _tell_once(self, topic: str, sentences: list[str]) -> None:
        if topic not in self._told:
            self._told.add(topic)
            self._tell(sentences)

    def _describe_all_reduce(self, chosen: _engine.MethodPrediction) -> list[str]:
        recipe = QUANTIZED if chosen.bits else ALL_REDUCE
        settings: dict[str, object] = {BITS: chosen.bits} if chosen.bits else {}
        if chosen.method == _engine.BFLOAT16_METHOD:
            settings = {"mixing.precision": "BF16"}
        return [
            f'auto has chosen method="{recipe}", set={json.dumps(settings)} for {self._processes} '
            f"workers, with an expected goodput of {chosen.goodput:.2f}.",
            f"The expected speed-up over the fastest worker alone is {chosen.speedup:.2f}.",
            describe_range(chosen.speedup, self._processes, chosen.goodput),
            *([EXTRAPOLATION] if chosen.is_extrapolated else []),
        ]

    def _tell_choice(self, chosen: _engine.MethodPrediction, reasons: list[str]) -> None:
        self._goodput.set(chosen.goodput)
        self._tell(self._describe_all_reduce(chosen) + reasons if self._is_wrapper else reasons)

    def tell_decision(
        self, decision: _engine.AutoDecision, waits: _engine.Waits, step: int, obstacle: str
    ) -> None:
        """Prints whatever is new in the result of a window."""
        running = decision.running
        if decision.restraint == _engine.Restraint.RULED_OUT:
            self.tell_obstacle(obstacle)
        elif decision.restraint == _engine.Restraint.NOT_ALLOWED:
            self._offer_local_steps(decision.best_all_reduce, decision.local_steps)
        elif decision.restraint == _engine.Restraint.IN_JOIN:
            sooner = _sooner(decision.best_all_reduce, decision.local_steps)
            self._tell([f"Once join() has ended, auto makes local steps, which {sooner}."])
        if decision.changes:
            self._tell_change(running, decision.best, waits, step)
        elif waits.is_first:
            self._tell_stay(running, decision.best.speedup / running.speedup, waits)
        elif waits.is_later and self._is_wrapper and not decision.is_pending:
            if self._goodput.should_become(running.goodput):  # The printed one does not hold.
                self._tell_choice(running, [f"All-reduce {_describe_wait(waits)}."])

    def _tell_stay(
        self, running: _engine.MethodPrediction, gain: float, waits: _engine.Waits
    ) -> None:
        sentences = [f"Exact all-reduce {_describe_wait(waits)}."]
        if running.method != _engine.EXACT_METHOD:
            sentences = [f"{_describe_width(running)} {_describe_wait(waits)}, and auto keeps it."]
        elif self._is_on_one_machine:
            sentences.append("On one machine auto stays exact.")
            if self._is_wrapper and waits.share >= _LONG_WAIT:
                sentences.append('With group="process" it makes local steps, which wait less.')
        elif gain > 1:
            sentences.append("Too little of that is due to the link, so auto stays exact.")
        else:
            sentences.append("No other method should reach a loss 5% sooner, so auto stays exact.")
        self._tell_choice(running, sentences)

    def tell_obstacle(self, obstacle: str) -> None:
        refusal = f"auto will make no local steps, which this script rules out: {obstacle}."
        self._tell_once(obstacle, [refusal])

    def _offer_local_steps(
        self, all_reduce: _engine.MethodPrediction, local_steps: _engine.MethodPrediction
    ) -> None:
        sentences = [
            f"auto stays synchronous. Local steps {_sooner(all_reduce, local_steps)} on this link,",
            "but they give each node a model of its own. To allow them, write the loop as",
            "`for step in model.steps(total):`, or pass local_steps=True and call average() in all",
            "processes before you save or evaluate.",
        ]
        self._tell_once("offer", sentences)

    def tell_zero_across_nodes(self) -> None:
        sentences = [
            "ZeroRedundancyOptimizer sends all weights between the nodes in every step, and auto",
            "cannot compress those. Give it process_group=starling.node_group(), so that each node",
            "shards the optimizer's state by itself.",
        ]
        self._tell_once("zero", sentences)

    def tell_no_kernels(self, problem: str) -> None:
        self._tell([f"auto will not quantize gradients, because {problem}."])

    def tell_exact_for(self, optimizer: str, step: int) -> None:
        self._tell(
            [f"{optimizer} needs exact gradients, so none are quantized from step {step} on."]
        )

    def _tell_change(
        self,
        running: _engine.MethodPrediction,
        chosen: _engine.MethodPrediction,
        waits: _engine.Waits,
        step: int,
    ) -> None:
        sooner = _sooner(running, chosen)
        if chosen.method == _engine.EXACT_METHOD:
            self._tell_choice(chosen, [f"The link is faster, so it is exact from step {step} on."])
        elif chosen.timetable is None:
            width = chosen.method.removeprefix("all-reduce ")
            sentences = [
                f"{_describe_width(running)} {_describe_wait(waits)}.",
                f"From step {step} on, gradients travel {width}, which {sooner}.",
            ]
            if self._is_wrapper:
                sentences.append(f"To fix the choice, pass those arguments, or {_TO_STAY_EXACT}.")
            self._tell_choice(chosen, sentences)
        else:  # The recipe's own measurement will give the interval, in a further message.
            sentences = [
                f"auto leaves all-reduce, which {_describe_wait(waits)}.",
                f"From step {step} on, it makes local steps between the nodes, which {sooner}.",
                *([EXTRAPOLATION] if chosen.is_extrapolated else []),
                f"{self._to_fix_recipe}, or {_TO_STAY_EXACT}.",
            ]
            self._tell(sentences)

    def tell_quantized_start(self, bits: int, seconds: float) -> None:
        cause = f"an exact one would take over {seconds:g} s"
        self._tell([f"auto begins with all-reduce in {bits} bits, because {cause}."])

    def tell_slow_link(self, seconds: float) -> None:
        cause = f"one all-reduce would take over {seconds:g} s even if it were quantized"
        choice = f"auto makes local steps between the nodes, because {cause}."
        self._tell([choice, f"{self._to_fix_recipe}, or {_TO_STAY_EXACT}."])
