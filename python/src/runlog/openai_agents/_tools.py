"""Calls of function tools as steps."""

import copy
import json
from collections.abc import Iterable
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

from .._errors import StepFailed
from .._events import result_event, to_text
from .._run import Run
from .._step import Step, current_attempt
from ._answer import METADATA

_PARTS = (ToolOutputText, ToolOutputImage, ToolOutputFileContent)


def durable_tool(run: Run, tool: FunctionTool, *, repeat: bool) -> FunctionTool:
    """Returns a copy of a tool whose calls are steps."""

    async def on_invoke_tool(context: ToolContext[Any], arguments: str) -> Any:
        async def call(_: Step) -> Any:
            marking = _marking_failures(tool)
            output = await invoke_function_tool(function_tool=marking, context=context, arguments=arguments)
            return _storable(tool, output)

        try:
            return await run.tool(context.tool_call_id, call, repeat=repeat)
        except StepFailed as failure:
            raise failure.__cause__ or failure from None

    durable = copy.copy(tool)
    durable.on_invoke_tool = on_invoke_tool
    durable.timeout_seconds = None  # the limit applies inside the step, so that a timeout is its recorded result
    return durable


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


async def show_missing_results(run: Run, items: Iterable[Any]) -> None:
    """Stores the results that the SDK has made without calling the tool, for example after a guardrail.

    Such a call has not done its work, so it counts as failed.
    """
    execution = run._execution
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


def _storable(tool: FunctionTool, output: Any) -> Any:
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
