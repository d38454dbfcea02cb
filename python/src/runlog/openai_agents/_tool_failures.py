"""Calls a function tool so that readers can tell a failure from a result.

The SDK turns an exception or a timeout of a tool into an ordinary output: a text for the model. Only the tool's error
functions notice the failure, so this module wraps them.
"""

import copy
from typing import Any

from agents import FunctionTool, default_tool_error_function
from agents.tool import ToolErrorFunction
from agents.tool_context import ToolContext

from .._errors import Exited, StepInterrupted
from .._runtime._user_functions import await_if_needed, contain_exits
from .._step import Attempt
from ._private_api import sdk_tools


async def call_tool(tool: FunctionTool, context: ToolContext[Any], arguments: str, attempt: Attempt) -> Any:
    """Returns the output of a tool. A SystemExit becomes an error text for the model, as other exceptions do."""
    tool = _marking_failures(tool, attempt)
    work = sdk_tools.invoke_function_tool(function_tool=tool, context=context, arguments=arguments)
    try:
        return await contain_exits(work)
    except Exited as error:
        describe = sdk_tools.resolve_function_tool_failure_error_function(tool)
        if not describe:
            raise
        return await await_if_needed(describe(context, error))


def _marking_failures(tool: FunctionTool, attempt: Attempt) -> FunctionTool:
    """Returns a copy of a tool that marks the attempt's result as failed after an exception or a timeout."""
    failure_function = sdk_tools.resolve_function_tool_failure_error_function(tool)

    def marking(describe: ToolErrorFunction) -> ToolErrorFunction:
        def mark(context: Any, error: Exception) -> Any:
            attempt.result_metadata = {"failed": True}
            return describe(context, error)

        return mark

    def describe_timeout(_context: Any, _error: Exception) -> Any:
        return sdk_tools.default_tool_timeout_error_message(
            tool_name=tool.name, timeout_seconds=tool.timeout_seconds or 0
        )

    def describe_failure(context: Any, error: Exception) -> Any:
        if isinstance(error, StepInterrupted) and failure_function is default_tool_error_function:
            # A step in the tool was cut off, and may have had its effect. The model must learn that before it calls the
            # tool again, and the SDK's default text can hide it.
            return str(error)
        # Format the error as for the original tool. The SDK would not apply `tool_error_formatter` to the copy, because
        # the copy has an error function.
        describe = sdk_tools.maybe_invoke_function_tool_failure_error_function
        return describe(function_tool=tool, context=context, error=error)

    copied = copy.copy(tool)
    copied.timeout_error_function = marking(tool.timeout_error_function or describe_timeout)
    if failure_function:
        sdk_tools.set_function_tool_failure_error_function(copied, marking(describe_failure))
    return copied
