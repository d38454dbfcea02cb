"""Guesses whether a task has lost a race: somebody has stopped waiting for it, and nobody waits for it now.

After `asyncio.wait([inbox, timer], return_when=FIRST_COMPLETED)`, the losing inbox task still runs. If it took a
message from the queue, the agent would never get that message. So an inbox step first asks this module.

A task that nobody has ever waited for is a background listener, and has not lost. Waiting for a task means having a
done callback on it. asyncio has no public list of these callbacks, so this module reads private attributes. Without
them, no task has lost.

This heuristic stays for programs without `Run.race`. Do not extend it.
"""

import asyncio
import weakref
from collections.abc import Callable
from typing import Any


class _Watch:
    """Replaces a task's method `remove_done_callback`. `asyncio.wait` calls that when it stops waiting."""

    def __init__(self, task: asyncio.Task[Any], creator: asyncio.Task[Any] | None) -> None:
        self.task = weakref.ref(task)
        self.creator = weakref.ref(creator) if creator else None
        self._was_left = False  # whether somebody has stopped waiting for the task

    def __call__(self, callback: Any) -> int:
        self._was_left = True
        task = self.task()
        return type(task).remove_done_callback(task, callback) if task else 0

    def has_lost(self) -> bool:
        task, was_left = self.task(), self._was_left
        if not task or task.done() or not hasattr(task, "_callbacks"):
            return False
        for callback, _ in task._callbacks or ():
            if (results := _queue_of_as_completed(callback)) is not None:
                if getattr(results, "_getters", True):  # somebody waits for the next result of `as_completed`
                    return False
                was_left = True
            elif not _is_bookkeeping(callback):  # somebody waits for the task
                return False
        return was_left


def watch_races(task: Any) -> None:
    """Begins to watch a new task."""
    task.remove_done_callback = _Watch(task, asyncio.current_task(task.get_loop()))


def unwatch(task: asyncio.Future[Any]) -> None:
    """Stops watching a task. Its inboxes then never count as lost, even if the task that has created it loses."""
    if isinstance(task.remove_done_callback, _Watch):
        del task.remove_done_callback


def race_of_caller() -> Callable[[], bool]:
    """Returns a function that tells whether a race is lost: by the current task, its creator, or a creator of that."""
    watches: list[_Watch] = []
    task: Any = asyncio.current_task()
    while task and isinstance(watch := task.remove_done_callback, _Watch):
        watches.append(watch)
        task = watch.creator and watch.creator()
    return lambda: any(watch.has_lost() for watch in watches)


def _is_bookkeeping(callback: Any) -> bool:
    """Returns whether a done callback is a method of a container, as in `task.add_done_callback(tasks.discard)`."""
    return isinstance(getattr(callback, "__self__", None), set | list | dict)


def _queue_of_as_completed(callback: Any) -> "asyncio.Queue[Any] | None":
    """Returns the result queue of `as_completed` if a callback belongs to that function, and otherwise None.

    `as_completed` never removes its callbacks. So only a reader at this queue shows that somebody still waits.
    """
    if type(getattr(callback, "__self__", None)).__name__ != "_AsCompletedIterator":
        return None
    used = vars(callback.__self__).values()
    return next((one for one in used if isinstance(one, asyncio.Queue)), None)
