"""Tracks the steps of one run that are in progress, and rejects the calls of steps that come too late.

A call is too late if the agent has returned, the run has stopped, or the step around the call is over.

User code can catch that rejection and call again in an endless loop, which would block the event loop. So rejections
escalate: a task first gets the error, then CancelledError, and is finally frozen, so that its code never runs again.
"""

import asyncio
import contextlib
import time
import weakref
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any, NamedTuple, NoReturn

from .._cluster._nodes import logger
from .._errors import RunlogError
from .._lease._held_run import HeldRun
from .._step import Attempt
from ._exit_guard import disown
from ._task_factory import freeze, this_task

WARNING_TIME = 10.0
"""After so many seconds, the host logs which steps keep a run open whose agent has ended."""

_MAX_ERRORS = 3  # after this many rejections, a task gets CancelledError, which `except Exception` does not catch
_MAX_REJECTIONS = 8  # after this many rejections, a task is frozen
_REJECTIONS_WITHOUT_PAUSE = 32  # after this many rejections of all tasks together, each further one is delayed
# The longest such delay in a bound function (see `bound_to`), in seconds. The worker of a shared queue can be running
# that function, and the jobs of other runs wait for the worker.
_JOB_PAUSE = 0.02

bound_to: ContextVar[object] = ContextVar("runlog_bound_to", default=None)
"""The run or the step to which the program has bound the calling function, as with `bind_to_run`."""


class _OpenStep(NamedTuple):
    task: asyncio.Task[Any]
    outer: Attempt | None
    """The attempt in whose function the task runs."""
    name: str


class OpenSteps:
    """The open steps of one run. The end of the run waits for their tasks, and its stop cancels them."""

    def __init__(self, held_run: HeldRun) -> None:
        self._held_run = held_run
        self._steps: dict[object, _OpenStep] = {}  # by the key that `begin_step` has returned
        self._step_ended = asyncio.Event()
        self._is_over = False  # whether the agent has returned, and all its steps have ended
        self._rejections: weakref.WeakKeyDictionary[asyncio.Task[Any], int] = weakref.WeakKeyDictionary()
        self._all_rejections = 0  # of all tasks together. `_rejections` counts for each task
        self._first_rejection = 0.0  # its monotonic time, or 0 if there was none

    @property
    def tasks(self) -> set[asyncio.Task[Any]]:
        """The tasks that are inside a step."""
        return {step.task for step in self._steps.values()}

    def rejection(self, outer: Attempt | None) -> BaseException | None:
        """Returns what a call raises if no step may begin any more. `outer` is the step around the caller."""
        # The caller is left over from an attempt that a newer attempt has replaced, or that was cancelled.
        if outer and (outer.is_superseded or outer.is_cut_off):
            return asyncio.CancelledError()
        if self._is_over:
            return RunlogError(
                "run_ended", f"the agent of run {self._held_run.run_id} has returned, so no step can begin"
            )
        return asyncio.CancelledError() if self._held_run.has_stopped else None

    async def reject(self, error: BaseException) -> NoReturn:
        """Raises the error, so that `finally` blocks run. It slows down a loop that catches all exceptions."""
        rejections = await self.count_rejection()
        self._all_rejections += 1
        self._first_rejection = self._first_rejection or time.monotonic()
        # A loop with `gather` has new tasks in each round, so no task is ever frozen. Slow it down instead: each pause
        # is as long as the time since the first rejection, so the pauses double.
        pause = 0 if self._all_rejections <= _REJECTIONS_WITHOUT_PAUSE else time.monotonic() - self._first_rejection
        await asyncio.sleep(min(pause, _JOB_PAUSE) if bound_to.get() else pause)
        if rejections > _MAX_ERRORS:
            raise asyncio.CancelledError
        raise error

    async def count_rejection(self) -> int:
        """Counts a rejection of the current task, and returns the count. Above the limit, it freezes the task."""
        task = this_task()
        rejections = self._rejections[task] = self._rejections.get(task, 0) + 1
        if rejections > _MAX_REJECTIONS:
            logger.warning("a task of run %s keeps catching CancelledError. It stays in memory", self._held_run.run_id)
            await freeze()
        return rejections

    @contextlib.contextmanager
    def running(self, name: str, outer: Attempt | None, task: asyncio.Task[Any] | None = None) -> Iterator[None]:
        """Calls `begin_step` and `end` around a block."""
        key = self.begin_step(name, outer, task)
        try:
            yield
        finally:
            self.end(key)

    def begin_step(self, name: str, outer: Attempt | None, task: asyncio.Task[Any] | None = None) -> object:
        """Records that a task, by default the current one, is in a step. It returns the argument for `end`."""
        key = object()
        self._steps[key] = _OpenStep(task or this_task(), outer, name)
        return key

    def end(self, key: object) -> None:
        """Records that a task has left a step."""
        del self._steps[key]
        self._step_ended.set()

    def cut_off(self, attempt: Attempt) -> None:
        """Cancels the function of an attempt and the steps inside it. They get no records, as if the host had died."""
        attempt.cut_off()
        inner_tasks = {step.task for step in self._steps.values() if step.outer and step.outer.is_inside(attempt)}
        # A task may ignore its cancel. `disown` keeps the end of asyncio.run from waiting for it.
        for task in inner_tasks:
            disown(task)
            task.cancel()

    async def wait_until(self, condition: Callable[[], bool]) -> None:
        """Returns when a condition holds. It checks after the end of each step."""
        while not condition():
            self._step_ended.clear()
            await self._step_ended.wait()

    async def finish(self) -> None:
        """Waits for all steps, and then allows no more."""
        await asyncio.sleep(0)  # tasks that the agent has just created begin their steps
        if self._steps:
            warning = self._held_run.call_later(WARNING_TIME, self._warn)
            try:
                while self._steps:
                    await self.wait_until(lambda: not self._steps)
                    await asyncio.sleep(0)  # a task whose step has just ended can begin its next step
            finally:
                warning.cancel()
        self._is_over = True

    def _warn(self) -> None:
        distinct_names = list(dict.fromkeys(step.name for step in self._steps.values()))
        names = ", ".join(distinct_names[:10])
        advice = "To limit the time of a step, give it a `timeout`"
        logger.warning(
            "the agent of run %s has ended, and the run waits for %s. %s", self._held_run.run_id, names, advice
        )
