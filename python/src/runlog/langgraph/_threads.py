"""Lets the threads of synchronous nodes and tools use the event loop of their run."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, TypeVar

from .._runtime._threads import in_thread, running_loop, wait_in

A = TypeVar("A")
T = TypeVar("T")


def require_thread(loop: asyncio.AbstractEventLoop) -> None:
    """Raises if the caller runs in the event loop. It would wait for itself."""
    if running_loop() is loop:
        raise RuntimeError("async code must use the async methods of a graph, such as ainvoke and aget_state")


def wait_for(loop: asyncio.AbstractEventLoop, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Runs a coroutine in the event loop, and returns its result."""
    require_thread(loop)
    return wait_in(loop, work())


def wait_around(
    loop: asyncio.AbstractEventLoop,
    wrapper: Callable[[A, Callable[[A], Awaitable[T]]], Awaitable[T]],
    argument: A,
    blocking: Callable[[A], T],
) -> T:
    """Runs an async wrapper in the event loop, and the function that it wraps in a new thread.

    So the caller goes on if the wrapper gives that function up.
    """

    async def wrap() -> T:
        return await wrapper(argument, lambda passed: in_thread(lambda: blocking(passed)))

    return wait_for(loop, wrap)
