"""The process of the site on the host: how the doctor controls it, and its main program."""

import contextlib
import multiprocessing
import os
import pickle
import signal
import subprocess
import sys
import threading
import warnings
from collections.abc import Callable, Iterator
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

import torch.distributed as dist

from starling._base._errors import RunError

# These would make the partner a part of the doctor's job.
_LAUNCHER_VARIABLES = (
    "GROUP_",
    "LOCAL_",
    "MASTER_",
    "OMPI_",
    "PMI",
    "RANK",
    "ROLE_",
    "SLURM_",
    "STARLING_SITE_HOST",
    "TORCHELASTIC_",
    "WORLD_SIZE",
)
_MAIN = "from starling._cli.doctor._partner import serve; serve()"
_QUOTED_LINES = 20
_EXIT_SECONDS = 10


class Channel:
    """One end of the pipe between the doctor and its partner."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    def send(self, value: object) -> None:
        # Connection.send would put tensors into shared memory.
        self._connection.send_bytes(pickle.dumps(value))

    def receive(self, timeout: float | None = None) -> Any:
        if not self._connection.poll(timeout):
            raise RunError(f"the site on the host has not answered for {timeout} s")
        return pickle.loads(self._connection.recv_bytes())

    @contextlib.contextmanager
    def turn(self) -> Iterator[None]:
        """The partner's side of `PartnerProcess.give_turn`."""
        self.receive()
        yield
        self.send(None)

    def close(self) -> None:
        self._connection.close()


def _environment() -> dict[str, str]:
    kept = {k: v for k, v in os.environ.items() if not k.startswith(_LAUNCHER_VARIABLES)}
    return kept | {
        "CUDA_VISIBLE_DEVICES": "",
        "GLOO_SOCKET_IFNAME": "lo",
        "PYTHONPATH": os.pathsep.join(map(os.path.abspath, sys.path)),
    }


class PartnerProcess:
    """Starts the process, which keeps its output in `folder`."""

    def __init__(self, folder: Path) -> None:
        own_end, other_end = multiprocessing.Pipe()
        self._channel = Channel(own_end)
        self._log = folder / "partner.log"
        with other_end, self._log.open("wb") as log:
            self._process = subprocess.Popen(
                [sys.executable, "-c", _MAIN, str(other_end.fileno())],
                cwd=folder,
                env=_environment(),
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                pass_fds=[other_end.fileno()],
            )

    @property
    def has_ended(self) -> bool:
        return self._process.poll() is not None

    def failure(self) -> RunError:
        """Describes a process that has ended or has closed its pipe."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(_EXIT_SECONDS)
        lines = self._log.read_text(errors="replace").splitlines()[-_QUOTED_LINES:]
        heading = f"the site on the host has ended with code {self._process.returncode}"
        return RunError("\n".join([heading, *lines]))

    def _send(self, value: object) -> None:
        try:
            self._channel.send(value)
        except OSError as error:
            raise self.failure() from error

    def receive(self, timeout: float) -> Any:
        try:
            return self._channel.receive(timeout)
        except (EOFError, OSError) as error:
            raise self.failure() from error

    def start(self, work: Callable[..., object], site: str) -> None:
        self._send((work, site))

    def give_turn(self, timeout: float) -> None:
        self._send(None)
        self.receive(timeout)

    def close(self) -> None:
        self._process.kill()
        self._process.communicate()
        self._channel.close()


def _exit_with_the_doctor() -> None:
    """A site would wait for the other one forever."""
    os.read(sys.stdin.fileno(), 1)
    os.kill(os.getpid(), signal.SIGKILL)


def serve() -> None:
    """Does the work that arrives, and answers with its results."""
    threading.Thread(target=_exit_with_the_doctor, daemon=True).start()
    warnings.simplefilter("ignore")
    channel = Channel(Connection(int(sys.argv[1])))
    dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
    while True:
        work, site = channel.receive()
        channel.send(work(site, channel))
