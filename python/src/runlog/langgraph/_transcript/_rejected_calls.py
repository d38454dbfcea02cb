"""Recognizes the texts with which LangGraph rejects a tool call as the model has made it.

Such a text quotes the call's name or arguments. A wrapper can have changed them, for example to add a key. So the text
is for readers only if it quotes the call that they have.
"""

from langgraph.prebuilt.tool_node import INVALID_TOOL_NAME_ERROR_TEMPLATE, TOOL_INVOCATION_ERROR_TEMPLATE

from ..._events import parse_object
from ._messages_to_ag_ui import Call

_REST = "\0"  # stands for the part of a template that does not depend on the call


def is_rejection_of(call: Call, text: str) -> bool:
    """Reports whether a text has LangGraph's error about the name or the arguments of this very call."""
    errors = (
        INVALID_TOOL_NAME_ERROR_TEMPLATE.format(requested_tool=call.name, available_tools=_REST),
        TOOL_INVOCATION_ERROR_TEMPLATE.format(
            tool_name=call.name, tool_kwargs=parse_object(call.arguments), error=_REST
        ),
    )
    # `handle_tool_errors=True` takes the `repr` of the exception, which adds backslashes.
    beginnings = (error.partition(_REST)[0].partition("\n")[0].replace("\\", "") for error in errors)
    return any(beginning in text.replace("\\", "") for beginning in beginnings)
