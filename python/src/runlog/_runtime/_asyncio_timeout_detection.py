"""Finds out whether an agent has a pending asyncio timeout, as in `async with asyncio.timeout(60): await run.sleep(…)`.

A host releases a run that waits for long. The timer of such a timeout would then never fire, so the host must keep
that run.

asyncio has no public list of its timers, so this reads private attributes. It finds nothing in uvloop.
"""

from typing import Any

from .._lease._held_run import HeldRun
from ._task_factory import TaskCancel, current_run

# The names of the timer callbacks that implement timeouts.
_CALLBACKS = (
    "_on_timeout",  # asyncio.timeout, asyncio.wait_for and async_timeout
    "_release_waiter",  # asyncio.wait
    "_handle_timeout",  # asyncio.as_completed
    "_timeout",  # anyio
)


def hides_timers(held_run: HeldRun) -> bool:
    """Returns whether the agent can have a timeout that `has_timeout` does not find."""
    return not hasattr(held_run.loop, "_scheduled")


def has_timeout(held_run: HeldRun) -> bool:
    """Returns whether a timeout is pending in the agent of a run. A timer keeps the context of the code that set it."""
    return any(
        timer._context.get(current_run) is held_run and _ends_a_wait(timer._callback)
        for timer in getattr(held_run.loop, "_scheduled", ())
        if not timer.cancelled()
    )


def _ends_a_wait(callback: Any) -> bool:
    # A TaskCancel is this package's wrapper of `task.cancel`, as in `loop.call_later(60, task.cancel)`.
    return getattr(callback, "__name__", None) in _CALLBACKS or isinstance(callback, TaskCancel)
