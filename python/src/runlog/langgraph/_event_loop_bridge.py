"""Lets the threads of synchronous nodes and tools use the event loop of their run."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from .._runtime._threads import running_loop, wait_in


def require_thread(loop: asyncio.AbstractEventLoop) -> None:
    """Raises if the caller runs in the event loop. It would wait for itself."""
    if running_loop() is loop:
        raise RuntimeError("async code must use the async methods of a graph, such as ainvoke and aget_state")


def wait_for[T](loop: asyncio.AbstractEventLoop, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Runs a coroutine in the event loop, and returns its result."""
    require_thread(loop)
    return wait_in(loop, work())
