"""The decorator `durable_tool`, which makes each call of a tool a step, and `tool_key`."""

import asyncio
import dataclasses
import functools
import inspect
import uuid
from collections.abc import Awaitable, Callable, Coroutine
from datetime import timedelta
from typing import Any, overload

from .._durations import timeout_of
from .._errors import StepFailed
from .._option_names import flag_of
from .._retry import Backoff, Retry
from .._runtime._thread_origins import context_of_caller
from .._runtime._threads import in_loop
from .._runtime._user_functions import call
from .._step import Step, current_step
from .._steps._execution import Execution
from .._steps._function_step import StepOptions, run_step
from .._values._signatures import signature_of
from ._calling_run import reject_unbound_tool, run_for_tool, wait_for
from ._context_switching import is_in_job
from ._providers._provider_json import without
from ._tools._copied_results import outcome_of_copy
from ._tools._earlier_tool_calls import EarlierCalls
from ._tools._expected_tool_calls import TOOL_NAME, durable_tool_names
from ._tools._tool_invocation import CALL_ID, ToolInvocation
from ._tools._tool_step_choice import choose_tool_step
from ._tools._unmatched_errors import UnmatchedErrors


@overload
def durable_tool[F: Callable[..., Any]](fn: F, /) -> F: ...
@overload
def durable_tool[F: Callable[..., Any]](
    *,
    name: str | None = None,
    repeat: bool = True,
    retry: Retry | None = None,
    timeout: float | timedelta | None = None,
) -> Callable[[F], F]: ...
def durable_tool(
    fn: Any = None,
    /,
    *,
    name: str | None = None,
    repeat: bool = True,
    retry: Retry | None = None,
    timeout: float | timedelta | None = None,
) -> Any:
    """Makes each call of a function a step. Its result becomes that of the model's call in the conversation.

        @durable_tool
        async def charge(euros: int) -> str:
            return await pay(euros, idempotency_key=tool_key())

    The function keeps its signature. Put this decorator below that of your library. `name` is the name that the model
    knows, by default that of the function. The other options are those of `Run.tool`.

    In an agent, call the tool through `bind_to_run(charge, run)`. Otherwise the run fails with the code
    `tool_not_bound`, before the tool begins. A bound function may call the tool directly, but the steps, tasks and
    threads that it starts may not.

    runlog must find the model's call that the function serves. So pass the id of the call, as in
    `charge(5, tool_call_id=call.id)`, unless your library does. The function need not declare that parameter, except
    for type checkers.

    With `tool_call_id=`, readers get the function's result at once. Otherwise they get it as the next request to a
    model has it, with the changes of your library's hooks. If `history_for` or the end of the run comes first, they get
    the function's own result. For an exception other than a PublicError, they get "The tool failed."

    Without an id, the call is found by its arguments. If parallel replies have equal calls, the later reply waits up to
    3 s for the tool of the earlier one to begin. If no call is found, the tool runs as a step of its own. The
    conversation then gets the call's result from the next request to a model.

    After `run.interrupt`, the run with the decision calls the tool for the earlier run's call. Changed arguments need
    the id. The tool runs only after a clear yes, such as `{"approved": True}`. After a denial or without a decision, it
    raises `not_approved`. Any other payload fails the run with `unclear_decision`. If the approval has `editedArgs`,
    pass those, or the run fails with `edit_not_supported`. After both failures, the interrupt reopens.

    Each host gets the function's result or exception. Outside a run, the function is only called. Inside a run, a
    function that is not async must be called in a thread. If a call has got its result before its tool was made
    durable, the tool returns that text and does not run.
    """
    flag_of(repeat, "repeat")
    options = StepOptions(repeat=repeat, backoff=Backoff.of(retry), timeout=timeout_of(timeout), keeps_types=True)
    return functools.partial(_decorated, name=name, options=options) if fn is None else _decorated(fn, name, options)


def tool_key() -> str:
    """Returns the idempotency key of the tool that calls this. It is the same in each attempt, and new outside runs."""
    step = context_of_caller().run(current_step)
    return step.key if step else uuid.uuid4().hex


