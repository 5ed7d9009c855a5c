"""The message in which method="auto" tells its choice."""

import json

from starling import _engine
from starling._loop.plan import _auto_request
from starling._loop.plan._loop_plan import Plan

_ABOUT_EQUAL = 0.05  # in goodput
_LONG_INTERVAL = 16  # From here on, short runs keep clearly less of all-reduce's gain in loss.


def describe(choice: _engine.IntervalChoice, members: list[int], plan: Plan) -> list[str]:
    """Returns the sentences of the message."""
    asked = plan.asked
    overrides = {**(asked.overrides or {}), _auto_request.INTERVAL: choice.interval}
    default_turns = min(plan.facts.fragments, choice.interval)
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
                f"{_engine.IDLE_PERIOD} steps; idle_steps=False turns that off."
            )
    best = max(choice.goodput, choice.goodput_of_all_reduce)
    if best <= choice.goodput_of_fastest:
        what = "This setting does not pay" if asked.sets_interval else "No setting pays"
        sentences.append(f"{what}: the fastest worker alone would train more in the same time.")
    elif choice.goodput_of_all_reduce >= choice.goodput - _ABOUT_EQUAL:
        sentences.append(
            f"Plain all-reduce would be about as fast, with a goodput of "
            f'{choice.goodput_of_all_reduce:.2f}, and is exact: method="methods/allreduce".'
        )
    elif choice.interval > _LONG_INTERVAL and not asked.sets_interval:
        sentences.append(
            "So long an interval costs loss in a short run. Longer steps, as with gradient "
            "accumulation, would shorten it, and on GPUs so may offload=False."
        )
    return sentences
