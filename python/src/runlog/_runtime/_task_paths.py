"""Gives each task and thread of an agent a *path*, which is the same on each host, whichever of them is faster.

For example, the agent gathers `invoice("ann")` and `invoice("bob")`, and the second gathers two calls of `page`. The
paths are `invoice:1`, `invoice:2`, `invoice:2/page:1` and `invoice:2/page:2`. The count is per function, so the tasks
of a library do not shift it.

Paths begin anew in each scope (see `_steps/_scope.py`), because a new host skips the functions of finished steps. The
code that has entered the scope has the path "".
"""

import asyncio
import inspect
import queue
import re
import threading
import weakref
from collections import Counter
from collections.abc import Collection, Iterable
from contextvars import Context, ContextVar
from typing import Any, NamedTuple

from .._lease._held_run import HeldRun
from .._step import Attempt, current_attempt
from .._steps._framework import current_framework
from ._captured_values import arguments_of, digest_of, parts_of

_MAX_FRAMES = 10  # how far up the call stack to search for `as_completed`
_QUEUES = (asyncio.Queue, queue.Queue, queue.SimpleQueue)


class ScopeTasks:
    """The tasks and threads that the code of one scope has started on this host."""

    def __init__(self) -> None:
        self.running: dict[str, bool] = {}
        """The paths of the tasks that are not over, and whether each is a worker."""
        self.functions: set[str] = set()
        """The paths without their numbers."""
        self.first_users: dict[str, str] = {}
        """For each name of a step, the path of the task that has called it first."""
        self._counts: Counter[str] = Counter()
        self._subtasks: Counter[str] = Counter()  # how many tasks are running below a path
        self._lock = threading.Lock()  # threads can start threads

    def add(self, label: str, shared: Collection[str], given: Iterable[object]) -> "TaskPath":
        """Returns the path for a task that the caller starts. `given` has its arguments, and what it captures."""
        parent = self.of_caller().path
        stem = f"{parent}/{label}" if parent else label
        is_worker = any(issubclass(type(value), _QUEUES) for value in given)
        with self._lock:
            self._counts[stem] += 1
            path = f"{stem}:{self._counts[stem]}"
            if path not in self.running:  # after `restart`, an older task can have this path
                self._subtasks.update(ancestors_of(path))
            self.running[path] = is_worker
        self.functions.add(functions_in(path))
        return TaskPath(self, path, shared, is_worker)

    def end(self, path: str) -> None:
        """Records that a task is over."""
        with self._lock:
            if self.running.pop(path, None) is not None:
                self._subtasks.subtract(ancestors_of(path))

    def has_subtasks(self, path: str) -> bool:
        """Returns whether a task below this path is running."""
        return self._subtasks[path] > 0

    def restart(self) -> None:
        """Lets the paths begin again, because a framework runs the scope's code once more."""
        self._counts.clear()

    def of_caller(self) -> "TaskPath":
        """Returns the path of the caller's task in this scope."""
        task = current_task_path.get()
        return task if task and task.scope is self else TaskPath(self, "", ())

    def has_ended(self, path: str) -> bool:
        """Returns whether a task with this path has been started, and is over."""
        stem, _, number = path.rpartition(":")
        return bool(path) and int(number) <= self._counts[stem] and path not in self.running

    def of_as_completed(self) -> set[str]:
        """Returns the paths, without their numbers, of the running tasks that `as_completed` has started."""
        return {functions_in(path) for path in self.running.copy() if path.rpartition("/")[2].count(":") > 1}

    def has_other_arguments(self, path: str) -> bool:
        """Returns whether `as_completed` has started the function of a path, but never with that path's arguments."""
        if functions_in(path) not in self.functions:
            return False
        stems = (task.rpartition(":")[0] for task in [path, *ancestors_of(path)])
        return any(":" in stem.rpartition("/")[2] and not self._counts[stem] for stem in stems)


class TaskPath(NamedTuple):
    """A task or a thread of a scope."""

    scope: ScopeTasks
    path: str
    shared: Collection[str]
    """The names of the variables that the task's function captures, and so shares with other tasks."""
    is_worker: bool = False
    """Whether the task has a queue, from which it can take other items on each host."""

    def end(self) -> None:
        """Records that the task is over."""
        self.scope.end(self.path)


current_task_path: ContextVar[TaskPath | None] = ContextVar("runlog_task_path", default=None)

_scopes: "weakref.WeakKeyDictionary[Attempt | HeldRun, dict[str, ScopeTasks]]" = weakref.WeakKeyDictionary()


def tasks_of_scope(held_run: HeldRun) -> ScopeTasks:
    """Returns the tasks of the caller's scope."""
    attempt = current_attempt.get()
    owner = attempt if attempt and attempt.writer.held_run is held_run else held_run
    by_part, part = _scopes.setdefault(owner, {}), current_framework.get().scope()
    return by_part.get(part) or by_part.setdefault(part, ScopeTasks())


def path_for_task(held_run: HeldRun, coroutine: Any, context: Context | None = None) -> TaskPath | None:
    """Returns the path for a task that the caller creates, or None if it gets no path of its own.

    `context` is the one that the caller has given to the task, if any.
    """
    tasks = context.copy().run(tasks_of_scope, held_run) if context else tasks_of_scope(held_run)
    if context and tasks is not tasks_of_scope(held_run):  # with this task, a framework enters one of its parts
        tasks.restart()
        return None
    frame = getattr(coroutine, "cr_frame", None)
    label, shared = (frame.f_code.co_name, frame.f_code.co_freevars) if frame else ("task", ())
    given = frame.f_locals.values() if frame else ()
    if _is_in_as_completed():  # it starts its coroutines in the order of a set, so only their arguments identify them
        return tasks.add(f"{label}:{digest_of(arguments_of(coroutine))}", shared, given)
    # A task for a method of the run calls its step at once, so in a fixed order. And this package's tasks for requests
    # differ from host to host.
    if frame and str(frame.f_globals.get("__name__")).startswith("runlog."):
        return None
    return tasks.add(label, shared, given)


def path_for_function(held_run: HeldRun, function: Any, arguments: Iterable[object]) -> TaskPath:
    """Returns the path for a function that the caller passes to a thread."""
    code = getattr(function, "__code__", None)
    label, shared = (code.co_name, code.co_freevars) if inspect.iscode(code) else ("thread", ())
    return tasks_of_scope(held_run).add(label, shared, [*arguments, *parts_of(function)])


def functions_in(path: str) -> str:
    """Returns `invoice/page` for `invoice:2/page:1`."""
    return re.sub(r":[^/]*", "", path)


def ancestors_of(path: str) -> list[str]:
    """Returns `invoice:2` and "" for `invoice:2/page:1`."""
    ancestors = []
    while path:
        path = path.rpartition("/")[0]
        ancestors.append(path)
    return ancestors


def _is_in_as_completed() -> bool:
    frame = inspect.currentframe()
    for _ in range(_MAX_FRAMES):
        if not (frame := frame and frame.f_back):
            break
        if frame.f_code is asyncio.as_completed.__code__:
            return True
    return False
