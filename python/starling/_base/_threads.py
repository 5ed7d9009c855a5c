"""Starts threads in code that may also run while Python exits."""

import threading
from collections.abc import Callable


def start_or_call(
    function: Callable[[], object], name: str | None = None, is_daemon: bool = True
) -> Callable[[float | None], None]:
    """Runs `function` in a new thread, and returns a function that joins it within some seconds.

    The first releases of Python 3.12 start no thread in an exit handler, so there it runs at once.
    """
    thread = threading.Thread(target=function, name=name, daemon=is_daemon)
    try:
        thread.start()
    except RuntimeError:
        function()
        return lambda _: None
    return thread.join
