"""Calls of function tools as steps."""

import asyncio
import copy
import json
from collections.abc import Awaitable, Callable, Iterable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from agents import FunctionTool, ToolOutputFileContent, ToolOutputImage, ToolOutputText
from agents.tool import (
    ToolErrorFunction,
    default_tool_timeout_error_message,
    invoke_function_tool,
    resolve_function_tool_failure_error_function,
    set_function_tool_failure_error_function,
)
from agents.tool_context import ToolContext
from pydantic_core import to_jsonable_python

from .._calling import in_loop
from .._context import keeper_of
from .._errors import StepFailed
from .._events import result_event, to_text
from .._execution import Execution, escape
from .._step import Step, current_attempt
from ._answer import METADATA

_PARTS = (ToolOutputText, ToolOutputImage, ToolOutputFileContent)


@dataclass
class RunningTool:
    """What the agents need that a tool runs."""

    execution: Execution
    no_repeat: frozenset[str]
    ended: bool = False
    """An agent in a task can outlive its tool, and even the run. It then has no more steps."""


current_tool: ContextVar[RunningTool | None] = ContextVar("runlog_openai_tool", default=None)


def durable_tool(execution: Execution, no_repeat: frozenset[str], tool: FunctionTool) -> FunctionTool:
    """Returns a copy of a tool whose calls are steps, and whose results readers see."""

    async def invoke(context: ToolContext[Any], arguments: str) -> Any:
        id = context.tool_call_id
        name, store = f"tool:{escape(id)}", lambda output: storable(tool, output)
        return await tool_step(execution, no_repeat, name, id, tool, context, arguments, store)

    return with_invoker(tool, invoke)


def with_invoker(tool: FunctionTool, invoke: Callable[[ToolContext[Any], str], Awaitable[Any]]) -> FunctionTool:
    """Returns a copy of a tool with a function that calls `tool_step`."""
    durable = copy.copy(tool)
    durable.on_invoke_tool = invoke
    durable.timeout_seconds = None  # the limit applies inside the step, so that a timeout is its recorded result
    return durable


async def tool_step(
    execution: Execution,
    no_repeat: frozenset[str],
    name: str,
    call_id: str | None,
    tool: FunctionTool,
    context: ToolContext[Any],
    arguments: str,
    store: Callable[[Any], Any],
) -> Any:
    """Returns the stored value of a call, or calls the tool and makes the value with `store`.

    The caller can have an event loop of its own: a tool in a thread may run an agent.
    """
    caller, keeper = asyncio.get_running_loop(), keeper_of(execution, context.context)

    async def call(step: Step) -> Any:
        running, marking = RunningTool(execution, no_repeat), _marking_failures(tool)
        token, cancelled = current_tool.set(running), False
        try:
            with keeper.watching(step._work, tool.name):
                invoking = invoke_function_tool(function_tool=marking, context=context, arguments=arguments)
                return store(await in_loop(caller, invoking))
        except asyncio.CancelledError:
            cancelled = True  # a thread goes on. Its agent must keep its steps, which stop it if the run has stopped
            raise
        finally:
            running.ended = not cancelled
            current_tool.reset(token)

    try:
        performing = execution.perform(name, call, tool.name not in no_repeat, call_id, keeper.restore)
        return await in_loop(execution.hold.loop, performing)
    except StepFailed as failure:
        raise failure.__cause__ or failure from None


def _marking_failures(tool: FunctionTool) -> FunctionTool:
    """Returns a copy of a tool for the current step. The SDK turns an exception or a timeout into a usual result."""
    attempt = current_attempt.get()

    def marking(describe: ToolErrorFunction) -> ToolErrorFunction:
        def mark(context: Any, error: Exception) -> Any:
            if attempt:
                attempt.result_metadata = {"failed": True}
            return describe(context, error)

        return mark

    def describe_timeout(_context: Any, _error: Exception) -> str:
        return default_tool_timeout_error_message(tool_name=tool.name, timeout_seconds=tool.timeout_seconds or 0)

    copied = copy.copy(tool)
    copied.timeout_error_function = marking(tool.timeout_error_function or describe_timeout)
    if describe_failure := resolve_function_tool_failure_error_function(tool):
        set_function_tool_failure_error_function(copied, marking(describe_failure))
    return copied


async def show_missing_results(execution: Execution, items: Iterable[Any]) -> None:
    """Stores the results that the SDK has made without calling the tool, for example after a guardrail.

    Such a call has not done its work, so it counts as failed.
    """
    results: dict[str, Any] = {}
    for item in items:
        if isinstance(item, dict) and item.get("type") == "function_call":
            results.pop(item["call_id"], None)  # the provider uses the id again
        elif isinstance(item, dict) and item.get("type") == "function_call_output":
            results[item["call_id"]] = item["output"]
    for call_id, output in results.items():
        if execution.calls.get(call_id) is False:
            content = output if isinstance(output, str) else to_text(output)
            await execution.commit([result_event(call_id, content, {"failed": True})])


def storable(tool: FunctionTool, output: Any) -> Any:
    """Returns JSON from which the SDK makes the same input for the model as from the output itself."""
    parts = list(output) if isinstance(output, list | tuple) else [output]
    if parts and all(isinstance(part, _PARTS) for part in parts):
        if attempt := current_attempt.get():
            attempt.result_metadata = {**(attempt.result_metadata or {}), METADATA: {"parts": True}}
        return [part.model_dump(exclude_none=True) for part in parts]
    if getattr(tool, "output_json_schema", None):
        return to_jsonable_python(output)
    try:
        return output if repr(json.loads(to_text(output))) == repr(output) else str(output)
    except (TypeError, ValueError):
        return str(output)
