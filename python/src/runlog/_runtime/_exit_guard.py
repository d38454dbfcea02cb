"""Keeps user code from ending the host's process by accident, and from keeping that process alive.

A host serves many runs. So `sys.exit()` in one tool must fail only that tool. And a task that ignores its cancel
must not block the shutdown.
"""

import asyncio
import atexit
import signal
import traceback
from typing import Any

from .._errors import exceptions_in

_unfinished: set[object] = set()  # tasks and coroutines that may never end


def is_accident(error: BaseException) -> bool:
    """Returns whether an exception is a failure of user code, and not a request to stop."""
    if isinstance(error, asyncio.CancelledError | KeyboardInterrupt):
        return False
    if isinstance(error, GeneratorExit):
        # When Python closes a coroutine, each frame gets a fresh GeneratorExit. So one whose traceback has several
        # frames was raised by user code.
        return bool(error.__traceback__ and error.__traceback__.tb_next)
    if isinstance(error, SystemExit):
        return not _is_from_signal_handler(error)
    # An exception group is an accident unless it contains a request to stop. Cancels inside it do not count.
    return all(isinstance(one, asyncio.CancelledError) or is_accident(one) for one in exceptions_in(error))


def disown(task: asyncio.Task[Any]) -> None:
    """Lets a task go on, but the end of asyncio.run does not wait for it."""
    if task not in _unfinished:
        keep_alive(task)
        task.add_done_callback(_unfinished.discard)
        asyncio.tasks._unregister_task(task)


def keep_alive(work: object) -> None:
    """Keeps a task or a coroutine from being garbage-collected.

    Python would close it by raising GeneratorExit inside it. A loop that catches everything would then spin for ever.
    """
    _unfinished.add(work)


def _is_from_signal_handler(error: BaseException) -> bool:
    """Returns whether a signal handler has raised an exception. Such an exception surfaces in arbitrary code."""
    handlers = (signal.getsignal(number) for number in signal.valid_signals())
    # A handler can be a `functools.partial`, which has its function in `func`.
    codes = {getattr(getattr(handler, "func", handler), "__code__", None) for handler in handlers}
    return any(frame.f_code in codes for frame, _ in traceback.walk_tb(error.__traceback__))


@atexit.register
def _keep_beyond_exit() -> None:
    """Leaks `_unfinished` on purpose, because Python would otherwise close these coroutines when it exits."""
    if _unfinished:
        import ctypes  # only few programs need it

        ctypes.pythonapi.Py_IncRef(ctypes.py_object(_unfinished))
