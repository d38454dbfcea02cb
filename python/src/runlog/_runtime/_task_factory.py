"""Installs an asyncio task factory that instruments the tasks of agents. Other tasks stay as they are.

One process hosts many runs, so the tasks of one agent must not harm the process. For each such task, the factory:

- wraps the coroutine, so that `sys.exit()` fails only the task;
- gives it a path (`_task_paths.py`), by which a new host finds the task's steps;
- replaces `cancel` (`TaskCancel`), which lets the process exit if a task ignores its cancel after its work is
  *given up*: its run has stopped, or nobody needs the outcome of its step;
- lets `_lost_race_detection.py` observe whether anybody still awaits the task.

The module also has the helpers that build on this: `cancel_count`, `cancel_again` and `freeze`.
"""

import asyncio
import contextlib
import weakref
from collections.abc import Coroutine
from contextvars import ContextVar, copy_context
from typing import Any, NoReturn

from .._errors import Exited
from .._lease._held_run import HeldRun
from .._step import Attempt, current_attempt
from ._exit_guard import disown, is_accident, keep_alive
from ._lost_race_detection import watch_races
from ._task_paths import TaskPath, current_task_path, path_for_task

current_run: ContextVar[HeldRun | None] = ContextVar("runlog_run", default=None)
"""The run to whose agent the caller belongs."""

working_runs: set[HeldRun] = set()
"""The runs whose agents work in this process. `_hosting.py` maintains it.

`models/_calling_run.py` reads it, to warn if a tool outside all runs may belong to one of them.
"""


def watch_tasks(loop: asyncio.AbstractEventLoop) -> None:
    """Sets the task factory of an event loop. A factory that the program has set still makes the tasks."""
    if not isinstance(factory := loop.get_task_factory(), _Factory):
        loop.set_task_factory(_Factory(factory))


def this_task() -> asyncio.Task[Any]:
    """Returns the task of a coroutine that runs."""
    task = asyncio.current_task()
    assert task is not None
    return task


def cancel_count() -> int:
    """Returns how often the current task was cancelled."""
    task = asyncio.current_task()
    return task.cancelling() if task else 0  # the garbage collector can close a coroutine outside all tasks


def cancel_again(cancel: asyncio.CancelledError) -> None:
    """Cancels the current task again at its next `await`, after it has caught a cancel.

    For example, a task is cancelled while it takes messages from the inbox. It must first return them, or they would be
    lost. So it catches the cancel, and calls this function.

    The cancel is not repeated if it came from a timeout whose block has ended by then.
    """
    task = this_task()

    def repeat() -> None:
        # A timeout whose block has ended has reset this count. `uncancel` keeps the cancel from counting twice.
        if task.cancelling():
            task.uncancel()
            task.cancel(*cancel.args)

    task.get_loop().call_soon(repeat)


async def freeze() -> NoReturn:
    """Ends the current task as cancelled, without running any more of its code.

    This stops user code that catches every exception in a loop, and so ignores a normal cancel.

    A task that the factory has not wrapped cannot be ended in this way. It stays suspended for ever.
    """
    task = this_task()
    if isinstance(work := task.get_coro(), _ExitGuardedCoroutine):
        work.is_frozen = True
        # Garbage collection would close the coroutine, and so run its code again. `keep_alive` holds a reference to it.
        keep_alive(work)
        task.cancel()
    else:
        disown(task)  # the end of asyncio.run does not wait for it
    while True:
        with contextlib.suppress(asyncio.CancelledError):
            await task.get_loop().create_future()


class _Factory:
    """The task factory. It wraps the one that the program had set, if any."""

    def __init__(self, previous_factory: Any) -> None:
        self._previous_factory = previous_factory

    def __getattr__(self, name: str) -> Any:
        """Exposes the attributes of the program's factory, but only outside runs.

        anyio recognizes an eager factory by these attributes, and then bypasses it. In a run, it must use this factory.
        """
        # Inside a run, the lookup on None raises AttributeError.
        return getattr(None if current_run.get() else self._previous_factory, name)

    def __call__(self, loop: asyncio.AbstractEventLoop, work: Any, **options: Any) -> Any:
        context = copy_context() if options.get("context") is None else options["context"]
        held_run = context.get(current_run)
        if held_run and asyncio.iscoroutine(work):
            work = _ExitGuardedCoroutine(work, path_for_task(held_run, work, options.get("context")))
        task: Any = (
            self._previous_factory(loop, work, **options)
            if self._previous_factory
            else asyncio.Task(work, loop=loop, **options)
        )
        if held_run:
            watch_races(task)
            task.cancel = TaskCancel(task, held_run, context.get(current_attempt))
        return task


class TaskCancel:
    """Replaces a task's method `cancel`. A task whose work is given up must not delay the exit of the process."""

    def __init__(self, task: asyncio.Task[Any], held_run: HeldRun, attempt: Attempt | None) -> None:
        self._task, self._held_run, self._attempt = weakref.ref(task), held_run, attempt

    def __call__(self, msg: Any = None) -> bool:
        if not (task := self._task()) or task.done():
            return False
        if self._is_given_up():
            disown(task)  # the end of asyncio.run does not wait for it
        return type(task).cancel(task, msg)

    def _is_given_up(self) -> bool:
        """Returns whether the task's run has stopped, or nobody needs the outcome of its step any more.

        A task that has outlived its run never counts: it can serve others, and its own timeouts cancel it, too.
        """
        if self._held_run.dropped.is_set():  # the host has finished with the run, and no longer renews its lease
            return False
        return self._held_run.has_stopped or (self._attempt is not None and self._attempt.is_given_up)


class _ExitGuardedCoroutine(Coroutine[Any, Any, Any]):
    """Wraps the coroutine of a task. It turns SystemExit into an ordinary exception, and supports `freeze`."""

    def __init__(self, work: Any, path: TaskPath | None) -> None:
        self._work, self._path, self.is_frozen = work, path, False
        self._has_begun = False

    def __getattr__(self, name: str) -> Any:
        """Debuggers and anyio read the attributes of a coroutine."""
        return getattr(self._work, name)

    def __await__(self) -> Any:
        return self._work.__await__()

    def send(self, value: Any, /) -> Any:
        if self._path and not self._has_begun:  # only now the task's own context is current
            self._has_begun = True
            current_task_path.set(self._path)
        return self._resume(self._work.send, value)

    def throw(self, error: Any, /, *rest: Any) -> Any:
        if self.is_frozen:
            raise error  # without resuming the coroutine, which could catch it
        return self._resume(self._work.throw, error, *rest)

    def close(self) -> None:
        self._work.close()

    def _resume(self, method: Any, *arguments: Any) -> Any:
        try:
            return method(*arguments)
        except BaseException as error:  # also the StopIteration with which the coroutine returns
            if self._path:
                self._path.end()
            # A real request to stop the process passes. Any other exit only fails the task.
            if isinstance(error, SystemExit) and is_accident(error):
                raise Exited(error) from error
            raise
