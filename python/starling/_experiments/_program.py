"""Runs the program `starling` as a child, relays its output and passes interrupts on.

A run is never part of the caller's process, because it replaces its process, takes signals and
exits by itself. Its text is only shown. Progress, the directory and errors come as JSON events
(docs/cli.md).
"""

import collections
import json
import os
import re
import selectors
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from starling._base import _installation, _warnings
from starling._base._errors import ConfigError, Error, RunError
from starling._plugins import _parts

# In a process group of its own, the child gets a terminal's or Jupyter's interrupt only from us: a
# second one would end it without a checkpoint. It stops cleanly if we die, as in a kernel restart.
_DETACH = """
import ctypes, os, signal, sys
os.setpgid(0, 0)
ctypes.CDLL(None).prctl(1, signal.SIGTERM)  # PR_SET_PDEATHSIG
if os.getppid() == int(sys.argv[1]):
    try:
        os.execvp(sys.argv[2], sys.argv[2:])
    except OSError as error:
        sys.exit(f"starling: cannot start {sys.argv[2]}: {error.strerror}")
"""
_EVENT = re.compile(rb'\x1e(\{"event":[^\x1e\n]*)\n')
# Notes that a result may not be what was asked for, which `quiet` must not hide.
_WARNING = re.compile(r"note: ((the override of|stored runs have no record of) .*)")
_USAGE_EXIT_CODE = 2


class Outcome(NamedTuple):
    """The exit code, result directory and output of a finished child process."""

    code: int  # negative for a signal
    directory: Path | None  # of the results that it has reported
    output: str  # its last lines
    errors: list[str]  # the messages that it has reported

    def error(self) -> Error:
        """Returns the exception for a failure, with the program's own message."""
        text = "\n".join(self.errors or self.output.splitlines()[-20:])
        if self.code < 0:
            text = f"ended by signal {-self.code} ({signal.strsignal(-self.code)})\n{text}"
        kind = ConfigError if self.code == _USAGE_EXIT_CODE else RunError
        return kind(text.strip() or f"starling ended with exit code {self.code}")


class _Output:
    """Collects the program's events and lines, and shows the lines unless `quiet`."""

    def __init__(self, quiet: bool) -> None:
        self.directory: Path | None = None
        self.errors: list[str] = []
        self.last_lines: collections.deque[str] = collections.deque(maxlen=200)
        self._quiet = quiet
        # A notebook's cell can redraw a line, although it is no terminal.
        self._live = not quiet and (
            sys.stdout.isatty() or type(sys.stdout).__module__.startswith("ipykernel")
        )
        self._progress_width = 0  # of a progress line that the next one replaces
        # Progress is shown when its line arrives, which keeps it in order with the other lines.
        self._announced: dict[str, tuple[int, int]] = {}

    def take_events(self, data: bytes) -> bytes:
        """Records the complete events in `data`, and returns the rest."""
        return _EVENT.sub(self._take_event, data)

    def _take_event(self, match: re.Match[bytes]) -> bytes:
        try:
            event = json.loads(os.fsdecode(match[1]))
            if event["event"] == "progress":
                self._announced[event["text"]] = event["step"], event["steps"]
            elif event["event"] == "results":
                self.directory = Path(event["directory"]).absolute()
            elif event["event"] == "error" and event["message"] not in self.errors:
                self.errors.append(event["message"])
        except (ValueError, KeyError):  # mixed with the output of another process
            return match[0][1:]
        return b""

    def add(self, line: str) -> None:
        progress = self._announced.pop(line, None)
        if not progress:
            self.last_lines.append(line)
        if self._quiet:
            if warning := _WARNING.match(line):
                _warnings.warn(warning[1])
            return
        if progress and self._live:
            step, total = progress
            filled = 10 * min(step, total) // max(total, 1)
            text = f"[{'#' * filled:.<10}] {line}"
            if sys.stdout.isatty():
                text = text[: shutil.get_terminal_size().columns - 1]
            print("\r" + text.ljust(self._progress_width), end="", flush=True)
            self._progress_width = len(text)
        else:
            self.end_line()
            shown = line.encode(errors="surrogateescape").decode(errors="replace")
            encoding = getattr(sys.stdout, "encoding", None) or "utf-8"
            print(shown.encode(encoding, "replace").decode(encoding), flush=True)

    def end_line(self) -> None:
        if self._progress_width:
            print(flush=True)
        self._progress_width = 0


