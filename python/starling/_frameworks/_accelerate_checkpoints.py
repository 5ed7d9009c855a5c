"""Adds the workers' own states to Accelerate's save_state() and load_state()."""

import contextlib
import functools
import inspect
import os
from typing import TYPE_CHECKING, Any

from starling._frameworks import _worker_files
from starling._frameworks._accelerator import averaged_for
from starling._frameworks._shard_files import ShardFiles, plain_optimizers
from starling._frameworks._snapshot import snapshot
from starling._frameworks.sites._site import to_average_for_saving
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle, has_outdated_record, unwrapped_optimizer

if TYPE_CHECKING:
    from accelerate import Accelerator


def _reader(
    input_dir: object = None, load_kwargs: dict[str, Any] | None = None, *_: object, **__: object
) -> _worker_files.Reader:
    """Takes the arguments of load_state(), and reads files as that call does."""
    from accelerate.utils import load

    return functools.partial(load, **{**(load_kwargs or {}), "map_location": "cpu"})


def _states_of_process_0(folder: str, count: int, read: _worker_files.Reader) -> list[Any]:
    names = [f"optimizer_{i}.bin" if i else "optimizer.bin" for i in range(count)]
    return [read(os.path.join(folder, name)) for name in names]


def _load_worker_file(accelerator: "Accelerator", folder: str, read: _worker_files.Reader) -> None:
    file = _worker_files.in_folder(folder, accelerator.process_index)
    states = _worker_files.read_worker_state(file, read)
    if states is None:
        return
    rank0_states = _states_of_process_0(folder, len(accelerator._optimizers), read)
    if has_outdated_record(rank0_states):  # A job without Starling has saved to this folder since.
        return
    worker_steps = _worker_files.steps_in(states)
    rank0_steps = _worker_files.steps_in(rank0_states)
    if _worker_files.is_of_replica(states):
        _worker_files.restore_replica(file, states, rank0_states)
        states = rank0_states
    elif worker_steps != rank0_steps:
        _worker_files.warn_of_steps(file, worker_steps, rank0_steps)
        # Workers match their loads by counting them, so none may skip one.
        states = rank0_states
    for optimizer, state in zip(accelerator._optimizers, states, strict=True):
        unwrapped_optimizer(optimizer).load_state_dict(state)


def checkpoint_each_worker(accelerator: "Accelerator", wrappers: list[DataParallel]) -> None:
    """Adds each worker's state to save_state() and load_state(), which cover only process 0."""
    loaded_folders: list[str] = []
    original_save = accelerator.save_state
    original_load = accelerator.load_state
    save_stack: contextlib.ExitStack | None = None

    def have_worker_state() -> bool:
        return any(TrainingHandle(wrapper).has_worker_state for wrapper in wrappers)

    def averaged() -> contextlib.AbstractContextManager[None]:
        models = to_average_for_saving(wrappers) if have_worker_state() else []
        return averaged_for("accelerator.save_state()", models)

    def save(_: object, weights: list[dict[str, Any]], folder: str) -> None:
        if not have_worker_state():
            return
        with contextlib.ExitStack() as stack:
            if save_stack is None:  # The call has not come through save_state below.
                stack.enter_context(averaged())
                weights[:] = snapshot(weights)  # They share the models' memory.
            states = [optimizer.state_dict() for optimizer in accelerator._optimizers]
        file = _worker_files.in_folder(folder, accelerator.process_index)
        content = _worker_files.of_replica(states) or states
        with contextlib.ExitStack() as hook_stack:
            (save_stack or hook_stack).enter_context(_worker_files.replacing(file, content))

    @functools.wraps(original_save)
    def save_state(*arguments: Any, **options: Any) -> Any:
        nonlocal save_stack
        # The average comes first: Accelerate deletes old checkpoints before it calls any hook.
        with averaged():
            try:
                with contextlib.ExitStack() as save_stack:
                    return original_save(*arguments, **options)
            finally:
                save_stack = None

    @functools.wraps(original_load)
    def load_state(*arguments: Any, **options: Any) -> Any:
        result = original_load(*arguments, **options)
        _load_worker_file(accelerator, loaded_folders.pop(), _reader(*arguments, **options))
        if accelerator._starling_site:
            accelerator._starling_site.after_load()
        return result

    accelerator.register_save_state_pre_hook(save)
    accelerator.register_load_state_pre_hook(lambda _, folder: loaded_folders.append(folder))
    accelerator.load_state = load_state
    # A script's override may move or upload the folder, which must be complete by then.
    if inspect.ismethod(original_save) and original_save.__module__.startswith("accelerate."):
        accelerator.save_state = save_state


def checkpoint_each_shard(accelerator: "Accelerator", wrappers: list[DataParallel]) -> None:
    """As `checkpoint_each_worker`, under FSDP2. Only a hook learns a checkpoint's folder."""
    original_save = accelerator.save_state
    original_load = accelerator.load_state
    folders: list[str] = []

    def path_of(rank: int) -> str:
        return _worker_files.in_folder(folders[-1], rank)

    def files() -> ShardFiles:
        shards = TrainingHandle(wrappers[0]).in_worker.processes
        return ShardFiles(path_of, accelerator._optimizers, shards)

    @functools.wraps(original_save)
    def save_state(*arguments: Any, **options: Any) -> Any:
        def save_own(_models: object, _weights: object, folder: str) -> None:
            folders.append(folder)
            with files().saving(content):
                pass

        with averaged_for("accelerator.save_state()", to_average_for_saving(wrappers)):
            content = files().content(TrainingHandle(wrappers[0]).gradient_group())
            with (
                accelerator.register_save_state_pre_hook(save_own),
                plain_optimizers(accelerator._optimizers),
            ):
                return original_save(*arguments, **options)

    @functools.wraps(original_load)
    def load_state(*arguments: Any, **options: Any) -> Any:
        with plain_optimizers(accelerator._optimizers):
            result = original_load(*arguments, **options)
        files().load(_reader(*arguments, **options))
        for wrapper in wrappers:
            TrainingHandle(wrapper).after_checkpoint()
        return result

    accelerator.register_load_state_pre_hook(lambda _, folder: folders.append(folder))
    accelerator.save_state = save_state
    accelerator.load_state = load_state
