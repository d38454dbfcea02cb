"""Runs a function in the context variables of a run, whichever task or thread calls it.

The worker of a shared queue calls a job of run A, and A stops, which cancels the job. The worker also serves other
runs, so it must not get that CancelledError. It gets what the function `on_stop` returns or raises.
"""

import asyncio
import functools
import inspect
import threading
from collections.abc import Awaitable, Callable, Coroutine
from contextvars import Context, ContextVar
from typing import Any

from .._records._event_loop_turns import let_code_run
from .._runtime._own_tasks import start_task
from .._runtime._threads import running_loop

# The task or thread in which the wrapped job itself runs.
_job_runner: ContextVar[object] = ContextVar("runlog_job_runner", default=None)


def is_in_job() -> bool:
    """Returns whether the caller is a job that `in_context` has wrapped.

    A task or a thread that the job starts does not count. It can be the worker of a queue, and serve other runs.
    """
    return _job_runner.get() is _task_or_thread()


def in_context(
    job: Callable[..., Any],
    context: Context,
    on_stop: Callable[..., Any],
    on_call: Callable[..., Any] | None = None,
    kept: ContextVar[Any] | None = None,
) -> Callable[..., Any]:
    """Wraps a job so that each call runs in a copy of `context`.

    `on_call` runs first, in the caller's own context. If it returns a value, the call returns that, and the job does
    not run. It and `on_stop` get the positional arguments of the call. The variable `kept` has the caller's value.
    """

    def new_context() -> Context:
        copied = context.copy()
        if kept:
            copied.run(kept.set, kept.get())
        return copied

    def call(arguments: tuple[Any, ...], named: dict[str, Any]) -> Any:
        _job_runner.set(_task_or_thread())
        return job(*arguments, **named)

    @functools.wraps(job)
    def plain(*arguments: Any, **named: Any) -> Any:
        if on_call and (refusal := on_call(*arguments)) is not None:
            return refusal
        try:
            result = new_context().run(call, arguments, named)
        except asyncio.CancelledError:
            return on_stop(*arguments)
        if inspect.isawaitable(result):
            return _awaited_in(new_context(), result, lambda: on_stop(*arguments))
        return result

    @functools.wraps(job)
    async def asynchronous(*arguments: Any, **named: Any) -> Any:
        result = plain(*arguments, **named)
        return await result if inspect.isawaitable(result) else result

    return asynchronous if inspect.iscoroutinefunction(job) else plain


async def _awaited_in(context: Context, work: Awaitable[Any], on_stop: Callable[[], Any]) -> Any:
    """Awaits `work` in a task with the given context.

    If the caller is cancelled, so is the task. If only the task is cancelled, because its run has stopped, this
    returns the result of `on_stop`.
    """
    task = context.run(_start, work)
    try:
        await asyncio.wait([task])
    except asyncio.CancelledError:
        task.cancel()
        await asyncio.wait([task])
        raise
    if task.cancelled():
        await let_code_run()  # a caller who belongs to the run gets its own cancel first
        return on_stop()
    return task.result()


def _start(work: Awaitable[Any]) -> asyncio.Future[Any]:
    if not isinstance(work, Coroutine):
        return asyncio.ensure_future(work)

    async def as_job() -> Any:
        _job_runner.set(_task_or_thread())
        return await work

    task = start_task(as_job())
    task.add_done_callback(lambda _: work.close())  # the task can be cancelled before it begins
    return task


def _task_or_thread() -> object:
    task = asyncio.current_task() if running_loop() else None
    return task or threading.current_thread()
