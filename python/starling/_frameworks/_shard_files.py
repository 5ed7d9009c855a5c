"""The workers' states beside a framework's checkpoint of a model under FSDP2.

The framework saves and loads the plain torch optimizers, so its checkpoint needs no Starling and
fits any number of shards. Each process adds a file with the method's state for its shard.
"""

import contextlib
import math
import os
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch
import torch.distributed as dist

from starling._base import _warnings
from starling._frameworks import _worker_files
from starling._loop._handle import as_plain_optimizer, checksum, unwrapped_optimizer


@contextlib.contextmanager
def plain_optimizers(optimizers: Iterable[torch.optim.Optimizer]) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for optimizer in optimizers:
            stack.enter_context(as_plain_optimizer(unwrapped_optimizer(optimizer)))
        yield


class ShardFiles:
    """The files of one checkpoint, for a job whose workers have `shards` processes each."""

    def __init__(
        self,
        path_of: Callable[[int], str],
        optimizers: Iterable[torch.optim.Optimizer],
        shards: int,
    ) -> None:
        self._path_of = path_of
        self._optimizers = [*map(unwrapped_optimizer, optimizers)]
        self._shards = shards

    def _model_checksum(self) -> float:
        groups = [group for optimizer in self._optimizers for group in optimizer.param_groups]
        return sum(checksum(parameter) for group in groups for parameter in group["params"])

    def content(self, gradient_group: "dist.ProcessGroup | None") -> dict[str, Any]:
        """Returns what this process saves. The model must be as the framework saves it."""
        states = [optimizer.state_dict() for optimizer in self._optimizers]
        # The framework saves one worker's, which are those of all that average their gradients.
        sharing = self._shards if gradient_group is None else gradient_group.size()
        has_moments = dist.get_world_size() > sharing
        if not has_moments:
            states = [{**state, "state": {}} for state in states]
        return {
            "optimizers": states,
            "shards": self._shards,
            "has_moments": has_moments,
            "model_checksum": self._model_checksum(),
        }

    def saving(self, content: dict[str, Any]) -> contextlib.AbstractContextManager[None]:
        """The framework writes its own files inside."""
        file = self._path_of(dist.get_rank())
        os.makedirs(os.path.dirname(file), exist_ok=True)
        return _worker_files.replacing(file, content)

    def _read(self, read: _worker_files.Reader) -> tuple[dict[str, Any] | None, bool]:
        """Returns the best file's content, and whether it is this process's own."""
        rank = dist.get_rank()
        for source in rank, rank % self._shards, 0:
            content = _worker_files.read_worker_state(self._path_of(source), read)
            if isinstance(content, dict) and "shards" in content:
                return content, source == rank and content["shards"] == self._shards
        return None, False

    def _is_of_other_model(self, content: dict[str, Any]) -> bool:
        if math.isclose(content["model_checksum"], self._model_checksum(), abs_tol=1e-6):
            return False
        _warnings.warn(
            f"{self._path_of(dist.get_rank())} was saved with another model than its checkpoint "
            "holds, so it is ignored, and the method starts from the checkpoint's model"
        )
        return True

    def load(
        self, read: _worker_files.Reader, load_plain: Callable[[], object] | None = None
    ) -> bool:
        """Restores the method's state, and returns whether the checkpoint has one.

        `load_plain` loads the framework's optimizer files, unless the caller has done so. It may
        broadcast them, so it runs only if a process lacks its own moments.
        """
        content, is_own = self._read(read)
        is_stale = content is not None and is_own and self._is_of_other_model(content)
        has_moments = bool(content and is_own and content["has_moments"])
        answers = [(False, False)] * dist.get_world_size()
        dist.all_gather_object(answers, (is_stale, has_moments))
        are_stale, have_moments = zip(*answers, strict=True)
        if load_plain is not None and (any(are_stale) or not all(have_moments)):
            with plain_optimizers(self._optimizers):
                load_plain()
        if content is None or any(are_stale):
            return False
        for optimizer, saved in zip(self._optimizers, content["optimizers"], strict=True):
            if not has_moments:
                with as_plain_optimizer(optimizer):
                    saved["state"] = optimizer.state_dict()["state"]
            optimizer.load_state_dict(saved)
        return True
