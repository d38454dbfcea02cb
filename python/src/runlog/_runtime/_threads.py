"""Runs blocking user code in threads, and tracks to which run and step each thread belongs.

A step's name depends on the step around it, which contextvars tell. But a new thread does not inherit contextvars, and
Python has no hook for that. So `watch_threads` monkey-patches `Thread.start` and `ThreadPoolExecutor.submit`. When an
agent calls them, the thread gets the agent's context as its "origin". Other callers are not affected.

The module also has a shared set of daemon threads. They run synchronous step functions (`in_thread`), and the jobs
that agents give to the event loop's executor (`_Pool`). So a function that hangs blocks no other run.
"""

import asyncio
import atexit
import concurrent.futures
import contextlib
import functools
import os
import threading
import types
import weakref
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import Context, ContextVar, copy_context
from queue import Empty, SimpleQueue
from typing import Any, TypeVar

from .._errors import Exited
from .._lease._leases import HeldRun
from .._step import Attempt, current_attempt
from .._warnings import warn_once
from ._agent_tasks import current_run
from ._around_hook import hooked_in_thread

T = TypeVar("T")

_Work = Callable[[], Callable[[], object] | None]
"""What a thread does. It can return a function that the thread calls as soon as it is free again."""

_IDLE_TIME = 60.0  # seconds without work after which a thread ends

# The context of the agent code that has given this thread its work. A job with its own context has no origin.
_origin: ContextVar[Context | None] = ContextVar("runlog_origin", default=None)
_idle: list[SimpleQueue[_Work]] = []  # one queue for each thread that waits for work
# One pool for each attempt of a step, and one for the code of each run outside steps.
_pools: "weakref.WeakKeyDictionary[Attempt | HeldRun, _Pool]" = weakref.WeakKeyDictionary()
_unfinished: "set[_Job]" = set()  # the jobs of all pools, for the wait at the exit


async def in_thread(work: Callable[[], T]) -> T:
    """Runs a function in an idle thread or in a new one, with the caller's context and inside the hook of its run.

    The event loop's executor has only a few threads, and also resolves the names of the nodes. Blocking tools must not
    use it up. A tool that hangs must not keep the process alive either.
    """
    loop, context = asyncio.get_running_loop(), copy_context()
    returned = asyncio.Event()
    values: list[T] = []
    error: BaseException | None = None
    attempt, thread = current_attempt.get(), _idle_thread()
    held_run = current_run.get() or (attempt.writer.held_run if attempt else None)
    # Count the function as running until its thread is done with it, also after the caller was cancelled.
    end_function = held_run.functions.begin() if held_run else lambda: None

    def call() -> Callable[[], None]:
        nonlocal error
        try:
            values.append(context.run(hooked_in_thread, held_run, attempt, work))
        except (Exception, asyncio.CancelledError) as raised:
            error = raised
        except BaseException as raised:  # signals reach only the main thread
            error = Exited(raised)
        asyncio.set_event_loop(None)  # the function may have set a loop and closed it
        return report  # called once the thread is idle, so that the next step can reuse it

    def report() -> None:
        end_function()
        with contextlib.suppress(RuntimeError):  # the event loop is closed
            loop.call_soon_threadsafe(returned.set)

    thread.put(call)
    try:
        await returned.wait()
    except asyncio.CancelledError:
        if attempt and attempt.timeout:
            warn_once("the step %s has timed out, but its thread goes on and can still have its effect", attempt.name)
        raise
    if error is not None:
        raise error
    return values[0]


