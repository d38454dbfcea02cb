"""Converts what tools and guardrails return to JSON for step records, and back.

An output is stored in up to two forms. `storable` gives the JSON from which the model gets the same text on each host.
`encoded` keeps the Python types, for the user's code that reads the output after a replay.
"""

import json
from contextlib import suppress
from typing import Any

from agents import FunctionTool, ItemHelpers, ToolOutputFileContent, ToolOutputImage, ToolOutputText, UserError
from openai.types.responses import ResponseFunctionToolCall

from .._api_types import JsonObject
from .._context._values import Unstorable, decode, encode
from .._events import HELD, to_bytes, to_text
from ._private_api import output_schema_of
from ._reply_layout import METADATA

_PARTS = (ToolOutputText, ToolOutputImage, ToolOutputFileContent)
_MAX_OBJECT_BYTES = 100_000  # the step record also needs room for the tool's changes of the SDK's context object
# A guardrail needs the object itself. The record then has no result event beside it, and can have 16 MiB.
_MAX_CHECKED_BYTES = 8 << 20  # for both forms together

TYPES_LOST = "typesLost"
"""The field that stands instead of `object` if a guardrail needs the object, and it cannot be stored."""


def parts_of(output: Any) -> list[Any]:
    """Returns an output as a list of the SDK's text, image and file objects. It is empty for any other output."""
    parts = [*output] if isinstance(output, list | tuple) else [output]
    return parts if all(isinstance(part, _PARTS) for part in parts) else []


def storable(tool: FunctionTool, output: Any) -> Any:
    """Returns JSON from which the SDK makes the same input for the model as from the output itself."""
    if parts := parts_of(output):
        return [part.model_dump(exclude_none=True) for part in parts]
    if schema := output_schema_of(tool):
        with suppress(UserError):  # the SDK raises it again after the step
            return for_the_model(output, **schema)
    # The SDK gives the model `str(output)`. So the output is stored only if it prints the same after a round trip
    # through JSON. A tuple, for example, does not.
    try:
        is_json = repr(json.loads(to_text(output))) == repr(output)
    except (TypeError, ValueError):
        return str(output)
    # A dict with the key HELD would be mistaken for a held result.
    return output if is_json and not (isinstance(output, dict) and HELD in output) else str(output)


def format_of(output: Any, json_output: Any) -> JsonObject:
    """Returns the metadata that tells later runs how to parse the text of a result: as content parts, or as JSON."""
    return {} if isinstance(json_output, str) else {METADATA: {"parts" if parts_of(output) else "json": True}}


def for_the_model(output: Any, **schema: Any) -> Any:
    """Returns what the SDK gives the model for the output of a tool."""
    call = ResponseFunctionToolCall(type="function_call", call_id="", name="", arguments="")
    return ItemHelpers.tool_call_output_item(call, output, **schema)["output"]


def types_for_guardrails(output: Any, json_output: Any) -> JsonObject:
    """Returns the fields from which a new host gets the output for its guardrails, or learns that it cannot."""
    if repr(json_output) == repr(output) and _has_only_json_types(output):
        return {}
    room = max(_MAX_CHECKED_BYTES - len(to_bytes(json_output)), _MAX_OBJECT_BYTES)
    return encoded(output, room) or {TYPES_LOST: True}


def _has_only_json_types(value: Any) -> bool:
    """A subclass of dict prints like a dict, but a guardrail can ask for its class."""
    if type(value) is dict or type(value) is list:
        return all(map(_has_only_json_types, value.values() if type(value) is dict else value))
    return isinstance(value, str | int | float | None)


def encoded(output: Any, max_bytes: int = _MAX_OBJECT_BYTES) -> JsonObject:
    """Returns the field `object`, from which a new host makes an output with its types. It is empty if it cannot."""
    try:
        stored = {"object": encode(output)}
        return stored if len(to_bytes(stored)) <= max_bytes else {}
    except Unstorable:
        return {}


def decoded(stored: JsonObject, otherwise: Any) -> Any:
    """Returns the output that `encoded` has stored."""
    try:
        return decode(stored["object"]) if "object" in stored else otherwise
    except Unstorable:
        return otherwise
