"""Reads the tool calls of Chat Completions, which come in two kinds.

- A function has JSON arguments: `{"id": "c1", "function": {"name": "add", "arguments": "{}"}}`.
- A custom tool has free text: `{"id": "c2", "custom": {"name": "sql", "input": "SELECT 1"}}`.
"""

from ..._api_types import JsonObject
from ..._events import as_text, object_in, parse_object, to_text
from .._api_format import SentCall, ToolCall
from ._provider_json import id_in, text_of

ARGUMENT_FIELD_BY_KIND = {"function": "arguments", "custom": "input"}


def kind_of(call: JsonObject) -> str:
    """Returns "function" or "custom". Snowflake sends an empty `custom` beside each `function`."""
    is_function = call.get("type") != "custom" and call.get("function")
    return "custom" if call.get("custom") and not is_function else "function"


def tool_call_of(call: JsonObject) -> ToolCall:
    """Reads a tool call in a reply."""
    kind = kind_of(call)
    tool = call.get(kind) or {}
    arguments = tool.get(ARGUMENT_FIELD_BY_KIND[kind]) or ""
    # `to_text` quotes free text as a JSON string. `as_text` leaves a string as it is.
    json_text = to_text(arguments) if kind == "custom" else as_text(arguments)
    return ToolCall(call.get("id"), tool.get("name", ""), json_text)


def sent_call_of(call: JsonObject) -> SentCall:
    """Reads a tool call that a request repeats."""
    kind = kind_of(call)
    tool = object_in(call, kind)
    return SentCall(id_in(call, "id"), tool.get("name"), tool.get(ARGUMENT_FIELD_BY_KIND[kind]))


def has_cut_off_arguments(calls: list[JsonObject]) -> bool:
    """Returns whether a function's arguments are not a JSON object, which shows that its stream has broken off."""
    for call in calls:
        arguments = text_of((call.get("function") or {}).get("arguments"))
        if parse_object(arguments or "{}") is None:
            return True
    return False
