"""The program's hook around its agents and steps. Whatever the hook does at its exit, their outcomes stay."""

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, AsyncExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, TypeVar

from .._cluster._nodes import logger
from .._holding._leases import Hold
from .._step import Attempt, Step
from ._agent_tasks import cancels
from ._exits import is_accident

if TYPE_CHECKING:
    from .._run import Run

T = TypeVar("T")


@dataclass(frozen=True)
class Scope:
    """The code around which the hook `around` of a client runs: an agent, or the function of a step."""

    run: "Run[Any]"
    step: Step | None
    """It is None outside steps."""
    name: str | None
    """The name of the step in the log, such as `order#1/pay#2`."""
    in_thread: bool
    """Whether the code is synchronous and has a thread of the host. Otherwise it runs in a task."""


Around = Callable[[Scope], AbstractContextManager[object] | AbstractAsyncContextManager[object]]


@dataclass(frozen=True)
class Hook:
    """The hook for one run."""

    around: Around
    run: "Run[Any]"

    def scope(self, attempt: Attempt | None, *, in_thread: bool) -> Scope:
        """Returns the argument of `around`."""
        if attempt and attempt.writer.hold.hook is self:  # a step of another run can have called `record`
            return Scope(self.run, attempt.step, attempt.name, in_thread)
        return Scope(self.run, None, None, in_thread)


def checked_hook(around: Around | None) -> Around | None:
    """Returns the option `around`, unless it can never give a context manager."""
    kinds = (inspect.isgeneratorfunction, inspect.isasyncgenfunction, inspect.iscoroutinefunction)
    if around is not None and (not callable(around) or any(is_kind(around) for is_kind in kinds)):
        wanted = "a function that takes the scope and returns a context manager, as @contextmanager makes one"
        raise TypeError(f"around must be {wanted}, not {around!r}")
    return around


def hooked_in_thread(hold: Hold | None, attempt: Attempt | None, work: Callable[[], T]) -> T:
    """Calls a function inside the hook of a run."""
    if not (hook := hold and hold.hook):
        return work()
    manager = hook.around(hook.scope(attempt, in_thread=True))
    if not isinstance(manager, AbstractContextManager):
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
            _report(hook, error, raised)


async def hooked_in_task(hold: Hold, attempt: Attempt | None, work: Callable[[], Awaitable[T]]) -> T:
    """Awaits some work inside the hook of a run."""
    if not (hook := hold.hook):
        return await work()
    manager, stack = hook.around(hook.scope(attempt, in_thread=False)), AsyncExitStack()
    if isinstance(manager, AbstractAsyncContextManager):
        await stack.enter_async_context(manager)
    elif isinstance(manager, AbstractContextManager):
        stack.enter_context(manager)
    else:
        raise TypeError(f"around must return a context manager, not {type(manager).__name__}")
    raised = None
    try:
        return await work()
    except BaseException as error:
        raised = error
        raise
    finally:
        before = cancels()
        try:
            await stack.__aexit__(*_details_of(raised))
        except BaseException as error:
            is_own_cancel = isinstance(error, asyncio.CancelledError) and before is not None and before == cancels()
            if not (is_accident(error) or is_own_cancel):
                raise
            _report(hook, error, raised)


def _details_of(error: BaseException | None) -> tuple[Any, Any, Any]:
    return (None, None, None) if error is None else (type(error), error, error.__traceback__)


def _report(hook: Hook, error: BaseException, raised: BaseException | None) -> None:
    if error is not raised:
        logger.error("the exit of the hook `around` has raised in run %s", hook.run.run_id, exc_info=error)
