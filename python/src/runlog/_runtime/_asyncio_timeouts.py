"""Finds the timeouts that an agent has set. They would never expire if the host released the run.

asyncio has no public list of its timers. In another event loop, such as uvloop, this finds nothing.
"""

from typing import Any

from .._lease._leases import HeldRun
from ._agent_tasks import TaskCancel, current_run

# The names of timer callbacks, in this order: timeout and async_timeout; wait_for and wait; as_completed; anyio.
_CALLBACKS = ("_on_timeout", "_release_waiter", "_handle_timeout", "_timeout")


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
    return getattr(callback, "__name__", None) in _CALLBACKS or isinstance(callback, TaskCancel)