def running_loop() -> asyncio.AbstractEventLoop | None:
    """Returns the event loop of the caller's thread, if it has one."""
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def wait_in(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine in the event loop of another thread, and blocks until it has a result."""
    try:
        return asyncio.run_coroutine_threadsafe(work, loop).result()
    except concurrent.futures.CancelledError:  # this is an Exception, so a library would catch it and go on
        raise asyncio.CancelledError from None


def context_of_caller() -> Context:
    """Returns a copy of the caller's context, or of that in which an agent has given the caller's thread its work."""
    # A caller whose own context has a run needs no origin.
    origin = None if current_run.get() else _origin.get()
    return copy_context() if origin is None else origin.copy()


@functools.cache
def watch_threads() -> None:
    """Makes `context_of_caller` work, and gives each step and each agent its own limit for `asyncio.to_thread`."""
    start = threading.Thread.start
    submit: Callable[..., Future[Any]] = ThreadPoolExecutor.submit

    @functools.wraps(start)
    def start_with_origin(thread: threading.Thread) -> None:
        if (context := context_of_caller()).get(current_run):
            vars(thread)["run"] = _run_with_origin(thread, context)
        start(thread)

    @functools.wraps(submit)
    def submit_with_origin(pool: ThreadPoolExecutor, fn: Any, /, *arguments: Any, **options: Any) -> Future[Any]:
        context = context_of_caller()
        if not (held_run := context.get(current_run)):
            return submit(pool, fn, *arguments, **options)
        work = functools.partial(fn, *arguments, **options)
        # asyncio gives its default executor this name. `dropped` is set when this process is done with the run.
        is_default_executor = pool._thread_name_prefix == "asyncio"
        if not is_default_executor or held_run.dropped.is_set():
            # Use the program's pool. It may start a thread now, which must not belong to this run for ever.
            job_with_origin = functools.partial(_with_origin, context, work)
            return _track_job(held_run, outside_runs().run(submit, pool, job_with_origin))
        # Replace the event loop's executor with a pool of the step, or of the run if the step has returned.
        if (attempt := context.get(current_attempt)) and attempt.returned:
            attempt = None
        work = functools.partial(hooked_in_thread, held_run, attempt, work, is_job=True)
        job = functools.partial(Context().run, _with_origin, context, work)  # no variable lasts until the next job
        own_pool = _pools.setdefault(attempt or held_run, _Pool(pool._max_workers))
        return _track_job(held_run, own_pool.submit(_Job(held_run, attempt), job))

    threading.Thread.start = start_with_origin  # type: ignore[method-assign, assignment]
    ThreadPoolExecutor.submit = submit_with_origin  # type: ignore[method-assign, assignment]


def _track_job(held_run: HeldRun, job: Future[T]) -> Future[T]:
    """Counts a job as a running function of the run until it ends. A cancel ends only the wait, not the thread."""
    end = held_run.functions.begin()
    job.add_done_callback(lambda _: end())
    return job


def outside_runs() -> Context:
    """Returns the caller's context without its run, for a thread or a connection that also serves others."""
    context = Context()
    for variable, value in copy_context().items():
        if not variable.name.startswith("runlog_"):
            context.run(variable.set, value)
    return context


def _run_with_origin(thread: threading.Thread, context: Context) -> Callable[[], None]:
    """Returns a replacement for `thread.run` that sets the origin.

    It is a bound method, because other libraries that patch `start` call its function with the thread.
    """
    given = thread.run

    def run(thread: threading.Thread) -> None:
        vars(thread).pop("run", None)  # the program can keep the thread for longer than the run
        _with_origin(context, given)

    return types.MethodType(run, thread)


def _with_origin(context: Context, job: Callable[[], T]) -> T:
    """Calls a job with `context` as the origin of the current thread."""
    token = _origin.set(context)
    try:
        return job()
    finally:
        _origin.reset(token)


class _Job(Future[Any]):
    """The outcome of a function that an agent has given to the event loop's executor."""

    def __init__(self, held_run: HeldRun, attempt: Attempt | None) -> None:
        super().__init__()
        self._held_run, self._attempt, self._is_stopped = held_run, attempt, False

    def cancel(self) -> bool:
        self._is_stopped = self._held_run.has_stopped
        return super().cancel()

    @property
    def is_given_up(self) -> bool:
        """Whether a timeout or the stop of its run has ended the wait for it."""
        return self._is_stopped or (self._attempt is not None and self._attempt.is_given_up)


class _Pool:
    """Replaces the event loop's executor for one step or run. It uses at most `size` of the shared threads."""

    def __init__(self, size: int) -> None:
        self._lock, self._free = threading.Lock(), size
        self._jobs: deque[tuple[Future[Any], Callable[[], Any]]] = deque()

    def submit(self, future: _Job, job: Callable[[], Any]) -> _Job:
        _unfinished.add(future)
        future.add_done_callback(_unfinished.discard)
        with self._lock:
            self._jobs.append((future, job))
            if self._free:
                _idle_thread().put(self._work)
                self._free -= 1
        return future

    def _work(self) -> None:
        """Runs queued jobs in the current thread until none is left."""
        while True:
            with self._lock:
                if not self._jobs:
                    self._free += 1
                    return
                future, job = self._jobs.popleft()
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(job())
                except BaseException as error:
                    future.set_exception(error)


def _idle_thread() -> SimpleQueue[_Work]:
    """Returns the work queue of an idle thread, or of a new one.

    All steps and pools share these threads, because libraries keep a connection for each thread.
    """
    with contextlib.suppress(IndexError):
        return _idle.pop()
    work: SimpleQueue[_Work] = SimpleQueue()
    # Start it in an empty context. A tracing library that patches `start` would give it the current span for ever.
    Context().run(lambda: threading.Thread(target=_serve, args=[work], name="runlog-step", daemon=True).start())
    return work


def _serve(queue: SimpleQueue[_Work]) -> None:
    """The main function of a thread. It ends after `_IDLE_TIME` without work."""
    process = os.getpid()
    while os.getpid() == process:  # if the work has forked, the child ends with this thread
        try:
            _do_work(queue.get(timeout=_IDLE_TIME), queue)
        except Empty:
            with contextlib.suppress(ValueError):  # somebody has just taken this thread
                _idle.remove(queue)
                return


def _do_work(work: _Work, queue: SimpleQueue[_Work]) -> None:
    """Does one piece of work. This is a separate function, so that an idle thread keeps no reference to a run."""
    report = work()
    _idle.append(queue)
    if report:
        report()


@atexit.register
def _wait_for_jobs() -> None:
    """Waits at the exit for the jobs that are still wanted, as the event loop's executor would."""
    concurrent.futures.wait([job for job in _unfinished.copy() if not job.is_given_up])


def _forget_jobs() -> None:
    """Resets the state in a forked process. It has none of the threads, and would wait for them for ever."""
    _unfinished.clear()
    _pools.clear()
    _idle.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_jobs)
