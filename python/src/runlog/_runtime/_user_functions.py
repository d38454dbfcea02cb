"""Calls the user's step functions, which may block, hang or exit.

`call` runs a function in a task or in a thread. `run_attached` and `run_detached` enclose that call for one attempt of
a step: `run_attached` uses the caller's task, and `run_detached` a separate task, which a timeout can leave behind.

To *cut off* an attempt is to cancel its function and the steps inside it, and to wait for them no longer.
"""

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from .._errors import Exited
from .._lease._held_run import HeldRun
from .._records._event_loop_turns import let_code_run
from .._records._failures import timeout_error
from .._step import Attempt, Step
from ._around_hook import hooked_in_task
from ._deferred_cancels import catch_cancel
from ._exit_guard import is_accident
from ._open_steps import OpenSteps
from ._own_tasks import start_task
from ._task_factory import cancel_count
from ._threads import in_thread


async def call(fn: Callable[[Step], Any], step: Step) -> Any:
    """Awaits a coroutine function, and runs any other function in a thread. An awaitable result is awaited.

    The user can give a hook `around`, which returns a context manager to enclose each step. It encloses the part in the
    thread, and separately the part in the task.
    """
    attempt: Attempt = step._work
    if inspect.iscoroutinefunction(fn):
        return await hooked_in_task(attempt.writer.held_run, attempt, lambda: _value_of(fn(step)))

    def call_in_thread() -> Any:
        value = fn(step)
        # The function has its result. If only the exit of the hook remains, the attempt must not time out any more.
        attempt.is_in_hook_exit = attempt.writer.held_run.around_hook is not None and not inspect.isawaitable(value)
        return value

    value = await in_thread(call_in_thread)
    if not inspect.isawaitable(value):
        return value
    try:
        return await hooked_in_task(attempt.writer.held_run, attempt, lambda: _value_of(value))
    finally:
        if inspect.iscoroutine(value) and inspect.getcoroutinestate(value) == inspect.CORO_CREATED:
            value.close()  # the hook has raised at its entry, so nothing has awaited the coroutine


async def run_attached[T](attempt: Attempt, work: Callable[[], Awaitable[T]]) -> T:
    """Does the work of an attempt in the caller's task. Each failure of the work is an Exception."""
    held_run = attempt.writer.held_run
    held_run.raise_if_stopped()
    cancels_before = cancel_count()
    try:
        # While the work runs, it is the current attempt, a crash test can see it, and it counts as a running function.
        with attempt.as_current(), held_run.probe.attempt(attempt.name, attempt.step.key), held_run.functions.running():
            return await contain_exits(work())
    except asyncio.CancelledError as error:
        # Pass a real cancel on. If the task's cancel count is unchanged, the function has raised the error by itself.
        if cancels_before != cancel_count() or held_run.has_stopped or attempt.is_cut_off:
            raise
        raise _nobody_has_cancelled() from error


async def run_detached[T](
    open_steps: OpenSteps, held_run: HeldRun, attempt: Attempt, work: Callable[[], Awaitable[T]], timeout: float | None
) -> T:
    """Like `run_attached`, but in a task of its own. So the attempt can end although its work does not.

    After `timeout`, it cuts the attempt off and raises the attempt's `timeout`. After a cancel, the work has a moment
    for its cleanup.
    """
    attempt.is_detached = True  # the steps inside it then get tasks of their own, too
    task = start_task(run_attached(attempt, work))
    task.add_done_callback(lambda _: task.cancelled() or task.exception())  # marks the exception as retrieved
    with open_steps.running(attempt.name, attempt, task):
        cancel = await _wait_for_task(held_run, attempt, task, timeout)
        # The function still runs after its timeout, or after the cleanup time of a cancel. Leave it behind.
        if not task.done() and not attempt.is_cut_off:
            open_steps.cut_off(attempt)
            if not cancel and timeout is not None:
                attempt.timeout = timeout_error(attempt.name, timeout)
                await let_code_run()  # its `finally` blocks can count tokens
                raise attempt.timeout
    return _outcome_of(held_run, attempt, task, cancel)


async def contain_exits[T](work: Awaitable[T]) -> T:
    """Awaits user code, and wraps a failure that is not an Exception, such as SystemExit, in `Exited`."""
    try:
        return await work
    except BaseException as error:
        if isinstance(error, Exception) or not is_accident(error):
            raise
        raise Exited(error) from error


async def await_if_needed(result: Any) -> Any:
    """Returns the result of a function that may be async, and awaits it if necessary."""
    return await result if inspect.isawaitable(result) else result


async def _value_of(value: Any) -> Any:
    """Awaits a value until the result is no longer awaitable."""
    while inspect.isawaitable(value):
        value = await value
    return value


async def _wait_for_task(
    held_run: HeldRun, attempt: Attempt, task: asyncio.Task[Any], timeout: float | None
) -> asyncio.CancelledError | None:
    """Waits until the task is done or its time is over.

    If the caller is cancelled, this cancels the task, waits for its cleanup for a limited time, and returns the cancel.
    """
    # This future is only a signal. A timer completes it by cancelling it.
    time_is_over: asyncio.Future[None] = held_run.loop.create_future()

    def time_out() -> None:
        if not attempt.is_in_hook_exit:
            time_is_over.cancel()

    def begin_cleanup() -> None:
        attempt.is_cancelled = True
        timers.append(held_run.call_later(held_run.cleanup_time, time_is_over.cancel))
        if not held_run.has_stopped and not attempt.is_cut_off:  # otherwise the task gets its own cancel
            task.cancel()

    timers = [] if timeout is None else [held_run.call_later(timeout, time_out)]
    cancel = None
    while not (task.done() or time_is_over.done() or attempt.is_cut_off):
        new_cancel = await catch_cancel(asyncio.wait([task, time_is_over], return_when=asyncio.FIRST_COMPLETED))
        if new_cancel and not cancel:
            begin_cleanup()
        cancel = new_cancel or cancel
    for timer in timers:
        timer.cancel()
    return cancel


def _outcome_of[T](
    held_run: HeldRun, attempt: Attempt, task: asyncio.Task[T], cancel: asyncio.CancelledError | None
) -> T:
    """Returns the result of a detached attempt. It has none after a cancel, a cut-off or the stop of its run."""
    if cancel or attempt.is_cut_off or held_run.has_stopped:
        raise cancel or asyncio.CancelledError
    if task.cancelled():
        raise _nobody_has_cancelled()
    return task.result()


def _nobody_has_cancelled() -> RuntimeError:
    """Returns the error for a function that raises CancelledError although nobody has cancelled it.

    If that counted as a cancel, a new host would wait until the agent cancels the step again.
    """
    return RuntimeError("the function of the step raised CancelledError")
