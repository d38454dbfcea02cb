"""Calls of the user's functions, which may block."""

import asyncio
import contextlib
import contextvars
import inspect
import threading
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from ._step import Step

T = TypeVar("T")


async def call(fn: Callable[[Step], Any], step: Step) -> Any:
    """Awaits a coroutine function, and runs any other function in a thread. An awaitable result is awaited."""
    cancels = _cancels()
    try:
        value = fn(step) if inspect.iscoroutinefunction(fn) else await _in_thread(fn, step)
        while inspect.isawaitable(value):
            value = await value
    except asyncio.CancelledError as error:
        if cancels is None or cancels != _cancels():
            raise
        # Nobody has cancelled the step, so a new host must not wait for that.
        raise RuntimeError("the function of the step raised CancelledError") from error
    return value


async def in_loop(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T]) -> T:
    """Awaits a coroutine in an event loop, which can be that of another thread. It gets the caller's context."""
    if asyncio.get_running_loop() is loop:
        return await work
    return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, loop))


def _cancels() -> int | None:
    """Returns how often the current task was cancelled. Python 3.10 does not count this."""
    cancelling = getattr(asyncio.current_task(), "cancelling", None)
    return cancelling() if cancelling else None


async def _in_thread(fn: Callable[[Step], Any], step: Step) -> Any:
    """Runs a function in a thread of its own.

    The event loop's executor has only a few threads, and also resolves the names of the nodes. Blocking tools must not
    use it up. A tool that hangs must not keep the process alive either.
    """
    loop, context = asyncio.get_running_loop(), contextvars.copy_context()
    returned = asyncio.Event()
    value: Any = None
    error: BaseException | None = None

    def work() -> None:
        nonlocal value, error
        try:
            value = context.run(fn, step)
        except BaseException as raised:
            error = raised
        with contextlib.suppress(RuntimeError):  # the event loop is closed
            loop.call_soon_threadsafe(returned.set)

    threading.Thread(target=work, name="runlog-step", daemon=True).start()
    await returned.wait()
    if error is not None:
        raise error
    return value
