"""The message in which method="auto" tells its choice."""

import json
import statistics
import sys
import weakref

from starling import _engine
from starling._auto._choice import COMPRESSION, Job
from starling._method.engine._session import Session
from starling._method.plan import _auto_request

EXTRAPOLATION = f"That is extrapolated from runs of up to {_engine.MOST_MEASURED_WORKERS} workers."
_MOST_ERROR = 0.03  # of the printed goodput, as a share
# Each correction doubles the reviews that the next one needs.
_FEWEST_REVIEWS_TO_CORRECT = 3
_MOST_REVIEWS_TO_CORRECT = 1536
_printers: "weakref.WeakSet[ChoicePrinter]" = weakref.WeakSet()


def print_message(sentences: list[str]) -> None:
    print(f"starling: {' '.join(sentences)}\n", end="", file=sys.stderr, flush=True)


def describe_range(speedup: float, workers: int, goodput: float) -> str:
    low, high = _engine.range_of_speedup(speedup, workers, goodput)
    return (
        f"Depending on the task it lies between {low:.2f} and {high:.2f}, if the learning rate "
        "suits the batch of all workers."
    )


def describe_speedup(
    job: Job, may_advise_all_reduce: bool = True, choice: _engine.IntervalChoice | None = None
) -> list[str]:
    """Returns the sentences on what the job gains over its fastest worker, and what limits that."""
    choice = choice or job.choose()
    limit = job.limit()
    cause = f", limited by {limit}" if limit else ""
    sentences = [
        f"The expected speed-up over the fastest worker alone is {choice.speedup:.2f}{cause}.",
        describe_range(choice.speedup, len(job.times.step_ms), choice.goodput),
    ]
    if len(job.times.step_ms) > _engine.MOST_MEASURED_WORKERS:
        sentences.append(EXTRAPOLATION)
    if may_advise_all_reduce and (exact := job.all_reduce_if_as_good()):
        sentences.append(
            f"Plain all-reduce would be about as fast, with a goodput of "
            f'{exact.goodput:.2f}, and is exact: method="methods/allreduce".'
        )
    elif not job.pays():
        what = "This setting does not pay" if job.recipe.interval else "No setting pays"
        sentences.append(
            f"{what}: that worker alone would reach the same loss about as soon, or sooner."
        )
    elif not job.does_further_worker_pay():
        sentences.append("A further site will not pay.")
    return sentences


def _describe_gain_of_idling(job: Job, members: list[int], session: Session) -> list[str]:
    """Returns a sentence on the slow sites whose scripts have not allowed idle steps, if any."""
    agent = session.membership.agent
    refusing = agent.sites_that_never_idle() if agent else []
    pairs = zip(members, job.times.may_idle, strict=True)
    better = job.better_with_idling([may or member in refusing for member, may in pairs])
    if better is None:
        return []
    slow = [
        str(member)
        for member, count in zip(members, better.trained_steps, strict=True)
        if member in refusing and count < _engine.IDLE_PERIOD
    ]
    return [
        f"With idle_steps=True at site {' and '.join(slow)}, the speed-up would be "
        f"{better.speedup:.2f}. Such a site leaves out iterations, so its data gets less weight."
    ]


def describe(
    job: Job, choice: _engine.IntervalChoice, members: list[int], session: Session
) -> list[str]:
    """Returns the sentences of the message."""
    plan = session.plan
    asked = plan.asked
    overrides = {**(asked.overrides or {}), _auto_request.INTERVAL: choice.interval}
    default_turns = _engine.count_turns(plan.facts.fragments, choice.interval, 0)
    if choice.delay * default_turns != choice.interval:
        overrides["algorithm.config.delay"] = choice.delay
    entries = ", ".join(f"{json.dumps(path)}: {value!r}" for path, value in overrides.items())
    sentences = [
        f'auto has chosen method="{asked.method}", set={{{entries}}} for {len(members)} '
        f"workers, with an expected goodput of {choice.goodput:.2f}."
    ]
    for member, count in zip(members, choice.trained_steps, strict=True):
        if count < _engine.IDLE_PERIOD:
            sentences.append(
                f"Site {member} is slower, so under auto it trains in {count} of every "
                f"{_engine.IDLE_PERIOD} steps."
            )
    has_left_all_reduce = session.options.takes_over
    sentences += describe_speedup(job, not has_left_all_reduce, choice)
    sentences += _describe_gain_of_idling(job, members, session)
    if has_left_all_reduce:
        sentences.append('Each node is a worker, as with group="node".')
    if job.limit() == COMPRESSION and plan.on_gpu and not session.is_state_on_gpu():
        sentences.append("The outer state is in host memory; on the GPU it would take less time.")
    return sentences


class PrintedGoodput:
    """Compares the goodput of the last message with those of the reviews since then."""

    def __init__(self) -> None:
        self._printed = 0.0
        self._latest: list[float] = []
        self._reviews_to_correct = _FEWEST_REVIEWS_TO_CORRECT

    def set(self, goodput: float) -> None:
        self._printed = goodput
        self._latest.clear()

    def should_become(self, goodput: float) -> bool:
        """Counts a review, and says whether the message is to be repeated with its goodput."""
        self._latest.append(goodput)
        del self._latest[: -self._reviews_to_correct]
        if len(self._latest) < self._reviews_to_correct:
            return False
        usual = statistics.median(self._latest)
        is_off = abs(usual - self._printed) > _MOST_ERROR * usual
        is_usual = abs(usual - goodput) < _MOST_ERROR / 2 * usual
        if is_off and is_usual:
            self._reviews_to_correct = min(2 * self._reviews_to_correct, _MOST_REVIEWS_TO_CORRECT)
        return is_off and is_usual


class ChoicePrinter:
    """Prints each new choice of one optimizer, unless an earlier one of its model does that."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._steps = 0
        self._printed: object = None
        self._goodput = PrintedGoodput()
        self._overhead_share = 0.0
        # The model's earlier printers, with the steps that each has counted by now.
        self._earlier = weakref.WeakKeyDictionary(
            {other: other._steps for other in _printers if other._session.model is session.model}
        )
        _printers.add(self)

    def count_step(self) -> None:
        self._steps += 1

    def _follows_another(self) -> bool:
        return any(
            other._steps > steps and not other._session.has_ended
            for other, steps in self._earlier.items()
        )

    def set_overhead_share(self, share: float) -> None:
        """Only this process knows it, so it enters the message but not the members' choice."""
        self._overhead_share = share

    def _with_overhead(
        self, job: Job, choice: _engine.IntervalChoice
    ) -> tuple[Job, _engine.IntervalChoice]:
        job = job.with_overhead_share(self._overhead_share)
        return job, job.predict(choice.interval, choice.delay, choice.trained_steps)

    def tell(self, job: Job, result: _engine.IntervalChoice, members: list[int]) -> None:
        choice = result.interval, result.delay, result.trained_steps
        if choice != self._printed:
            self._printed = choice
            self._print(*self._with_overhead(job, result), members)

    def correct(self, job: Job, running: _engine.IntervalChoice, members: list[int]) -> None:
        """Repeats the message once the reviews show that its goodput does not hold."""
        job, running = self._with_overhead(job, running)
        if self._printed is not None and self._goodput.should_become(running.goodput):
            self._print(job, running, members)

    def _print(self, job: Job, result: _engine.IntervalChoice, members: list[int]) -> None:
        self._goodput.set(result.goodput)
        if self._session.mesh.is_first and not self._follows_another():
            print_message(describe(job, result, members, self._session))
