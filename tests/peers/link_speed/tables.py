"""The report's tables, in Markdown."""

import json
from collections.abc import Iterable, Iterator

from tests.peers.link_speed import speedups
from tests.peers.link_speed.prediction import Prediction
from tests.peers.link_speed.results import (
    ALONE,
    AUTO,
    CLUSTER,
    LABELS,
    LINKS,
    SITES,
    TORCHFT,
    Json,
    Link,
    Results,
)
from tests.peers.link_speed.speedups import Score, Spread

Row = list[str]

_VERDICTS = {True: "yes", False: "no", None: "none printed"}


def _markdown(header: Row, rows: Iterable[Row]) -> str:
    """Returns nothing for a table without rows."""
    body = list(rows)
    if not body:
        return ""
    lines = [header, ["---"] * len(header), *body]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def _cells(results: Results) -> Iterator[tuple[Link, str, list[Score]]]:
    for link in LINKS:
        for arm in LABELS:
            if scores := speedups.cell_scores(results, arm, link):
                yield link, arm, scores


def _speedup_text(scores: list[Score]) -> str:
    return f"{speedups.bound_of(scores)} {speedups.speedup_of(scores):.2f}".strip()


def _loss_spread(losses: Iterable[float | None]) -> Spread:
    return Spread([loss for loss in losses if loss is not None])


def setup_table(results: Results) -> str:
    rows = [[name, f"{value}"] for name, value in results.setup.items() if value is not None]
    return _markdown(["setup", "value"], rows)


def speedup_table(results: Results) -> str:
    """Marks the best system on each link."""
    texts: dict[tuple[str, Link], str] = {}
    for link in LINKS:
        by_arm = {arm: scores for other, arm, scores in _cells(results) if other == link}
        means = {arm: speedups.speedup_of(scores).mean for arm, scores in by_arm.items()}
        for arm, scores in by_arm.items():
            text = _speedup_text(scores)
            texts[arm, link] = f"**{text}**" if means[arm] == max(means.values()) else text
    rows = [
        [label, *(texts.get((arm, link), "") for link in LINKS)] for arm, label in LABELS.items()
    ]
    return _markdown(["system", *map(str, LINKS)], [row for row in rows if any(row[1:])])


def _lead_row(results: Results, link: Link, own: list[Score]) -> Row | None:
    """Compares auto with the peer of the best mean, seed by seed."""
    peers = {arm: scores for other, arm, scores in _cells(results) if other == link and arm != AUTO}
    if not peers:
        return None
    best = max(peers, key=lambda arm: speedups.speedup_of(peers[arm]).mean)
    by_seed = {one.run.seed: one.speedup for one in peers[best]}
    leads = Spread([one.speedup / by_seed[one.run.seed] for one in own if one.run.seed in by_seed])
    note = ", from a bound" if speedups.bound_of(own + peers[best]) else ""
    return [
        "auto's speed-up over the best peer's",
        str(link),
        f"{leads:.2f} ({LABELS[best]}{note})",
    ]


def _range_row(link: Link, scores: list[Score]) -> Row:
    verdicts = [Prediction.parse(one.outcome.messages).covers(one.speedup) for one in scores]
    text = f"{verdicts.count(True)} of {len(verdicts)} seeds"
    if None in verdicts:
        text += f"; {verdicts.count(None)} printed no range"
    return ["the measured speed-up lies in the printed range", str(link), text]


def summary_table(results: Results) -> str:
    autos = {link: scores for link, arm, scores in _cells(results) if arm == AUTO}
    at_sites = {link: scores for link, scores in autos.items() if link.layout == SITES}
    leads = [_lead_row(results, link, autos[link]) for link in autos if link.layout == CLUSTER]
    rows = [row for row in leads if row is not None]
    for link, scores in at_sites.items():
        times = Spread([one.relative_time for one in scores])
        name = "a step's time over one site's, with the start and the final average"
        rows.append([name, str(link), f"{times:.3f}"])
    rows += [["auto's speed-up", str(link), _speedup_text(at_sites[link])] for link in at_sites]
    rows += [_range_row(link, scores) for link, scores in autos.items()]
    return _markdown(["figure", "link", "measured"], rows)


def cell_table(results: Results) -> str:
    header = ["link", "system", "seeds", "seconds", "steady step, ms", "test loss"]
    header += ["worth of a step", "relative time", "speed-up"]
    rows = [
        [
            str(link),
            LABELS[arm],
            str(len(scores)),
            f"{Spread([one.outcome.seconds for one in scores]):.1f}",
            f"{Spread([1e3 * one.outcome.step_seconds for one in scores]):.1f}",
            f"{_loss_spread(one.outcome.loss for one in scores):.3f}",
            f"{Spread([one.step_worth for one in scores]):.2f}",
            f"{Spread([one.relative_time for one in scores]):.2f}",
            _speedup_text(scores),
        ]
        for link, arm, scores in _cells(results)
    ]
    return _markdown(header, rows)