def _environment(events_fd: int) -> dict[str, str]:
    variables = dict(os.environ, STARLING_EVENTS_FD=str(events_fd))
    variables[_parts.WITHOUT_FILE_VARIABLE] = " ".join(_parts.without_file)
    variables.pop("BUILD_WORKING_DIRECTORY", None)  # Paths are relative to os.getcwd().
    variables.setdefault("PYTHONUNBUFFERED", "1")
    # The child writes to a pipe, and cannot see how wide its tables may be.
    variables.setdefault("COLUMNS", str(shutil.get_terminal_size().columns))
    # The user's files run in this Python, also if its environment was never activated.
    python_folder = os.path.dirname(sys.executable)
    path = os.environ.get("PATH", os.defpath)
    if shutil.which("python3", path=path) != os.path.join(python_folder, "python3"):
        variables["PATH"] = python_folder + os.pathsep + path
    return variables


class _Child:
    """The program's child process, with the pipes for its output and its events."""

    def __init__(self, arguments: list[str], output: _Output) -> None:
        command = [*_installation.command(), *arguments]
        read_fd, write_fd = os.pipe()
        self.events = open(read_fd, "rb", buffering=0)
        try:
            os.set_blocking(read_fd, False)
            self.process = subprocess.Popen(
                [sys.executable, "-ISc", _DETACH, str(os.getpid()), *command],
                env=_environment(write_fd),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                pass_fds=[write_fd],
            )
        except BaseException:
            self.events.close()
            raise
        finally:
            os.close(write_fd)
        self._output = output
        self._selector = selectors.PollSelector()
        self._unfinished: dict[int, bytes] = {}
        self._unfinished_event = b""
        for stream in filter(None, [self.process.stderr, self.process.stdout]):
            self._selector.register(stream, selectors.EVENT_READ)

    def _read_events(self) -> None:
        data = self._unfinished_event + (self.events.read() or b"")
        self._unfinished_event = self._output.take_events(data)

    def relay(self) -> int:
        """Passes lines on until the program ends. It may be interrupted and called again."""
        while self._selector.get_map():
            # A process that the user's code has left behind may keep the pipes open.
            has_ended = self.process.poll() is not None
            ready = self._selector.select(0 if has_ended else 0.2)
            if has_ended and not ready:
                break
            for key, _ in ready:
                chunk = os.read(key.fd, 1 << 16)
                self._read_events()  # The program sends them before the lines that they announce
                # The events of worker processes come among their text.
                text = self._output.take_events(self._unfinished.pop(key.fd, b"") + chunk)
                *lines, rest = text.split(b"\n")
                if chunk:
                    self._unfinished[key.fd] = rest
                else:
                    self._selector.unregister(key.fileobj)
                    if rest:
                        lines.append(rest)
                for line in lines:
                    self._output.add(os.fsdecode(line))
        code = self.process.wait()
        self._read_events()
        return code


def call(arguments: list[str], quiet: bool = True) -> Outcome:
    """Runs the program to its end.

    The first KeyboardInterrupt lets it write a checkpoint, the second ends it at once, and the
    third kills it. The exception is raised when it has ended.
    """
    output = _Output(quiet)
    try:
        child = _Child(arguments, output)
    except (OSError, ValueError) as error:
        raise ConfigError(f"cannot start starling with these arguments: {error}") from None
    interrupts = 0
    with child.events, child.process:
        try:
            while True:
                try:
                    code = child.relay()
                    break
                except KeyboardInterrupt:
                    interrupts += 1
                    child.process.send_signal(signal.SIGINT if interrupts < 3 else signal.SIGKILL)
        except BaseException:
            child.process.terminate()
            raise
    output.end_line()
    if interrupts:
        if output.directory:
            raise KeyboardInterrupt(
                f"starling.load({str(output.directory)!r}) has the results so far"
            )
        raise KeyboardInterrupt
    return Outcome(code, output.directory, "\n".join(output.last_lines), output.errors)
