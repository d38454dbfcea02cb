"""Calls the user's function for one attempt at a step.

The function can catch any exception, also those with which the host ends its work: a cancel, and the "fatal" error with
which the run must fail. So after the function has ended, this module raises them again.
"""

import asyncio
import functools
from collections.abc import Callable
from typing import Any

from .._errors import RunlogError
from .._runtime._user_functions import call, run_attached, run_detached
from .._step import Attempt, Step
from ._execution import Execution


async def call_function(
    execution: Execution,
    attempt: Attempt,
    fn: Callable[[Step], Any],
    timeout: float | None,
    *,
    detaches_on_cancel: bool,
) -> Any:
    """Calls the function, and returns its value.

    If an earlier host has recorded steps inside this step, this also waits until the function has called them again.

    With `detaches_on_cancel`, a cancel ends the call even if the function keeps running.
    """
    work = functools.partial(call, fn, attempt.step)
    # Only a function in a separate task ("detached") can be left behind after a timeout or a cancel. A step inside a
    # detached step gets its own task, too.
    needs_own_task = timeout or detaches_on_cancel or (attempt.outer and attempt.outer.is_detached)
    try:
        if needs_own_task:
            value = await run_detached(execution.open_steps, execution.held_run, attempt, work, timeout)
        else:
            value = await run_attached(attempt, work)
    except Exception:
        if execution.held_run.has_stopped:  # the function has turned its cancel into another exception
            raise asyncio.CancelledError from None
        _raise_fatal_error_of_inner_step(execution, attempt)
        raise

    if attempt.order:
        await attempt.order.caught_up()
    _raise_fatal_error_of_inner_step(execution, attempt)
    return value


def check_tool_call_is_open(execution: Execution, attempt: Attempt, call_id: str) -> None:
    """Raises if a tool call has a result. The log would reject a second one, so the tool must not have its effect.

    There is one exception. A program can send the model a result for a call whose tool has not run, and runlog copies
    that result from the request into the log. It is only a placeholder. So the tool may still run once, and its value
    goes only into the step's record.
    """
    if not execution.has_result_by_call_id.get(call_id):
        return
    # A copied result is published under the key `result CALL_ID`. `#1` marks the first step with this name.
    has_placeholder = f"result {call_id}" in execution.journal.published_keys and attempt.name.endswith("#1")
    if not has_placeholder:
        raise RunlogError("invalid_event", f"call {call_id} has a result. To try again, use the option retry")
    attempt.withholds_result = True


def _raise_fatal_error_of_inner_step(execution: Execution, attempt: Attempt) -> None:
    if attempt.fails_run:
        execution.fatal.check()
