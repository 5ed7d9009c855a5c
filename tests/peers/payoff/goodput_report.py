"""Turns the sites' records into the table of goodput.py."""

import argparse

from tests.peers.payoff.goodput_case import PAUSE_STEPS, Case, SiteRecord, given_settings
from tests.peers.payoff.sites import RunFailed

_LOSSES = ["exchange", "straggler", "average", "discarded", "joining"]
_LEGEND = """\
gain: tokens per second over those of site 0 alone. exchange to other: the lost shares.
models: what site 0's kernel has sent in the timed steps. end: the final average, in steps.
cpu: site 0's processor milliseconds per step."""


def print_header(args: argparse.Namespace, send_steps: float) -> None:
    print(
        f"{args.billions:g} B parameters, {args.mbit:g} Mbit/s and steps of {args.seconds:g} s: "
        f"sending the model takes {send_steps:.1f} steps."
    )
    print(_LEGEND)
    for name, words in given_settings(args).items():
        print(f"{name}: {words}")
    print()
    print("loop      scenario  setting       goodput  gain", *_LOSSES, "other  models  end  cpu")


def _shares(case: Case, sites: list[SiteRecord], begin: float, end: float) -> dict[str, float]:
    """Divides what the sites would train alone in that time into the goodput and the losses."""
    seconds = dict.fromkeys(["goodput", *_LOSSES], 0.0)
    step_seconds = case.step_seconds
    if case.evaluates:
        step_seconds *= 1 + PAUSE_STEPS / case.args.eval_every
    for site in sites:
        for one, is_in_model in zip(site.passes, site.is_in_model, strict=True):
            overlap = max(0, min(one.end, end) - max(one.begin, begin))
            tokens = one.tokens * overlap / (one.end - one.begin)
            seconds["goodput" if is_in_model else "discarded"] += tokens * step_seconds
        for number, update in site.updates.items():
            if begin < update.begin <= end:
                latest = max(peer.updates.get(number, update).begin for peer in sites)
                for_peers = min(update.waited, latest - update.begin)
                seconds["straggler"] += site.speed * for_peers
                seconds["exchange"] += site.speed * (update.waited - for_peers)
        for average in site.averages:
            if begin < average.end <= end:
                seconds["average"] += site.speed * average.waited
        seconds["joining"] += site.speed * max(0, site.passes[0].begin - begin)
    capacity = (end - begin) * sum(site.speed for site in sites)
    shares = {name: part / capacity for name, part in seconds.items()}
    shares["other"] = 1 - sum(shares.values())
    return shares


def _shares_with_join(
    case: Case, sites: list[SiteRecord], begin: float, end: float
) -> tuple[dict[str, float], str]:
    """Returns the shares of an hour of the real job with one join, and a note on that join."""
    if not sites[2].passes:
        raise RunFailed("the third site had not trained by the end; raise --steps")
    joined = sites[2].passes[0].begin
    join_steps = (joined - begin) / case.step_seconds
    during = _shares(case, sites, begin, joined)
    after = _shares(case, sites, joined, end)
    of_hour = min(1, join_steps * case.args.seconds / 3600)
    shares = {name: of_hour * during[name] + (1 - of_hour) * after[name] for name in during}
    of_others = during["goodput"] / (1 - during["joining"])
    return shares, f"  joined after {join_steps:.0f} steps' time, the others at {of_others:.2f}"


def summarize(case: Case, sites: list[SiteRecord]) -> tuple[float, str]:
    """Returns the goodput, and the figures of its row."""
    if case.method and len({site.checksum for site in sites}) > 1:
        raise RunFailed("the sites have ended with different models")
    updates = sites[0].updates
    first_step = min(step for step in updates if step >= case.args.warm)
    last_step = max(updates)
    first = updates[first_step]
    last = updates[last_step]
    if case.has_join:
        shares, note = _shares_with_join(case, sites, first.end, last.end)
    else:
        shares = _shares(case, sites, first.end, last.end)
        note = ""
    if shares["other"] > 0.03:
        note += "  (a busy machine? raise --ms)"
    goodput = shares.pop("goodput")
    gain = goodput * sum(site.speed for site in sites)
    losses = " ".join(f"{share:z{len(name)}.2f}" for name, share in shares.items())
    models = (last.bytes_sent - first.bytes_sent) / case.model_bytes
    end_steps = (sites[0].end - last.end) / case.step_seconds
    cpu_ms = 1000 * (last.processor_seconds - first.processor_seconds) / (last_step - first_step)
    row = f"{goodput:7.3f} {gain:5.2f} {losses} {models:7.2f} {end_steps:4.0f} {cpu_ms:4.1f}"
    return goodput, row + note
