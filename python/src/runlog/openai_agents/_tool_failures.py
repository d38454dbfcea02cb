"""Calls a function tool so that readers can tell a failure from a result, and do not get the text of an exception.

The SDK turns an exception or a timeout of a tool into an ordinary output: a text for the model. Only the tool's error
functions notice the failure, so this module wraps them.
"""

import copy
from typing import Any

from agents import FunctionTool, ModelBehaviorError, default_tool_error_function
from agents.tool_context import ToolContext

from .._errors import Exited, StepInterrupted
from .._records._failures import error_for_readers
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


def mark_exception(attempt: Attempt, error: Exception) -> None:
    """Records that the value of a tool's step is a text that was made of an exception."""
    attempt.result_metadata = {"failed": True}
    # With a ModelBehaviorError, the SDK rejects the arguments of a call. Inside a tool, it is that of an inner agent.
    is_validation_error = isinstance(error, ModelBehaviorError) and not attempt.uses
    attempt.error_for_readers = None if is_validation_error else error_for_readers(error)


def _marking_failures(tool: FunctionTool, attempt: Attempt) -> FunctionTool:
    """Returns a copy of a tool that marks the attempt's result as failed after an exception or a timeout."""
    failure_function = sdk_tools.resolve_function_tool_failure_error_function(tool)

    def describe_timeout(context: Any, error: Exception) -> Any:
        attempt.result_metadata = {"failed": True}
        if tool.timeout_error_function:
            return tool.timeout_error_function(context, error)
        return sdk_tools.default_tool_timeout_error_message(
            tool_name=tool.name, timeout_seconds=tool.timeout_seconds or 0
        )

    def describe_failure(context: Any, error: Exception) -> Any:
        mark_exception(attempt, error)
        if isinstance(error, StepInterrupted) and failure_function is default_tool_error_function:
            # A step in the tool was cut off, and may have had its effect. The model must learn that before it calls the
            # tool again, and the SDK's default text can hide it.
            return str(error)
        # Format the error as for the original tool. The SDK would not apply `tool_error_formatter` to the copy, because
        # the copy has an error function.
        describe = sdk_tools.maybe_invoke_function_tool_failure_error_function
        return describe(function_tool=tool, context=context, error=error)

    copied = copy.copy(tool)
    copied.timeout_error_function = describe_timeout
    if failure_function:
        sdk_tools.set_function_tool_failure_error_function(copied, describe_failure)
    return copied
