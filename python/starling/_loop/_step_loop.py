"""steps(): settles a run's first step, and yields the steps of whatever trains the model."""

import contextlib
import functools
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import cast

from starling._loop import _discovery, _first_step
from starling._loop._synchronous import SynchronousTraining
from starling._loop._trainings import Trainings
from starling._method._state_transfer import check_share
from starling._method.plan._run_length import check_total, known_steps
from starling._stepping._mode import no_step_error
from starling._stepping._schedulers import with_schedulers
from starling._stepping._steps import Idling


def _begin(trainings: Trainings, total: int, start: int | None) -> None:
    check_total(total)
    trainings.allow_local_steps()
    had_started = bool(trainings.started)
    counting = trainings.start_for_steps()
    counters: list[_first_step.Training] = [*trainings.started]
    if isinstance(counting, SynchronousTraining):
        counting.begin_loop()
        counting.stages.set_run_steps(known_steps(total))
        counters = [counting]
    elif not had_started:
        trainings.stop.hand_to(counting.session)
    plain = trainings.plain_all_reduce
    warns = trainings.base.mesh.is_first
    _first_step.settle(counters, trainings.all_optimizers(), total, start, plain is None, warns)
    if plain is not None:
        plain.check_first_step(start, _discovery.current(_discovery.find_optimizers(trainings)))


def steps(
    trainings: Trainings,
    total: int,
    start: int | None,
    share: Iterable[object],
    find_schedulers: bool,
    idling: Idling,
) -> Iterator[int]:
    """Checks the arguments and starts the trainings at once, in a collective call."""

    def of_engine(objects: Iterable[object]) -> Iterator[int]:
        assert trainings.first is not None
        if find_schedulers:
            objects = with_schedulers(trainings.first.session, objects)
        numbers = trainings.first.steps(total, objects, idling)
        return numbers if idling.is_yielded else _ending_with_average(trainings, numbers, total)

    _begin(trainings, total, start)
    if trainings.synchronous is None:
        return of_engine(share)
    objects = check_share(share, is_sent=False)
    return _from_all_reduce_on(trainings, total, functools.partial(of_engine, objects))


def _from_all_reduce_on(
    trainings: Trainings, total: int, of_recipe: Callable[[], Iterator[int]]
) -> Iterator[int]:
    while (synchronous := trainings.synchronous) is not None and synchronous.steps_made < total:
        trainings.follow_stage(may_communicate=True)
        if trainings.synchronous is not None:
            with synchronous.iteration() as step:
                yield step
            if trainings.synchronous is not None and synchronous.steps_made == step:
                raise no_step_error(step)
    if synchronous is None:
        yield from of_recipe()
    elif 0 < synchronous.steps_made == total and not synchronous.is_in_join:
        synchronous.end_with_average()


def _ending_with_average(trainings: Trainings, numbers: Iterator[int], total: int) -> Iterator[int]:
    """Makes each optimizer's last update end with the average, which is the run's result.

    Inside join() no worker knows which update is the last of all.
    """

    def set_last_iteration(is_last: bool) -> None:
        for training in trainings.started:
            training.set_last_iteration(is_last)

    if trainings.step < total:
        for training in trainings.started:
            training.averager.undo_final()
    with contextlib.closing(cast(Generator[int, None, None], numbers)):
        try:
            for step in numbers:
                set_last_iteration(step + 1 >= total and not trainings.is_in_join)
                yield step
        finally:
            set_last_iteration(False)
    # An optimizer may have rested in the last iteration, or the checkpoint was of the end.
    if 0 < trainings.step == total and not (trainings.is_in_join or trainings.facts.is_elastic):
        for training in trainings.started:
            training.end_with_average()
