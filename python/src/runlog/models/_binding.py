"""Takes a run along through a queue. Its worker has the context of the run that has started it, or of none."""

import asyncio
import copy
import functools
import inspect
from collections.abc import Awaitable, Callable
from contextvars import Context
from typing import Any, TypeVar, cast

from .._errors import RunlogError
from .._run import run_of_agent
from .._runtime._progress import bound_run
from .._runtime._threads import context_of_caller
from ._transport import DurableTransport

T = TypeVar("T", bound=Callable[..., Any] | DurableTransport)


def bind_to_run(job: T, /) -> T:
    """Returns a function that works in the present run and step, whichever task or thread calls it.

        await jobs.put(bind_to_run(lambda: openai.responses.create(model=model, input=prompt)))

    Call it inside the agent, for each job of a queue that runs share. If the queue is inside a library, bind the
    DurableTransport and the tools that you give to that library. Do not use these in another step.

    If the run stops, the function raises a RunlogError with the code `run_ended`, so the worker is not cancelled.
    """
    if isinstance(job, DurableTransport):
        transport = copy.copy(job)
        for name in ("handle_request", "handle_async_request"):
            setattr(transport, name, bind_to_run(getattr(job, name)))
        return cast(T, transport)
    if not callable(job) or inspect.isgeneratorfunction(job) or inspect.isasyncgenfunction(job):
        raise TypeError("bind_to_run takes a DurableTransport, or a function that is no generator")
    context = context_of_caller()
    if not (run := context.get(run_of_agent)):
        raise TypeError("call bind_to_run inside the agent, where it adds the job to the queue")
    context.run(bound_run.set, run)

    @functools.wraps(job)
    def plain(*arguments: Any, **named: Any) -> Any:
        try:
            result = context.copy().run(job, *arguments, **named)
        except asyncio.CancelledError:
            raise _stopped() from None
        return _awaited_in(context.copy(), result) if inspect.isawaitable(result) else result

    @functools.wraps(job)
    async def asynchronous(*arguments: Any, **named: Any) -> Any:
        return await plain(*arguments, **named)

    return cast(T, asynchronous if inspect.iscoroutinefunction(job) else plain)


async def _awaited_in(context: Context, work: Awaitable[Any]) -> Any:
    task = context.run(lambda: asyncio.ensure_future(work))
    try:
        await asyncio.wait([task])
    except asyncio.CancelledError:
        task.cancel()
        await asyncio.wait([task])
        raise
    if task.cancelled():
        raise _stopped()
    return task.result()


def _stopped() -> RunlogError:
    return RunlogError("run_ended", "the run or the step of this job has stopped on this host")
