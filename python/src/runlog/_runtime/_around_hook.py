"""Calls the user's hook `around`, which returns a context manager to enclose each agent and each step.

This is a `with` statement with one difference: the exit of the context manager cannot change the outcome. It cannot
suppress an exception, and an exception that it raises is only logged. `attempt` is None for the agent itself.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, AsyncExitStack
from typing import Any

from .._cluster._nodes import logger
from .._lease._held_run import HeldRun
from .._step import Attempt
from ._exit_guard import is_accident
from ._task_factory import cancel_count


def hooked_in_thread[T](
    held_run: HeldRun | None, attempt: Attempt | None, work: Callable[[], T], *, is_executor_job: bool = False
) -> T:
    """Calls a function inside the hook of a run, in a worker thread.

    If the hook is only async, a job of the event loop's executor runs without it instead of failing, because asyncio
    resolves host names with such jobs.
    """
    if not held_run or not held_run.around_hook:
        return work()
    manager = held_run.around_hook(attempt, True)  # True: in a thread
    if not isinstance(manager, AbstractContextManager):
        if is_executor_job and isinstance(manager, AbstractAsyncContextManager):
            return work()
        wanted = "a synchronous context manager if scope.in_thread is true"
        raise TypeError(f"around must return {wanted}, not {type(manager).__name__}")
    manager.__enter__()
    raised = None
    try:
        return work()
    except BaseException as error:
        raised = error
        raise
    finally:
        try:
            manager.__exit__(*_details_of(raised))
        except BaseException as error:  # signals reach only the main thread
            _report(held_run, error, raised)


async def hooked_in_task[T](held_run: HeldRun, attempt: Attempt | None, work: Callable[[], Awaitable[T]]) -> T:
    """Awaits some work inside the hook of a run."""
    if not held_run.around_hook:
        return await work()
    manager = held_run.around_hook(attempt, False)  # False: not in a thread
    stack = await _enter(manager)
    raised = None
    try:
        value = await work()
    except BaseException as error:
        raised = error
        raise
    else:
        if attempt:
            attempt.is_in_hook_exit = True  # the step has its result, so a slow exit must not time it out
        return value
    finally:
        # Count the cancels of this task so far. That tells a new cancel from a CancelledError that the hook raises.
        cancels_before = cancel_count()
        try:
            await stack.__aexit__(*_details_of(raised))
        except BaseException as error:
            if not _is_failure_of_hook(error, cancels_before):
                raise
            _report(held_run, error, raised)


async def _enter(manager: object) -> AsyncExitStack:
    """Enters a sync or an async context manager. The result gives both kinds the same exit."""
    stack = AsyncExitStack()
    if isinstance(manager, AbstractAsyncContextManager):
        await stack.enter_async_context(manager)
    elif isinstance(manager, AbstractContextManager):
        stack.enter_context(manager)
    else:
        raise TypeError(f"around must return a context manager, not {type(manager).__name__}")
    return stack


def _is_failure_of_hook(error: BaseException, cancels_before: int) -> bool:
    """Returns False for a real request to stop, such as a cancel or KeyboardInterrupt."""
    if isinstance(error, asyncio.CancelledError):  # if nobody has cancelled the task meanwhile, the hook has raised it
        return cancels_before == cancel_count()
    return is_accident(error)


def _details_of(error: BaseException | None) -> tuple[Any, Any, Any]:
    """Returns the arguments of `__exit__`."""
    return (None, None, None) if error is None else (type(error), error, error.__traceback__)


def _report(held_run: HeldRun, error: BaseException, raised: BaseException | None) -> None:
    """Logs an exception from the hook's exit, unless the hook has only re-raised the exception of the work."""
    if error is not raised:
        logger.error("the exit of the hook `around` has raised in run %s", held_run.run_id, exc_info=error)
