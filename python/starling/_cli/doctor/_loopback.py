"""Two sites on this machine: the doctor's own job, and a partner process that has no GPU."""

import contextlib
import itertools
import os
import random
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

import torch.distributed as dist

from starling._base import _installation
from starling._base._errors import RunError
from starling._cli.doctor._partner import PartnerProcess
from starling._loop._training_mixin import TrainingMixin

TIMEOUT_SECONDS = 120
_LOOPBACK = "127.0.0.1"
_PORTS = range(19000, 30000)  # below those that the system picks
_PORTS_BEFORE_LANES = 5
_ATTEMPTS = 100

_T = TypeVar("_T")


def steps_without_average(training: TrainingMixin, count: int) -> Iterator[int]:
    """Stops short of the loop's last step, which would replace the site's weights by the mean."""
    return itertools.islice(training.steps(count + 1), count)


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        try:
            probe.bind((_LOOPBACK, port))
        except OSError:
            return False
    return True


def _first_of_free_ports(count: int) -> int:
    for _ in range(_ATTEMPTS):
        first = random.SystemRandom().choice(_PORTS)
        if all(map(_is_free, range(first, first + count))):
            return first
    raise RunError(f"found no {count} consecutive free TCP ports on {_LOOPBACK}")


class SiteFolders(NamedTuple):
    """The values of site= for one run."""

    own: str
    partner: str


def _write_folders(parent: Path, lanes: int) -> SiteFolders:
    ports_of_site = _PORTS_BEFORE_LANES + lanes
    first = _first_of_free_ports(2 * ports_of_site)
    ports = [first, first + ports_of_site]
    folder = Path(tempfile.mkdtemp(dir=parent))
    command = [*_installation.command(), "sites", f"--out={folder / 'sites'}"]
    command += [f"--store={folder / 'store'}", *(f"{_LOOPBACK}:{port}" for port in ports)]
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    if ended.returncode != 0:
        raise RunError(f"`starling sites` has failed: {ended.stderr.strip()}")
    return SiteFolders(*(str(folder / "sites" / f"{_LOOPBACK}_{port}") for port in ports))


def _from_first_process(make: Callable[[], _T]) -> _T:
    values: list[Any] = [make() if dist.get_rank() == 0 else None]
    dist.broadcast_object_list(values)
    value: _T = values[0]
    return value


@contextlib.contextmanager
def with_variable(name: str, value: str) -> Iterator[None]:
    """Sets an environment variable for a while."""
    previous = os.environ.get(name)
    os.environ[name] = value
    try:
        yield
    finally:
        if previous is None:
            del os.environ[name]
        else:
            os.environ[name] = previous


class Loopback:
    """Pairs this job with a partner, for one run after another. All processes make every call."""

    def __init__(self) -> None:
        self._resources = contextlib.ExitStack()
        # Only the first process has one, from the first run on.
        self._partner: PartnerProcess | None = None

    def _start_run(self, work: Callable[..., object], lanes: int) -> str:
        if self._partner is None:
            self._folder = Path(self._resources.enter_context(tempfile.TemporaryDirectory()))
            self._partner = PartnerProcess(self._folder)
            self._resources.callback(self._partner.close)
        folders = _write_folders(self._folder, lanes)
        self._partner.start(work, folders.partner)
        return folders.own

    @contextlib.contextmanager
    def run(self, work: Callable[..., object], lanes: int) -> Iterator[str]:
        """Has the partner call `work` with its folder and Channel, and yields the own folder."""
        folder = _from_first_process(lambda: self._start_run(work, lanes))
        with with_variable("STARLING_SITE_HOST", _LOOPBACK):  # The user's may name a real host.
            try:
                yield folder
            except RunError as error:
                if self._partner is not None and self._partner.has_ended:
                    raise self._partner.failure() from error
                raise

    def steps(self, training: TrainingMixin, total: int) -> Iterator[int]:
        """As `steps_without_average`, but it raises where that would wait on for the partner."""
        deadline = time.monotonic() + TIMEOUT_SECONDS

        def is_partner_lost() -> bool:
            has_ended = self._partner is not None and self._partner.has_ended
            return has_ended or time.monotonic() > deadline

        steps = steps_without_average(training, total)  # It starts DataParallel's site.
        training.should_stop(is_partner_lost)  # The site asks it while it waits.
        completed = 0
        for step in steps:
            if len(training.members) < 2:
                break
            yield step
            completed += 1
            deadline = time.monotonic() + TIMEOUT_SECONDS
        if completed < total:
            raise RunError(
                f"the two sites on {_LOOPBACK} have made only {completed} of {total} steps together"
            )

    def let_partner_step(self) -> None:
        """Waits while the partner makes a step inside `Channel.turn`."""
        if self._partner is not None:
            self._partner.give_turn(TIMEOUT_SECONDS)

    def result(self) -> Any:
        """Waits for what the partner's work returns."""

        def receive() -> Any:
            assert self._partner is not None
            return self._partner.receive(TIMEOUT_SECONDS)

        return _from_first_process(receive)

    def close(self) -> None:
        self._resources.close()
