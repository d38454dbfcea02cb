"""Tracks to which run and step each thread belongs.

A step's name depends on the step around it, which contextvars tell. But a new thread does not inherit contextvars, and
Python has no hook for that. So `watch_threads` monkey-patches `Thread.start` and `ThreadPoolExecutor.submit`. When an
agent calls them, the thread gets the agent's context as its "origin". Other callers are not affected.
"""

import functools
import threading
import types
from collections.abc import Callable, Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import Context, ContextVar, copy_context
from typing import Any

from .._lease._held_run import HeldRun
from .._step import current_attempt
from ._around_hook import hooked_in_thread
from ._job_pools import submit_job
from ._task_factory import current_run
from ._task_paths import current_task_path, path_for_function

# The context of the agent code that has given this thread its work. A job with its own context has no origin.
_origin: ContextVar[Context | None] = ContextVar("runlog_origin", default=None)


def context_of_caller() -> Context:
    """Returns a copy of the caller's context, or of that in which an agent has given the caller's thread its work."""
    # A caller whose own context has a run needs no origin.
    origin = None if current_run.get() else _origin.get()
    return copy_context() if origin is None else origin.copy()


def outside_runs() -> Context:
    """Returns the caller's context without its run, for a thread or a connection that also serves others."""
    context = Context()
    for variable, value in copy_context().items():
        if not variable.name.startswith("runlog_"):
            context.run(variable.set, value)
    return context


@functools.cache
def watch_threads() -> None:
    """Patches threads and thread pools once, so that `context_of_caller` works in them.

    It also gives each step and each agent its own pool for `asyncio.to_thread`. In the event loop's small default pool,
    the hanging jobs of one run would block all other runs.
    """
    start = threading.Thread.start
    submit: Callable[..., Future[Any]] = ThreadPoolExecutor.submit

    @functools.wraps(start)
    def start_with_origin(thread: threading.Thread) -> None:
        if held_run := (context := context_of_caller()).get(current_run):
            _set_path(context, held_run, getattr(thread, "_target", None) or thread.run, getattr(thread, "_args", ()))
            vars(thread)["run"] = _run_with_origin(thread, context)
        start(thread)

    @functools.wraps(submit)
    def submit_with_origin(pool: ThreadPoolExecutor, fn: Any, /, *arguments: Any, **options: Any) -> Future[Any]:
        context = context_of_caller()
        if not (held_run := context.get(current_run)):
            return submit(pool, fn, *arguments, **options)
        _set_path(context, held_run, fn, arguments)
        work = functools.partial(fn, *arguments, **options)
        is_default_executor = pool._thread_name_prefix == "asyncio"
        if is_default_executor and not held_run.dropped.is_set():
            job = _submit_to_own_pool(held_run, context, work, pool._max_workers)
        else:  # the program's pool may start a thread now, which must not belong to this run for ever
            job = outside_runs().run(submit, pool, functools.partial(_with_origin, context, work))
        return _track_job(held_run, job)

    threading.Thread.start = start_with_origin  # type: ignore[method-assign, assignment]
    ThreadPoolExecutor.submit = submit_with_origin  # type: ignore[method-assign, assignment]


def _set_path(context: Context, held_run: HeldRun, function: object, arguments: Iterable[object]) -> None:
    """Makes the work of a thread a task of its own for the steps that it calls."""
    context.run(current_task_path.set, context.run(path_for_function, held_run, function, arguments))


def _submit_to_own_pool(held_run: HeldRun, context: Context, work: Callable[[], Any], pool_size: int) -> Future[Any]:
    """Runs a job for the event loop's executor in the pool of its step, or of its run if the step has returned."""
    attempt = context.get(current_attempt)
    if attempt and attempt.returned:
        attempt = None
    hooked = functools.partial(hooked_in_thread, held_run, attempt, work, is_executor_job=True)
    in_new_context = functools.partial(Context().run, _with_origin, context, hooked)  # no variable outlasts the job
    return submit_job(held_run, attempt, in_new_context, pool_size)


def _track_job[T](held_run: HeldRun, job: Future[T]) -> Future[T]:
    """Counts a job as a running function of the run until it ends. A cancel ends only the wait, not the thread."""
    end = held_run.functions.begin()
    job.add_done_callback(lambda _: end())
    return job


def _run_with_origin(thread: threading.Thread, context: Context) -> Callable[[], None]:
    """Returns a replacement for `thread.run` that sets the origin.

    It is a bound method, because other libraries that patch `start` call its function with the thread.
    """
    given = thread.run

    def run(thread: threading.Thread) -> None:
        vars(thread).pop("run", None)  # the program can keep the thread for longer than the run
        _with_origin(context, given)

    return types.MethodType(run, thread)


def _with_origin[T](context: Context, job: Callable[[], T]) -> T:
    """Calls a job with `context` as the origin of the current thread."""
    token = _origin.set(context)
    try:
        return job()
    finally:
        _origin.reset(token)
        if path := context.get(current_task_path):
            path.end()
