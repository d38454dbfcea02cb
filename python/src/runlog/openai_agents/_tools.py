"""Calls of function tools as steps."""

import copy
import json
from collections.abc import Iterable
from typing import Any

from agents import FunctionTool, ToolOutputFileContent, ToolOutputImage, ToolOutputText
from agents.tool import invoke_function_tool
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
            return _storable(tool, await invoke_function_tool(function_tool=tool, context=context, arguments=arguments))

        try:
            return await run.tool(context.tool_call_id, call, repeat=repeat)
        except StepFailed as failure:
            raise failure.__cause__ or failure from None

    durable = copy.copy(tool)
    durable.on_invoke_tool = on_invoke_tool
    durable.timeout_seconds = None  # the limit applies inside the step, so that a timeout is its recorded result
    return durable


async def show_missing_results(run: Run, items: Iterable[Any]) -> None:
    """Stores the results that the SDK has made without calling the tool, for example after a guardrail."""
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
            await execution.commit([result_event(call_id, content)])


def _storable(tool: FunctionTool, output: Any) -> Any:
    """Returns JSON from which the SDK makes the same input for the model as from the output itself."""
    parts = list(output) if isinstance(output, list | tuple) else [output]
    if parts and all(isinstance(part, _PARTS) for part in parts):
        if attempt := current_attempt.get():
            attempt.result_metadata = {METADATA: {"parts": True}}
        return [part.model_dump(exclude_none=True) for part in parts]
    if getattr(tool, "output_json_schema", None):
        return to_jsonable_python(output)
    try:
        return output if repr(json.loads(to_text(output))) == repr(output) else str(output)
    except (TypeError, ValueError):
        return str(output)