def _decorated(fn: Any, name: str | None, options: StepOptions) -> Any:
    if not (inspect.isroutine(fn) or isinstance(fn, functools.partial)):
        advice = "Set a name with name=" if isinstance(fn, str) else "Put it below the decorator of your library"
        raise TypeError(f"durable_tool takes a function, not {type(fn).__name__}. {advice}")
    if inspect.isgeneratorfunction(fn) or inspect.isasyncgenfunction(fn):
        raise TypeError("durable_tool cannot store what a generator yields. Return a list")
    name = name or getattr(fn, "__name__", None)
    if not name:
        raise TypeError("durable_tool needs the option `name` for a function without one")
    tool = _Tool(fn, name, options)
    durable_tool_names.add(name)  # the code that reads a model's reply learns from this which calls get a step

    @functools.wraps(fn)
    async def asynchronous(*arguments: Any, **named: Any) -> Any:
        run = run_for_tool(name)
        if not run:
            return await tool.call(arguments, named)
        # The function runs in the caller's event loop, because its connections can belong to that loop.
        caller_loop = asyncio.get_running_loop()
        invocation = tool.invocation_with(arguments, named)
        work = tool.perform(run._execution, invocation, lambda _: in_loop(caller_loop, tool.call(arguments, named)))
        # Steps run in the host's event loop, which can belong to another thread than the caller's.
        return await run._in_host_loop(work)

    @functools.wraps(fn)
    def blocking(*arguments: Any, **named: Any) -> Any:
        run = run_for_tool(name)
        if not run:
            return tool.call(arguments, named)
        invocation = tool.invocation_with(arguments, named)
        in_thread = functools.partial(call, lambda _: tool.call(arguments, named))  # `call` runs it in a worker thread
        work = tool.perform(run._execution, invocation, in_thread)
        # This blocks the caller's thread. In the host's event loop, it fails the run instead, with these two texts.
        return wait_for(run, work, f"The synchronous tool {name}", "Make it async")

    decorated = asynchronous if inspect.iscoroutinefunction(fn) else blocking
    setattr(decorated, TOOL_NAME, name)
    return decorated


class _Tool:
    """A decorated function."""

    def __init__(self, fn: Callable[..., Any], name: str, options: StepOptions) -> None:
        self._fn, self._name, self._options, self._signature = fn, name, options, signature_of(fn)

    def call(self, arguments: tuple[Any, ...], named: dict[str, Any]) -> Any:
        """Calls the function. It passes `tool_call_id` on only if the function accepts that argument."""
        parameters = self._signature.parameters
        has_kwargs = any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters.values())
        takes_id = CALL_ID in parameters or has_kwargs
        return self._fn(*arguments, **(named if takes_id else without(named, CALL_ID)))

    def invocation_with(self, arguments: tuple[Any, ...], named: dict[str, Any]) -> ToolInvocation:
        """Maps the arguments to their parameter names.

        It does not validate them, so the function raises its own error.
        """
        positional = dict(zip(self._signature.parameters, arguments, strict=False))
        # A function with `*args` can get more arguments than it has parameters. Keep them all under one name.
        rest = {"*": arguments} if len(positional) < len(arguments) else {}
        return ToolInvocation(self._name, positional | rest | named)

    def perform(
        self, execution: Execution, invocation: ToolInvocation, work: Callable[[Step], Awaitable[Any]]
    ) -> Coroutine[Any, Any, Any]:
        """Returns what the host's event loop must do. Call this in the task or thread that has called the tool."""
        if not is_in_job():
            return reject_unbound_tool(execution, self._name)
        return self._run_as_step(execution, invocation, work)

    async def _run_as_step(
        self, execution: Execution, invocation: ToolInvocation, work: Callable[[Step], Awaitable[Any]]
    ) -> Any:
        """Finds the model's call, and runs the tool as its step."""

        @functools.wraps(self._fn)  # its annotation gives a stored result its types
        async def function(step: Step) -> Any:
            return await work(step)

        step_name, call_id, copied_result = await choose_tool_step(execution, invocation)
        if copied_result:
            return outcome_of_copy(copied_result)
        # If this run's decision denies a call whose tool an earlier run has begun, the tool must not run again.
        repeat = self._options.repeat and call_id not in execution.singleton(EarlierCalls).interrupts.denied_call_ids
        # In the loop of a library, a hook can mask the result before the model gets it.
        holds_result = not invocation.has_id_argument
        options = dataclasses.replace(self._options, call_id=call_id, repeat=repeat, holds_result=holds_result)
        try:
            return await run_step(execution, step_name, function, options)
        except StepFailed as failure:
            raised = failure.__cause__
            if call_id is None:
                execution.singleton(UnmatchedErrors).add(failure)
            # A failure with a code, such as a timeout, comes from runlog and not from the tool. It stays a StepFailed.
            if failure.code or not isinstance(raised, Exception):
                raise
        raise raised  # unwrapped, because libraries handle a tool's error by its class
