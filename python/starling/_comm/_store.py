"""Access to torch.distributed's key-value store, through which a job's processes coordinate.

A blocking Store.wait or Store.get locks the store for this process's other threads, so callers
`poll` instead. Any call raises RuntimeError if the process that hosts the store has exited, and
hangs if that process hangs. `with_timeout` guards against both.

Store.compare_set is avoided: in torch 1.13 it allocates its result without the GIL, which corrupts
Python's heap if another thread runs.
"""

import contextlib
import math
import time
from collections.abc import Callable
from typing import TypeVar

import torch.distributed as dist

from starling._base import _torch_internals
from starling._base._threads import start_or_call

_T = TypeVar("_T")

TIMEOUT_SECONDS = 2.0  # How long the training thread waits for a store that does not answer.


class JobStore:
    """The values and counters under one key prefix of a store, by default the job's."""

    def __init__(self, prefix: str, store: "dist.Store | None" = None) -> None:
        self._prefix = prefix
        self._store: dist.Store = _torch_internals.default_store() if store is None else store
        # torch 1.13 lacks check(), so there a counter beside each value says that it is set.
        self._has_check = hasattr(self._store, "check")

    def _key(self, key: str) -> str:
        return f"{self._prefix}/{key}"

    def scoped(self, prefix: str) -> "JobStore":
        """Returns a view of the keys under a further prefix."""
        return JobStore(self._key(prefix), self._store)

    def as_torch_store(self) -> "dist.Store":
        """Returns the same keys as a store for the rendezvous of a process group."""
        return dist.PrefixStore(self._prefix, self._store)

    def set(self, key: str, value: str) -> None:
        self._store.set(self._key(key), value)
        if not self._has_check:
            self.add(f"{key}/is set")

    def first_of(self, key: str, value: str, callers: int) -> str:
        """Returns the value of the first caller. The last of the `callers` removes the key."""
        if self.add(f"{key}/writers") == 1:
            self.set(key, value)
        elif poll(lambda: self._is_set(key), TIMEOUT_SECONDS, pause=0.001, max_pause=0.1):
            value = self.get_existing(key).decode()
        else:
            raise RuntimeError(f"the first writer of {self._key(key)} has not set it")
        if self.add(f"{key}/readers") == callers:
            for suffix in "", "/is set", "/writers", "/readers":
                self._store.delete_key(self._key(key + suffix))
        return value

    def _is_set(self, key: str) -> bool:
        if self._has_check:
            return self._store.check([self._key(key)])
        return self.count(f"{key}/is set") > 0

    def get(self, key: str) -> str | None:
        """Returns the value without waiting for it, or None if the key is not set."""
        return self.get_existing(key).decode() if self._is_set(key) else None

    def get_existing(self, key: str) -> bytes:
        """Returns the bytes of a key that is known to be set. It would block on any other."""
        return self._store.get(self._key(key))

    def add(self, key: str, amount: int = 1) -> int:
        """Atomically increases a counter, which starts at 0, and returns its new value."""
        return self._store.add(self._key(key), amount)

    def count(self, key: str) -> int:
        """Returns the value of a counter."""
        return self.add(key, 0)


def poll(
    is_done: Callable[[], bool],
    timeout: float = math.inf,
    *,
    pause: float = 0.01,
    max_pause: float | None = None,
) -> bool:
    """Calls `is_done` at least once and until it is true. Returns False after `timeout` seconds.

    With `max_pause`, the pause between calls doubles up to that many seconds.
    """
    deadline = time.monotonic() + timeout
    while not is_done():
        if time.monotonic() > deadline:
            return False
        time.sleep(pause)
        if max_pause is not None:
            pause = min(2 * pause, max_pause)
    return True


def with_timeout(function: Callable[[], _T], seconds: float = TIMEOUT_SECONDS) -> _T | None:
    """Returns the result of `function`, or None if the store is gone or `seconds` have passed.

    A call to the store cannot be interrupted, so `function` runs in a thread that may be abandoned.
    """
    result: _T | None = None

    def call() -> None:
        nonlocal result
        with contextlib.suppress(RuntimeError, ValueError):
            result = function()

    join = start_or_call(call)
    join(seconds)
    return result
