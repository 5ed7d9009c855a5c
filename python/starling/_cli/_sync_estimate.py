"""The flags with which `doctor --gpu` predicts what method="auto" would make of a job."""

import argparse
import math
from collections.abc import Callable

from starling._loop._prediction import PlannedJob

_MOST_PARAMETERS = 1e13
_MOST_SITES = 1024


def _number_above(least: float) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not least < float(text) < math.inf:
            raise argparse.ArgumentTypeError(f"{text} is not a finite number above {least:g}")
        return float(text)

    return number


def add_flags(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group('a prediction for method="auto", in place of the checks')
    positive = _number_above(0)
    group.add_argument("--parameters", type=positive, help="that are trained, such as 1e9")
    group.add_argument("--step_seconds", type=positive, help="of one optimizer step at a site")
    group.add_argument("--mbit", type=positive, help="the slowest site's uplink, in Mbit/s")
    group.add_argument("--round_trip_ms", type=positive, default=100, help="default: 100")
    group.add_argument("--sites", type=int, default=2, help="default: 2")
    group.add_argument("--site_gpus", type=int, default=1, help="the GPUs of a site; default: 1")
    group.add_argument("--steps", type=int, default=0, help="the length of the run, if known")


def is_requested(parser: argparse.ArgumentParser, options: argparse.Namespace) -> bool:
    given = [options.parameters, options.step_seconds, options.mbit]
    if any(given) and not all(given):
        parser.error("a prediction needs --parameters, --step_seconds and --mbit")
    if all(given) and (options.parameters > _MOST_PARAMETERS or options.sites > _MOST_SITES):
        parser.error(
            f"a prediction takes up to {_MOST_PARAMETERS:g} parameters and {_MOST_SITES} sites"
        )
    if options.sites < 2 or options.site_gpus < 1 or not 0 <= options.steps < 1 << 50:
        parser.error("--sites is at least 2, --site_gpus at least 1, and --steps a count of steps")
    return all(given)


def planned_job(options: argparse.Namespace) -> PlannedJob:
    return PlannedJob(*(getattr(options, name) for name in PlannedJob.__annotations__))
