"""A training under method="auto" in one job, which changes its method with the model's stage."""

import contextlib
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, cast

import torch

from starling._auto._saved_stages import SavedStages
from starling._auto._stages import AgreedUpdate, AutoStages
from starling._base import _torch_internals
from starling._base.gpu._pieces import on_host
from starling._checkpoints import _saved_state
from starling._ddp._replicas import ANY_OPTIMIZER, StepRequest, UpdateReason
from starling._loop._training import Training
from starling._method.engine._session import Session
from starling._method.engine._state_reconciler import LoadedWeights
from starling._method.engine._stepper import Phase
from starling._method.engine._tokens import checked_count
from starling._method.plan import _engine_state
from starling._method.plan._options import Options
from starling._method.plan._run_length import known_steps
from starling._method.plan._stages import Method, Stage
from starling._model import _hooks
from starling._model._parameters import checksum, local
from starling._stepping._steps import Idling

_FIRST_STAGE = Stage(0, Method.EXACT)
_STEPS_BETWEEN_COMPARISONS = 128


class _LoadedState(NamedTuple):
    """A state of another stage. The change is collective, and a load need not be."""

    state: Mapping[str, Any]
    stage: Stage  # of the training that has saved it
    saved: SavedStages


def _is_same_training(stage: Stage, other: Stage) -> bool:
    if stage.method.is_all_reduce:
        return other.method.is_all_reduce
    return (stage.method, stage.offloads) == (other.method, other.offloads)


class StagedModel:
    """The stages of a model, and the trainings of its optimizers in an order that all share."""

    def __init__(self, stages: AutoStages) -> None:
        self.stages = stages
        self.trainings: list[StagedTraining] = []

    def follow_loads(self) -> None:
        for training in self.trainings:
            training.follow_load()

    def skip_step(self, trainings: list["StagedTraining"]) -> None:
        """Takes part in the updates of `trainings`, in the order in which the others make them."""
        intent = self.stages.replicas.intent_to_skip()
        remaining = list(trainings)
        while remaining:
            update = self.stages.agree_on_update(intent)
            is_open = update.optimizer == ANY_OPTIMIZER
            training = remaining[0] if is_open else self.trainings[update.optimizer]
            remaining = [other for other in remaining if other is not training]
            training.take_part(update)

    def follow_until_all_finish(self) -> None:
        """Makes the updates of the processes that still have batches, at the end of join()."""
        self.stages.replicas.intent_to_skip()
        skipped = 0
        while not (update := self.stages.agree_on_update(UpdateReason.FINISHED)).have_all_finished:
            number = update.optimizer
            if number == ANY_OPTIMIZER:  # All others are in skip_step().
                number = skipped % len(self.trainings)
                skipped += 1
            self.trainings[number].take_part(update)


