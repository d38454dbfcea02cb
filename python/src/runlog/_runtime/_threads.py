"""Moves work between the event loop of a run and other threads.

Blocking user code goes from the event loop to a thread. If that code calls a step, the call goes back to
the event loop (`wait_in`, or `in_loop` if the thread has an event loop of its own).
"""

import asyncio
import concurrent.futures
import contextlib
from collections.abc import Callable, Coroutine
from contextvars import copy_context
from typing import Any

from .._errors import Exited
from .._step import current_attempt
from .._warnings import warn_once
from ._around_hook import hooked_in_thread
from ._task_factory import current_run
from ._thread_origins import context_of_caller
from ._worker_threads import idle_thread


async def in_thread[T](work: Callable[[], T]) -> T:
    """Runs a function in an idle thread or in a new one, with the caller's context and inside the hook `around`.

    The event loop's executor has only a few threads, and also resolves the names of the nodes. Blocking tools must not
    use it up. A tool that hangs must not keep the process alive either.
    """
    loop, context = asyncio.get_running_loop(), copy_context()
    returned = asyncio.Event()
    values: list[T] = []
    error: BaseException | None = None
    attempt, thread = current_attempt.get(), idle_thread()
    held_run = current_run.get() or (attempt.writer.held_run if attempt else None)
    # Count the function as running until its thread is done with it, also after the caller was cancelled.
    end_function = held_run.functions.begin() if held_run else lambda: None

    def call() -> Callable[[], None]:
        nonlocal error
        try:
            values.append(context.run(hooked_in_thread, held_run, attempt, work))
        except (Exception, asyncio.CancelledError) as raised:
            error = raised
        except BaseException as raised:  # such as SystemExit. It is not from a signal: those reach the main thread
            # asyncio would end the process for this exception, so it is wrapped in an ordinary one.
            error = Exited(raised)
        asyncio.set_event_loop(None)  # the function may have set a loop and closed it
        return report  # called once the thread is idle, so that the next step can reuse it

    def report() -> None:
        end_function()
        with contextlib.suppress(RuntimeError):  # the event loop is closed
            loop.call_soon_threadsafe(returned.set)

    thread.put(call)
    try:
        await returned.wait()
    except asyncio.CancelledError:
        if attempt and attempt.timeout:
            warn_once("the step %s has timed out, but its thread goes on and can still have its effect", attempt.name)
        raise
    if error is not None:
        raise error
    return values[0]


def running_loop() -> asyncio.AbstractEventLoop | None:
    """Returns the event loop of the caller's thread, if it has one."""
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def wait_in[T](loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine in the event loop of another thread, and blocks until it has a result."""
    try:
        return asyncio.run_coroutine_threadsafe(work, loop).result()
    except concurrent.futures.CancelledError:  # this is an Exception, so a library would catch it and go on
        raise asyncio.CancelledError from None


async def in_loop[T](loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T]) -> T:
    """Awaits a coroutine in an event loop, which can be that of another thread. It gets the caller's context."""
    if asyncio.get_running_loop() is loop:
        return await work
    return await asyncio.wrap_future(context_of_caller().run(asyncio.run_coroutine_threadsafe, work, loop))
