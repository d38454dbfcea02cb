"""Tracks the asyncio tasks that an agent and its frameworks create.

A task factory wraps them, to count their cancels, to detect races, and to keep their SystemExit from ending the
process. It changes no other tasks.
"""

import asyncio
import contextlib
import sys
import weakref
from collections.abc import Coroutine
from contextvars import ContextVar, copy_context
from typing import Any, NoReturn

from .._errors import Exited
from .._lease._leases import HeldRun
from .._step import Attempt, current_attempt
from ._determinism_warnings import marking_unordered_task
from ._process_exit import disown, is_accident, keep
from ._race_detection import watch_races

current_run: ContextVar[HeldRun | None] = ContextVar("runlog_run", default=None)
"""The run to whose agent the caller belongs."""

working_runs: set[HeldRun] = set()
"""The runs whose agents work in this process."""


def watch_tasks(loop: asyncio.AbstractEventLoop) -> None:
    """Sets the task factory of an event loop. A factory that the program has set still makes the tasks."""
    if not isinstance(factory := loop.get_task_factory(), _Factory):
        loop.set_task_factory(_Factory(factory))


def this_task() -> asyncio.Task[Any]:
    """Returns the task of a coroutine that runs."""
    task = asyncio.current_task()
    assert task is not None
    return task


def cancels() -> int | None:
    """Returns how often the current task was cancelled, if that is known."""
    task = asyncio.current_task()
    if sys.version_info >= (3, 11):
        return task.cancelling() if task else None
    return task.cancel.count if task and isinstance(task.cancel, TaskCancel) else None


def cancel_again(cancel: asyncio.CancelledError) -> None:
    """Repeats a cancel that the current task has caught, at its next `await`. That of a timeout ends with its block."""
    task = this_task()

    def repeat() -> None:
        if sys.version_info >= (3, 11):
            if task.cancelling():
                task.uncancel()
                task.cancel(*cancel.args)
        elif not cancel.args:  # the cancels of anyio have a text, and it repeats them itself
            task.cancel()

    task.get_loop().call_soon(repeat)


async def freeze() -> NoReturn:
    """Ends the current task as cancelled, without running any more of its code."""
    task = this_task()
    if isinstance(work := task.get_coro(), _Guarded):
        work.is_frozen = True
        keep(work)
        task.cancel()
    else:
        disown(task)
    while True:
        with contextlib.suppress(asyncio.CancelledError):
            await task.get_loop().create_future()


class _Factory:
    """The task factory. `given` is the one that the program had set, if any."""

    def __init__(self, given: Any) -> None:
        self._given = given

    def __getattr__(self, name: str) -> Any:
        """anyio recognizes an eager factory by its attributes, and avoids it. Outside runs, it must still do so."""
        return getattr(None if current_run.get() else self._given, name)

    def __call__(self, loop: asyncio.AbstractEventLoop, work: Any, **options: Any) -> Any:
        context = copy_context() if options.get("context") is None else options["context"]
        held_run = context.get(current_run)
        if held_run and asyncio.iscoroutine(work):
            work = _Guarded(work)
        with marking_unordered_task() if held_run else contextlib.nullcontext():
            task: Any = self._given(loop, work, **options) if self._given else asyncio.Task(work, loop=loop, **options)
        if held_run:
            watch_races(task)
            task.cancel = TaskCancel(task, held_run, context.get(current_attempt))
        return task


class TaskCancel:
    """Replaces a task's method `cancel`. A task whose work is given up must not delay the exit of the process."""

    def __init__(self, task: asyncio.Task[Any], held_run: HeldRun, attempt: Attempt | None) -> None:
        self.count = 0
        """Python 3.10 does not count cancels."""
        self._task, self._held_run, self._attempt = weakref.ref(task), held_run, attempt

    def __call__(self, msg: Any = None) -> bool:
        if not (task := self._task()) or task.done():
            return False
        self.count += 1
        if self._is_given_up():
            disown(task)
        return type(task).cancel(task, msg)

    def _is_given_up(self) -> bool:
        """A task can serve others for much longer than its run lasts, and its own timeouts cancel it, too."""
        if self._held_run.dropped.is_set():
            return False
        return self._held_run.has_stopped or (self._attempt is not None and self._attempt.is_given_up)


class _Guarded(Coroutine[Any, Any, Any]):
    """The coroutine of a task. Its SystemExit ends only the task."""

    def __init__(self, work: Any) -> None:
        self._work, self.is_frozen = work, False

    def __getattr__(self, name: str) -> Any:
        """Debuggers and anyio read the attributes of a coroutine."""
        return getattr(self._work, name)

    def __await__(self) -> Any:
        return self._work.__await__()

    def send(self, value: Any, /) -> Any:
        return _resume(self._work.send, value)

    def throw(self, error: Any, /, *rest: Any) -> Any:
        if self.is_frozen:
            raise error
        return _resume(self._work.throw, error, *rest)

    def close(self) -> None:
        self._work.close()


def _resume(method: Any, *arguments: Any) -> Any:
    try:
        return method(*arguments)
    except SystemExit as error:
        if not is_accident(error):
            raise
        raise Exited(error) from error
