"""Keeps user code from ending the process by accident, and from keeping it alive."""

import asyncio
import atexit
import signal
import traceback
from collections.abc import Awaitable
from typing import Any, TypeVar

from .._errors import Exited, exceptions_in

T = TypeVar("T")

_unfinished: set[object] = set()  # tasks and coroutines that may never end


def is_accident(error: BaseException) -> bool:
    """Returns whether an exception is a failure of user code, and not a request to stop."""
    if isinstance(error, asyncio.CancelledError | KeyboardInterrupt):
        return False
    if isinstance(error, GeneratorExit):  # when Python closes a coroutine, each frame gets its own exception
        return bool(error.__traceback__ and error.__traceback__.tb_next)
    if isinstance(error, SystemExit):
        return not _is_from_signal_handler(error)
    return all(isinstance(one, asyncio.CancelledError) or is_accident(one) for one in exceptions_in(error))


async def contained(work: Awaitable[T]) -> T:
    """Awaits user code. Each of its failures is an Exception."""
    try:
        return await work
    except BaseException as error:
        if isinstance(error, Exception) or not is_accident(error):
            raise
        raise Exited(error) from error


def disown(task: asyncio.Task[Any]) -> None:
    """Lets a task go on, but the end of asyncio.run does not wait for it."""
    if task not in _unfinished:
        keep(task)
        task.add_done_callback(_unfinished.discard)
        asyncio.tasks._unregister_task(task)


def keep(work: object) -> None:
    """Keeps Python from closing a suspended coroutine. A loop that catches everything would then spin for ever."""
    _unfinished.add(work)


def _is_from_signal_handler(error: BaseException) -> bool:
    """A handler runs inside whatever code the signal has interrupted."""
    handlers = (signal.getsignal(number) for number in signal.valid_signals())
    codes = {getattr(getattr(handler, "func", handler), "__code__", None) for handler in handlers}
    return any(frame.f_code in codes for frame, _ in traceback.walk_tb(error.__traceback__))


@atexit.register
def _keep_beyond_exit() -> None:
    """Python also closes coroutines when it ends."""
    if _unfinished:
        import ctypes  # only few programs need it

        ctypes.pythonapi.Py_IncRef(ctypes.py_object(_unfinished))
