"""`transport_for` and `bind_to_run`, which tie a transport or a function to a run or a step.

The current run is normally found in context variables. But if run A starts the worker of a shared queue, that worker
has the context of A, even while it does a job of run B. So B binds its job, which then runs in the context of B.
"""

import functools
import inspect
from collections.abc import Callable, Collection
from contextvars import Context
from datetime import timedelta
from typing import Any, NoReturn, cast

from .._errors import RunlogError
from .._option_names import with_checked_options
from .._retry import Retry
from .._run import Run, run_of_agent
from .._runtime._open_steps import bound_to
from .._runtime._thread_origins import context_of_caller
from .._step import Attempt, Step, current_attempt
from .._steps._framework import current_framework
from .._usage._hooked_calls import hooked_calls
from ._context_switching import in_context
from ._tools._expected_tool_calls import TOOL_NAME
from ._tools._skipped_call_check import SkippedCallCheck
from ._transport import DurableTransport, error_response
from ._unused_transport_warning import TransportUse
from ._wrong_owner_check import check_owner

_STOPPED = "the run or the step of this job has stopped on this host"


@with_checked_options
def transport_for(
    place: Run[Any] | Step | None,
    transport: Any = None,
    *,
    retry: Retry | None = None,
    timeout: float | timedelta | None = None,
    silent: bool = False,
    store_instructions: bool = False,
    may_repeat: Collection[str] = (),
) -> DurableTransport:
    """Returns a transport whose requests belong to a run or a step, whichever task or thread sends them.

        openai = AsyncOpenAI(http_client=httpx.AsyncClient(transport=transport_for(run)))

    `place` is that run or step. Inside a step, pass that step. In a tool, pass `runlog.current_step()`. After `place`
    has ended, the SDK gets the status 400. Outside runs, `current_step()` is None, and the requests then pass through.

    `transport` sends the requests. Give it your settings for TLS and connections, not the client. The default
    follows `HTTPS_PROXY`. Take your own from the same package as the client, httpx or httpx2.

    Each request is a step with five attempts, unless `retry` says otherwise. The pauses follow `Retry-After`. `timeout`
    limits each attempt. The function `when` of `retry` gets a ModelError, or a TimeoutError. After the last attempt,
    the SDK gets the provider's error. If there is none, it gets the status 502, or 504 after a timeout.

    With `silent`, the replies do not become part of the conversation. The transport of a tool's step is always silent.
    If a tool uses that of the run without `silent`, the run fails with `wrong_client` before the request. The host
    warns of other requests from inside a step.

    If a tool is not durable, its result is taken from the next request to the model. A host that replays such a call
    would run its tool again, so the run then fails with `tool_not_durable`. Make the tool durable, and retry the run.
    Or list its name in `may_repeat`, if it may run twice, as a handoff may.

    If a call that is not silent fails, and no step, event or delivered result follows, the run fails with
    `model_call_failed`. The host warns if a run completes and none of its transports has had a model request.

    With `store_instructions`, credentials with `write` can read the instructions, the names of the tools and the
    settings of each request. Equal ones are stored once in a run.

    You need not close the result: all share their connections, or use those of `transport`, which they never close.
    """
    durable = DurableTransport(
        transport,
        retry=retry,
        timeout=timeout,
        silent=silent,
        store_instructions=store_instructions,
        may_repeat=may_repeat,
    )
    context = _bound_context(place)
    if run := context.get(run_of_agent):
        # Creating this registers the warning at the end of the run.
        run._execution.singleton(TransportUse)
    check = functools.partial(check_owner, context, is_silent=silent)
    for name in ("handle_request", "handle_async_request"):
        bound = in_context(getattr(durable, name), context, on_stop=_reject_request, on_call=check, kept=hooked_calls)
        setattr(durable, name, bound)
    return durable


def bind_to_run[T: Callable[..., Any]](job: T, place: Run[Any] | Step | None, /) -> T:
    """Returns a function that works in a run or a step, whichever task or thread calls it.

        tools = [bind_to_run(charge, run)]

    Inside a step, pass that step. If the run stops, the function raises a RunlogError with the code `run_ended`,
    so the worker of a queue is not cancelled.

    If the run's last reply calls a bound tool, and that call gets no step, no result and no interrupt, the run fails
    with `tool_call_skipped`. See `leave_calls_open`.
    """
    if not callable(job) or inspect.isgeneratorfunction(job) or inspect.isasyncgenfunction(job):
        raise TypeError("bind_to_run takes a function that is no generator")
    context = _bound_context(place)
    run, tool_name = context.get(run_of_agent), getattr(job, TOOL_NAME, None)
    if run and tool_name:
        run._execution.singleton(SkippedCallCheck).bind(
            tool_name, context_of_caller().run(run._execution.scopes.attempt)
        )
    return cast(T, in_context(job, context, on_stop=_reject_job))


def _bound_context(scope: Run[Any] | Step | None) -> Context:
    context = _context_of(scope)
    context.run(bound_to.set, scope)
    return context


def _context_of(scope: Run[Any] | Step | None) -> Context:
    """Returns the context of a run or a step. A caller that is already in it keeps the variables that it has set."""
    caller = context_of_caller()
    if scope is None and not caller.get(run_of_agent):
        return caller  # the program has passed `current_step()` outside any run, so there is nothing to bind to
    if isinstance(scope, Run):
        context = scope._execution.held_run.context.copy()
    elif isinstance(scope, Step):
        context = _context_of_attempt(scope._work)
    else:
        raise TypeError(f"the scope of a transport or a function is a run or a step, not {type(scope).__name__}")
    scope_variables = (run_of_agent, current_attempt, current_framework)
    is_in_scope = all(caller.get(variable) is context.get(variable) for variable in scope_variables)
    return caller if is_in_scope else context


def _context_of_attempt(attempt: Attempt) -> Context:
    step_context, agent_context = attempt.context, attempt.writer.held_run.context
    # If the worker of a shared queue has called the step, the step's context can be that of another run.
    is_in_own_run = step_context.get(run_of_agent) is agent_context[run_of_agent]
    context = (step_context if is_in_own_run else agent_context).copy()
    context.run(current_attempt.set, attempt)
    return context


def _reject_job(*_: object) -> NoReturn:
    raise RunlogError("run_ended", _STOPPED) from None


def _reject_request(request: Any) -> Any:
    return error_response(request, RunlogError("run_ended", _STOPPED))
