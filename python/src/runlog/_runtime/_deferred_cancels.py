"""Lets a task finish its work before it obeys a cancel.

asyncio raises a cancel at the task's current `await`. But some work, such as the release of a run, must not stop
halfway. These functions catch the cancel, so that it can be raised when the work is done.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from ._own_tasks import start_task


async def uninterrupted[T](work: Coroutine[Any, Any, T], hurry: Callable[[], None] = lambda: None) -> T:
    """Finishes work even if the caller is cancelled meanwhile, and raises that cancel at the end.

    After a cancel, it calls `hurry`, with which the caller can make the work end sooner.

    A caller can be cancelled twice, for example when asyncio.run and `serve` both end.
    """
    task, cancel = start_task(work), None
    while not task.done():
        cancel = await catch_cancel(asyncio.wait([task])) or cancel
        if cancel:
            hurry()
    if cancel:
        raise cancel
    return task.result()


async def catch_cancel(wait: Awaitable[object]) -> asyncio.CancelledError | None:
    """Returns the cancel that ends a wait, for a caller that must finish something first."""
    try:
        await wait
    except asyncio.CancelledError as cancel:
        return cancel
    return None