def _prediction_row(score: Score) -> Row:
    prediction = Prediction.parse(score.outcome.messages)
    measured_ms = 1e3 * score.outcome.step_seconds
    predicted = error = ""
    if prediction.goodput:
        predicted_ms = 1e3 * score.step_seconds_alone / prediction.goodput
        predicted = f"{predicted_ms:.1f}"
        error = f"{predicted_ms / measured_ms - 1:+.1%}"
    expected = "" if prediction.speedup is None else f"{prediction.speedup:.2f}"
    limits = " to ".join(f"{limit:.2f}" for limit in prediction.speedup_range or ())
    verdict = _VERDICTS[prediction.covers(score.speedup)]
    step_cells = [predicted, f"{measured_ms:.1f}", error]
    speedup_cells = [expected, limits, _speedup_text([score]), verdict]
    return [str(score.run.link), str(score.run.seed), *step_cells, *speedup_cells]


def prediction_table(results: Results) -> str:
    header = ["link", "seed", "predicted step, ms", "measured step, ms", "error"]
    header += ["expected speed-up", "printed range", "measured speed-up", "in the range"]
    scores = [one for _, arm, scores in _cells(results) if arm == AUTO for one in scores]
    return _markdown(header, map(_prediction_row, scores))


def _choice_text(choice: Json) -> str:
    if choice.get("delay"):
        method = f"interval {choice['every_steps']}, delay {choice['delay']}"
    elif choice.get("bits"):
        method = f"all-reduce in {choice['bits']} bits"
    else:
        method = "all-reduce in bfloat16" if choice.get("precision") else "all-reduce"
    return f"{choice.get('at_step', 0)}: {method}"


def _waiting_text(workers: list[Json]) -> str:
    measured = [worker for worker in workers if worker.get("waiting_seconds") is not None]
    return ", ".join(f"{one['waiting_seconds'] / one['seconds']:.1%}" for one in measured)


def choice_table(results: Results) -> str:
    """It needs no runs of one worker."""
    header = ["link", "seed", "choices, by step", "printed goodput"]
    header += ["waiting, by worker", "emulation, share of a core"]
    rows = []
    for link in LINKS:
        for run, outcome in results.select(arm=AUTO, link=link, only_timed=False).items():
            workers = outcome.details["workers"]
            goodput = Prediction.parse(outcome.messages).goodput
            row = [
                str(link),
                str(run.seed),
                "; ".join(map(_choice_text, workers[0]["choices"])),
                "" if goodput is None else f"{goodput:.2f}",
                _waiting_text(workers),
                f"{outcome.details['emulation_seconds'] / workers[0]['seconds']:.1%}",
            ]
            rows.append(row)
    return _markdown(header, rows)


def one_worker_table(results: Results) -> str:
    rows = []
    for steps, lr in sorted({(run.steps, run.lr) for run in results.select(arm=ALONE)}):
        outcomes = results.select(arm=ALONE, steps=steps, lr=lr).values()
        seconds = Spread([outcome.seconds for outcome in outcomes])
        losses = _loss_spread(outcome.loss for outcome in outcomes)
        rows.append([str(steps), f"{lr:g}", str(len(outcomes)), f"{seconds:.1f}", f"{losses:.3f}"])
    return _markdown(["steps", "learning rate", "seeds", "seconds", "test loss"], rows)


def torchft_table(results: Results) -> str:
    rows = []
    for link in LINKS:
        scores = speedups.all_scores(results, TORCHFT, link)
        chosen = speedups.best_variant(results, TORCHFT, link)
        for one in scores:
            if one.run.seed != results.setup["first_seed"]:
                continue
            row = [
                str(link),
                f"`{json.dumps(one.outcome.settings)}`",
                f"{one.outcome.loss:.3f}",
                f"{one.relative_time:.2f}",
                _speedup_text([one]),
                "yes" if one.run.variant == chosen else "",
            ]
            rows.append(row)
    return _markdown(["link", "settings", "test loss", "relative time", "speed-up", "chosen"], rows)


def settings_table(results: Results) -> str:
    rows = []
    for link, arm, scores in _cells(results):
        first = scores[0]
        settings = f"`{json.dumps(first.outcome.settings)}`"
        row = [LABELS[arm], link.layout, f"{first.run.lr:.3g}", settings]
        if row not in rows:
            rows.append(row)
    return _markdown(["system", "layout", "learning rate", "settings"], rows)


def failure_table(results: Results) -> str:
    rows = [[str(run), reason.splitlines()[0]] for run, reason in results.failures.items()]
    return _markdown(["run", "failure"], rows)