class StagedTraining(Training):
    """Begins as all-reduce. `options` are the script's, and `session` has those of that stage."""

    def __init__(self, session: Session, options: Options, model: StagedModel) -> None:
        self._options = options
        self._model = model
        self._stage = _FIRST_STAGE
        self._loaded: _LoadedState | None = None
        self._tokens: float | None = None  # of this step, if the script gives any
        self._steps_since_load = 0
        super().__init__(session)
        model.trainings.append(self)
        self.on_close(lambda: self._model.trainings.remove(self))
        if session.comm.orders_streams:
            for root in _hooks.roots_of(session.model):
                hook = _torch_internals.before_save(root, _hooks.weakly(self._before_save))
                self.on_close(hook.remove)

    def _before_save(self, *_: object) -> None:
        self._stages.before_save()

    def move_to(self, model: StagedModel) -> None:
        self._model.trainings.remove(self)
        self._model = model
        model.trainings.append(self)

    @property
    def _stages(self) -> AutoStages:
        return self._model.stages

    @property
    def _optimizer(self) -> torch.optim.Optimizer:
        assert self.session.optimizer is not None
        return self.session.optimizer

    @property
    def has_deferred_load(self) -> bool:
        return self._loaded is not None

    @property
    def _is_first(self) -> bool:
        return self._model.trainings[0] is self

    def _steps_differ(self) -> bool:
        return True  # Any step may change the stage.

    def _make_step(self, scale: torch.Tensor | None, found_inf: torch.Tensor | None) -> None:
        self.session.check_usable()
        if self.stepper.phase is Phase.AVERAGED:
            super()._make_step(scale, found_inf)  # It refuses.
        self._model.follow_loads()
        steps = self.stepper.steps
        is_power_of_two = steps & (steps - 1) == 0
        is_due = steps % _STEPS_BETWEEN_COMPARISONS == 0 or is_power_of_two
        request = StepRequest(
            number=self._model.trainings.index(self),
            optimizer=self._optimizer,
            found_inf=found_inf,
            compares_weights=is_due or self._steps_since_load == 0,
            is_first=self._steps_since_load == 0,
        )
        with torch.no_grad():
            self._update(self._stages.agree_on_update(request), scale, found_inf)

    def take_part(self, update: AgreedUpdate) -> None:
        """Makes an update for which this process has no gradient of its own."""
        self.session.check_usable()
        with torch.no_grad():
            self._update(update, None, None)

    def _update(
        self, update: AgreedUpdate, scale: torch.Tensor | None, found_inf: torch.Tensor | None
    ) -> None:
        stages = self._stages
        self._follow_stage()
        if not stages.replicas.is_alone:
            with stages.updating(update, self._optimizer, scale) as has_gradient:
                self._step_or_skip(has_gradient, None, None)
        else:
            self._step_or_skip(update.reports[0].intent == UpdateReason.STEP, scale, found_inf)
        sent = stages.replicas.reducer.take_bytes_sent()
        if self._stage.method.is_all_reduce:  # What stays inside a worker does not count.
            self.session.restore_bytes_sent(self.session.bytes_sent + sent)
        self._steps_since_load += 1
        if self._tokens is not None:
            self._tokens = 0
        if self._is_first:
            stages.after_step(update, self.stepper.steps)

    def _step_or_skip(
        self, has_gradient: bool, scale: torch.Tensor | None, found_inf: torch.Tensor | None
    ) -> None:
        if has_gradient:
            super()._make_step(scale, found_inf)
        else:
            self.skip_step()

    def add_tokens(self, tokens: float) -> None:
        if self._stage.method.is_all_reduce or self._loaded is not None:
            self._tokens = (self._tokens or 0) + checked_count(tokens)
        else:
            super().add_tokens(tokens)

    def _follow_stage(self) -> None:
        stages = self._stages
        steps = self.stepper.steps
        if self._is_first:
            stages.before_step(steps)
        stage = stages.current
        if _is_same_training(self._stage, stage):
            return
        # A further optimizer finishes the step in which the stage has changed.
        if steps < stage.at_step and self._model.trainings[0].stepper.steps <= stage.at_step:
            return
        bytes_sent = self.session.bytes_sent
        self._change_to(stage)
        if steps > 0:
            self._resume({}, _saved_state.record_of_change(self.session, steps, bytes_sent), None)
        self._hand_over_tokens()

    def _change_to(self, stage: Stage) -> None:
        old = self.session
        options = self._stages.options_for(self._options, stage)
        trained = old.model, old.optimizer
        syncs = self.mode.syncs
        self._replace_session(
            lambda: Session(options, old.parameters.device, lambda: trained, old.groups)
        )
        self.mode.set_syncs(syncs)
        self._stage = stage

    def _hand_over_tokens(self) -> None:
        if self._tokens is not None and not self._stage.method.is_all_reduce:
            super().add_tokens(self._tokens)
            self._tokens = None

    def steps(self, total: int, share: Iterable[object], idling: Idling) -> Iterator[int]:
        self._stages.set_run_steps(known_steps(total))
        objects = [*share] if isinstance(share, Iterator) else share

        def of_session() -> Generator[int, None, None]:
            steps = super(StagedTraining, self).steps(total, objects, idling)
            return cast(Generator[int, None, None], steps)

        return self._across_stages(of_session, of_session(), total)

    def _across_stages(
        self,
        of_session: Callable[[], Generator[int, None, None]],
        steps: Generator[int, None, None],
        total: int,
    ) -> Iterator[int]:
        session = self.session
        try:
            while True:
                self._model.follow_loads()
                if self.is_open and self.stepper.steps < total:
                    self._follow_stage()
                if self.session is not session:
                    steps.close()
                    session = self.session
                    steps = of_session()
                step = next(steps, None)
                if step is None:
                    return
                yield step
        finally:
            steps.close()

    def average(self, exact: bool = False) -> None:
        if self._stage.method.is_all_reduce and not self.stepper.is_average:
            self.session.check_usable()
            params = self.session.parameters.params
            are_equal = self._stages.are_equal(sum(map(checksum, params)))
            super().average(exact)
            if not are_equal:  # The script has edited the weights of one process.
                with self.session.abort_on_error():
                    self.session.model_sync().mean([*map(local, params)])
        else:
            super().average(exact)

    def _record_of_stages(self) -> dict[str, str]:
        if self._stage.method is Method.PROCESSES:
            return {}
        return {_saved_state.STAGES: self._stages.saved().to_text()}

    def state_dict(self, at_top: bool = False) -> dict[str, Any]:
        if _torch_internals.is_loading_optimizer():  # torch would merge two stages' records.
            return dict(self._torch_state.state_dict())
        if _torch_internals.in_distributed_checkpoint():
            self._model.follow_loads()
        self._stages.before_save()
        if self._loaded is None:
            return super().state_dict(at_top)
        torch_state = dict(self._torch_state.state_dict())
        return _saved_state.with_record_of(self._loaded.state, torch_state, at_top)

    def _stage_of(self, state: Mapping[str, Any]) -> _LoadedState | None:
        """Returns None for a state without a current record of method="auto" or of its recipe."""
        summary = _saved_state.summary_of(state, self._last_record_id)
        if summary is None:
            return None
        if summary.stages:
            saved = SavedStages.from_text(summary.stages)
            stage = saved.stages[-1] if summary.keeps_local_steps else _FIRST_STAGE
            return _LoadedState(state, stage, saved)
        stage = Stage(0, Method.PROCESSES)
        return (
            _LoadedState(state, stage, SavedStages([stage])) if summary.keeps_local_steps else None
        )

    def _resume_from_optimizer(self) -> None:
        state = self._torch_state.state_dict()
        self._loaded = self._stage_of(state)
        if self._loaded is None:
            super()._resume_from_optimizer()
        else:
            del self._optimizer.param_groups[0][_saved_state.KEY]
            self.follow_load()

    def load_state_dict(self, state_dict: dict[str, Any], needs_record: bool = False) -> None:
        if _torch_internals.broadcasts_optimizer():
            state_dict = self._with_record_of_rank_0(state_dict)
        loaded = self._stage_of(state_dict) if isinstance(state_dict, Mapping) else None
        self._loaded = None
        self._steps_since_load = 0
        if loaded is None:
            super().load_state_dict(state_dict, needs_record)
            return
        stages = loaded.stage, loaded.saved.stages[-1], self._stages.current
        if all(_is_same_training(self._stage, stage) for stage in stages):
            super().load_state_dict(state_dict, needs_record)
            self._restore_stages(loaded.saved)
        else:
            self._defer_load(loaded)

    def _with_record_of_rank_0(self, state: dict[str, Any]) -> dict[str, Any]:
        own = on_host(_saved_state.in_first_group(state))
        record = self._stages.connections.job.broadcast_object(own, source=0)
        source = {"param_groups": [{_saved_state.KEY: record}]}
        return _saved_state.with_record_of(source, state, at_top=False)

    def _restore_stages(self, saved: SavedStages) -> None:
        if self._is_first:
            self._stages.restore(saved, self.stepper.steps)

    def _defer_load(self, loaded: _LoadedState) -> None:
        """Restores at once what the script can see: the step, torch's state and the weights."""
        self.session.check_usable()
        self._torch_state.load_state_dict(_saved_state.without_record(loaded.state))
        summary = _saved_state.summary_of(loaded.state, self._last_record_id)
        assert summary is not None
        self.stepper.resume_at(summary.steps, 0)
        parameters = self.session.parameters
        record = loaded.state.get(_saved_state.KEY, {})
        if not self._options.is_module and _engine_state.fits(
            record.get("parameters"), parameters.x
        ):
            LoadedWeights(parameters, record, None).copy_to(parameters)
        self._reconciler.forget_loads()
        self._loaded = loaded

    def follow_load(self) -> None:
        """Completes a deferred load. All processes call it."""
        loaded = self._loaded
        if loaded is None:
            return
        self._loaded = None
        with self._keeping_loaded_weights():
            if not _is_same_training(self._stage, loaded.stage):
                self._change_to(loaded.stage)
            _, record = _saved_state.split_state(loaded.state, self.session, self._last_record_id)
            assert record is not None
            self._resume(self._torch_state.state_dict(), record, None)
        self._restore_stages(loaded.saved)
        self._hand_over_tokens()

    @contextlib.contextmanager
    def _keeping_loaded_weights(self) -> Iterator[None]:
        """starling.Optimizer resumes the saved weights, but the script has loaded others since."""
        if self._options.is_module or not self.has_loaded_weights:
            yield
            return
        params = self.session.parameters.params
        weights = [local(parameter).to("cpu", copy=True) for parameter in params]
        yield
        self._reconciler.before_load()
        for parameter, values in zip(params, weights, strict=True):
            local(parameter).copy_(values)
