"""Builds the AG-UI events and step records that this package writes, and encodes and reads their JSON."""

import json
from collections.abc import Sequence
from typing import Any, NoReturn

from ._api_types import JsonObject

WITHDRAWN = {"runlog.withdrawn": True}
"""The metadata of an END event that removes its message or call from the transcript."""

UNSET = "runlog.unset"
"""The metadata field that lists the fields of a pydantic model that were not set, and so only have their defaults.

It is in the metadata of a run for its input, and in that of RUN_FINISHED for its result.
"""
NEEDS = "runlog.needs"
"""The field of an interrupt's metadata with the permission that a decision needs."""

SUMMARY = "runlog.summary"
"""The `activityType` of a summary of older messages. Also the metadata field of the message that replaces them."""
EXPECTS = "runlog.expects"
"""The field of an interrupt's metadata with the form that a decision must have."""

INTERRUPTED = '{"status":"interrupted","reason":"host_lost"}'
"""The result of a tool call that was cut off and must not run again."""

TIMED_OUT = '{"status":"interrupted","reason":"timeout"}'
"""The result of a tool call that has timed out and must not run again."""

CANCELLED = '{"status":"interrupted","reason":"cancelled"}'
"""The result of a tool call whose run was cancelled."""

TOOL_FAILED = "The tool failed."
"""The result that readers get for the exception of a tool, which can contain private data."""

TOOL_ERROR = "toolError"
"""The field with the original of `TOOL_FAILED`, in the record that follows the result, unless that has `error`."""

WITHHELD = '{"status":"withheld","detail":"The tool has finished, but its result is withheld."}'
"""The result of a tool that has finished, if its run ends before the guardrails have passed the real result."""

HELD = "%held"
"""A tool's step has the value `{HELD: outcome}` if its result is held back from readers, as for a guardrail."""

HELD_RESULT = "heldResult"
"""The field of a tool's record with the result that its call gets if no hook passes the real one."""

HELD_VALUE = "heldValue"
"""The field of a tool's record with its value, if a node could make a result for readers from the field `value`."""

BY_ALIAS = 'For an object of AG-UI or another pydantic model, pass model_dump(mode="json", by_alias=True)'
"""Advice for errors. Without `by_alias`, the fields have the names of Python, such as `message_id`."""


def _raise_not_serializable(value: object) -> NoReturn:
    advice = f". {BY_ALIAS}" if hasattr(type(value), "model_dump") else ""
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable{advice}")


_ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_raise_not_serializable)


def to_text(value: Any) -> str:
    """Returns compact JSON. It raises TypeError or ValueError if the value is not JSON."""
    return _ENCODER.encode(value)


def to_bytes(value: Any) -> bytes:
    """Returns compact JSON in UTF-8. Half of a surrogate pair, which UTF-8 cannot express, becomes a JSON escape."""
    return to_text(value).encode(errors="backslashreplace")


def step_record(fields: JsonObject) -> JsonObject:
    """Returns the event that carries a step record."""
    return {"type": "RAW", "source": "runlog.record", "event": fields}


def copy_of_events(events: Sequence[JsonObject]) -> list[JsonObject]:
    """Checks the events of a program, and copies them, because it may change them later."""
    if not all(isinstance(event, dict) for event in events):
        raise TypeError(f"emit takes dictionaries, each as an argument of its own. {BY_ALIAS}")
    if any(event.get("type") == "RAW" and event.get("source") == "runlog.record" for event in events):
        raise TypeError("emit does not take step records")
    copies: list[JsonObject] = json.loads(to_text(events))
    return copies


def call_events(
    message_id: str, call_id: str, name: str, arguments: JsonObject | str, metadata: JsonObject | None
) -> list[JsonObject]:
    """Returns the events of a complete tool call."""
    start = {"type": "TOOL_CALL_START", "toolCallId": call_id, "toolCallName": name, "parentMessageId": message_id}
    return [
        with_metadata(start, metadata),
        {"type": "TOOL_CALL_ARGS", "toolCallId": call_id, "delta": as_text(arguments) or "{}"},
        {"type": "TOOL_CALL_END", "toolCallId": call_id},
    ]


def result_event(call_id: str, content: str | list[JsonObject], metadata: JsonObject | None = None) -> JsonObject:
    """Returns the event with the result of a tool call."""
    event = {"type": "TOOL_CALL_RESULT", "messageId": f"{call_id}-result", "toolCallId": call_id, "role": "tool"}
    return with_metadata({**event, "content": content}, metadata)


def needs_metadata(needs: str | None) -> JsonObject:
    """Returns the metadata of an interrupt for the option `needs`."""
    if needs not in (None, "write"):
        raise ValueError(f'an interrupt can need only the permission "write", not {needs!r}')
    return {NEEDS: needs} if needs else {}


def expects_metadata(expects: str | None) -> JsonObject:
    """Returns the metadata of an interrupt for the option `expects`."""
    if expects not in (None, "approval"):
        raise ValueError(f'expects must be "approval", not {expects!r}')
    return {EXPECTS: expects} if expects else {}


def with_metadata(event: JsonObject, metadata: JsonObject | None) -> JsonObject:
    """Returns the event with metadata, unless there is none."""
    return {**event, "metadata": metadata} if metadata else event


def of_subagent(event: JsonObject, subagent: str | None) -> JsonObject:
    """Returns the event with a `subagentRunId`, unless there is none."""
    return {**event, "subagentRunId": subagent} if subagent else event


def without_none(fields: JsonObject) -> JsonObject:
    """Returns the fields that have a value."""
    return {name: value for name, value in fields.items() if value is not None}


def object_in(parent: JsonObject, name: str) -> JsonObject:
    """Returns the value of a field if it is an object, or else an empty object."""
    value = parent.get(name)
    return value if isinstance(value, dict) else {}


def dicts_in(*lists: object) -> list[JsonObject]:
    """Returns the objects in those arguments that are lists."""
    return [item for items in lists if isinstance(items, list | tuple) for item in items if isinstance(item, dict)]


def parse_object(text: str | bytes) -> JsonObject | None:
    """Returns None unless a text is a JSON object."""
    try:
        value = json.loads(text)
    except ValueError:
        return None
    return value if isinstance(value, dict) else None


def copy_of_json(value: Any) -> Any:
    """Copies JSON, several times as fast as `copy.deepcopy`. The copy shares its texts with the original."""
    if isinstance(value, dict):
        return {name: copy_of_json(part) for name, part in value.items()}
    return [*map(copy_of_json, value)] if isinstance(value, list) else value


def as_text(value: Any) -> str:
    """Returns a text as it is, and any other value as JSON."""
    return value if isinstance(value, str) else to_text(value)


def has_summary(messages: list[JsonObject]) -> bool:
    """Returns whether a summary replaces the older messages of a conversation."""
    return any(SUMMARY in (message.get("metadata") or ()) for message in messages)


def text_start(message_id: str) -> JsonObject:
    """Returns the event that starts a text of the assistant."""
    return {"type": "TEXT_MESSAGE_START", "messageId": message_id, "role": "assistant"}


def withdrawal_events(message_id: str) -> list[JsonObject]:
    """Returns the events that withdraw a text of this run after its end. Only an END can, so the text starts again."""
    return [text_start(message_id), {"type": "TEXT_MESSAGE_END", "messageId": message_id, "metadata": WITHDRAWN}]
