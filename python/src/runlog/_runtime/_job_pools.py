"""Replaces the event loop's executor for the jobs of agents, such as those of `asyncio.to_thread`.

That executor has only a few threads, so the hanging jobs of one run would block all other runs, and the exit. Here each
attempt of a step has its own pool, and so has the code of each run outside steps. A pool only limits how many of the
shared worker threads its jobs use at once.

A library that has started before the client does not see an agent's `run_in_executor(None, …)`. So that job lacks the
library's span or scope. `asyncio.to_thread` keeps them.
"""

import atexit
import concurrent.futures
import os
import threading
import weakref
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from .._lease._held_run import HeldRun
from .._step import Attempt
from ._worker_threads import idle_thread

_pools: "weakref.WeakKeyDictionary[Attempt | HeldRun, _Pool]" = weakref.WeakKeyDictionary()
_unfinished: "set[_Job]" = set()  # the jobs of all pools, for the wait at the exit


def submit_job(held_run: HeldRun, attempt: Attempt | None, work: Callable[[], Any], pool_size: int) -> Future[Any]:
    """Runs a function in the pool of an attempt, or else in that of the run."""
    pool = _pools.setdefault(attempt or held_run, _Pool(pool_size))
    job = _Job(held_run, attempt)
    _unfinished.add(job)
    job.add_done_callback(_unfinished.discard)
    pool.submit(job, work)
    return job


class _Job(Future[Any]):
    """The outcome of a function that an agent has given to the event loop's executor."""

    def __init__(self, held_run: HeldRun, attempt: Attempt | None) -> None:
        super().__init__()
        self._held_run, self._attempt, self._is_stopped = held_run, attempt, False

    def cancel(self) -> bool:
        # A host cancels the agent's tasks when the run stops, and asyncio passes that on to the jobs that they await.
        # A running job cannot be cancelled, but the exit need not wait for it then.
        self._is_stopped = self._held_run.has_stopped
        return super().cancel()

    @property
    def is_given_up(self) -> bool:
        """Whether a timeout or the stop of its run has ended the wait for it."""
        return self._is_stopped or (self._attempt is not None and self._attempt.is_given_up)


class _Pool:
    """A queue of jobs that uses at most `size` threads."""

    def __init__(self, size: int) -> None:
        self._lock, self._free_threads = threading.Lock(), size
        self._queue: deque[tuple[_Job, Callable[[], Any]]] = deque()

    def submit(self, job: _Job, work: Callable[[], Any]) -> None:
        with self._lock:
            self._queue.append((job, work))
            if self._free_threads:
                idle_thread().put(self._run_jobs)
                self._free_threads -= 1

    def _run_jobs(self) -> None:
        """Runs queued jobs in the current thread until none is left."""
        while True:
            with self._lock:
                if not self._queue:
                    self._free_threads += 1
                    return
                job, work = self._queue.popleft()
            if job.set_running_or_notify_cancel():
                try:
                    job.set_result(work())
                except BaseException as error:
                    job.set_exception(error)


@atexit.register
def _wait_for_jobs() -> None:
    """Waits at the exit for the jobs that are still wanted, as the event loop's executor would."""
    concurrent.futures.wait([job for job in _unfinished.copy() if not job.is_given_up])


def _forget_jobs() -> None:
    """Resets the state in a forked process. It has none of the threads, and would wait for them for ever."""
    _unfinished.clear()
    _pools.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_jobs)
