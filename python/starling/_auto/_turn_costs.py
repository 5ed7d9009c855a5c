"""Divides the work of an interval into what each turn costs and what the model's size costs."""

from starling._auto._choice import Job, compression_ms_of, work_ms_of
from starling._method.engine._schedule import AutoSchedule

_USUAL_TURN_MS = 1.0  # of Python, the screening and the transport, until it is measured
_FEWEST_TURNS_TO_MEASURE = 4


def _divided(job: Job, turn_ms: float, turns: int, has_late_correction: bool) -> Job:
    work_ms = work_ms_of(job.recipe.compression_ms, has_late_correction)
    turn_ms = min(turn_ms, work_ms / turns)
    compression_ms = compression_ms_of(work_ms - turns * turn_ms, has_late_correction)
    return job.with_recipe(compression_ms=compression_ms, turn_ms=turn_ms)


def after_probes(job: Job, schedule: AutoSchedule) -> Job:
    """Takes a job whose `compression_ms` has all of the probes' work."""
    turns = schedule.regular.turns(job.recipe.fragments)
    has_late_correction = turns > 1
    work_ms = work_ms_of(job.recipe.compression_ms, has_late_correction)
    turn_ms = schedule.turn_ms or min(_USUAL_TURN_MS, work_ms / turns / 2)
    schedule.set_turn_costs(turn_ms, single_turn_ms=work_ms if turns == 1 else 0)
    return _divided(job, turn_ms, turns, has_late_correction)


def after_window(job: Job, schedule: AutoSchedule) -> Job:
    """Compares the work of many turns with that of the probes' single one, if it has both."""
    running = schedule.regular
    turns = running.turns(job.recipe.fragments)
    if turns >= _FEWEST_TURNS_TO_MEASURE and schedule.single_turn_ms:
        sweeps = work_ms_of(1, has_late_correction=True)
        excess_ms = sweeps * (job.recipe.compression_ms - schedule.single_turn_ms)
        schedule.set_turn_costs(max(0, excess_ms / (turns - sweeps)), schedule.single_turn_ms)
    return _divided(job, schedule.turn_ms, turns, running.delay < running.every_steps)
