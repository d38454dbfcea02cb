"""Finds the timeouts of asyncio that an agent has set. They would never expire if the host released the run.

asyncio has no public list of its timers. In another event loop, such as uvloop, this finds nothing.
"""

import asyncio
from contextvars import ContextVar

current_run: ContextVar[object] = ContextVar("runlog_run")
"""A timer keeps the context of the code that has set it. So this tells to which run the timer belongs."""

_CALLBACKS = ("_on_timeout", "_release_waiter", "_handle_timeout")  # of timeout, wait_for, wait and as_completed


def has_timeout(run: object) -> bool:
    """Returns whether a timeout is pending in the agent of a run."""
    return any(
        getattr(timer._callback, "__name__", None) in _CALLBACKS and timer._context.get(current_run) is run
        for timer in getattr(asyncio.get_running_loop(), "_scheduled", ())
        if not timer.cancelled()
    )
