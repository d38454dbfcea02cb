"""Lets the threads of synchronous nodes and tools use the event loop of their run."""

import asyncio
import concurrent.futures
import contextvars
import queue
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, TypeVar

A = TypeVar("A")
T = TypeVar("T")


def require_thread(loop: asyncio.AbstractEventLoop) -> None:
    """Raises if the caller runs in the event loop. It would wait for itself."""
    try:
        running = asyncio.get_running_loop()
    except RuntimeError:
        return
    if running is loop:
        raise RuntimeError("async code must use the async methods of a graph, such as ainvoke and aget_state")


def wait_for(loop: asyncio.AbstractEventLoop, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Runs a coroutine in the event loop, and returns its result."""
    require_thread(loop)
    return _result(asyncio.run_coroutine_threadsafe(work(), loop))


def wait_around(
    loop: asyncio.AbstractEventLoop,
    wrapper: Callable[[A, Callable[[A], Awaitable[T]]], Awaitable[T]],
    argument: A,
    blocking: Callable[[A], T],
) -> T:
    """Runs an async wrapper in the event loop, and the function that it wraps in the caller's thread.

    The loop's executor cannot run the function: callers like this one may occupy all its threads.
    """
    jobs: queue.SimpleQueue[tuple[contextvars.Context, A, concurrent.futures.Future[T]] | None] = queue.SimpleQueue()

    async def in_caller(passed: A) -> T:
        done: concurrent.futures.Future[T] = concurrent.futures.Future()
        jobs.put((contextvars.copy_context(), passed, done))
        return await asyncio.wrap_future(done)

    async def wrap() -> T:
        return await wrapper(argument, in_caller)

    require_thread(loop)
    wrapped = asyncio.run_coroutine_threadsafe(wrap(), loop)
    wrapped.add_done_callback(lambda _: jobs.put(None))
    while job := jobs.get():
        context, passed, done = job
        if done.set_running_or_notify_cancel():
            try:
                done.set_result(context.run(blocking, passed))
            except BaseException as error:
                done.set_exception(error)
    return _result(wrapped)


def _result(future: concurrent.futures.Future[T]) -> T:
    try:
        return future.result()
    except concurrent.futures.CancelledError:
        raise asyncio.CancelledError from None  # `except Exception` must not continue after the run has stopped
