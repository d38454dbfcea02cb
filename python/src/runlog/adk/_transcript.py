"""Converts messages of the transcript to ADK's events, for what the session lacks."""

import base64
import json
import re
from typing import Any

from google.adk import Event
from google.genai.types import Blob, Content, FileData, FunctionCall, FunctionResponse, Part

type Shown = dict[str, Any]
"""A message of the transcript."""

CUT_OFF = {"error": "The call was cut off. It may have taken effect all the same: check before making it again."}

_SUFFIX = re.compile(r"(--r?\d+)+$")  # with which a transcript makes a repeated id unique


def events_of(messages: list[Shown], author: str) -> list[Event]:
    """Leaves out reasoning, which has no signature, and instructions, which can come from a browser."""
    events: list[Event] = []
    results = {message["toolCallId"]: message for message in messages if message["role"] == "tool"}
    for message in messages:
        if message["role"] == "user":
            events.append(Event(author="user", content=Content(role="user", parts=parts_of(message))))
        elif message["role"] == "assistant":
            calls = [_call_of(call) for call in message.get("toolCalls") or ()]
            parts = [*parts_of(message), *(Part(function_call=call) for call in calls)]
            events.append(Event(author=author, content=Content(role="model", parts=parts)))
            if calls:
                parts = [result_part(call, results.get(call.id)) for call in calls]
                events.append(Event(author=author, content=Content(role="user", parts=parts)))
    return events


def parts_of(message: Shown) -> list[Part]:
    """Returns the text and the attachments of a message."""
    content = message.get("content") or []
    return [Part(text=content)] if isinstance(content, str) else [*map(_part_of, content)]


def result_part(call: FunctionCall, result: Shown | None) -> Part:
    """Returns what the model reads about a call, if only the transcript can have its result."""
    response = CUT_OFF
    if result and not has_mark(result, "interrupted"):
        value = _parsed(result["content"])
        response = value if isinstance(value, dict) else {"result": result["content"]}
    return Part(function_response=FunctionResponse(id=call.id, name=call.name, response=response))


def result_of(call: FunctionCall, messages: list[Shown]) -> Shown | None:
    """Finds the result of a call of the session. If a model repeats an id, the newest call counts."""
    results: dict[str, Shown] = {}
    for message in reversed(messages):
        if message["role"] == "tool":
            results.setdefault(message["toolCallId"], message)
        for shown in message.get("toolCalls") or ():
            if call.id in (shown["id"], _SUFFIX.sub("", shown["id"])):
                return results.get(shown["id"])
    return None


def has_mark(result: Shown, *marks: str) -> bool:
    """Returns whether a result is that of a call that has `failed`, was `denied`, or was `interrupted`."""
    return any((result.get("metadata") or {}).get(mark) is True for mark in marks)


def _call_of(call: Shown) -> FunctionCall:
    arguments = _parsed(call["function"]["arguments"])
    return FunctionCall(id=call["id"], name=call["function"]["name"], args=arguments if type(arguments) is dict else {})


def _parsed(text: Any) -> Any:
    try:
        return json.loads(text)
    except (TypeError, ValueError):
        return None


def _part_of(part: Shown) -> Part:
    match part:
        case {"type": "text", "text": text}:
            return Part(text=text)
        case {"source": {"type": "data", "value": data} as source} | ({"data": str(data)} as source):
            return Part(inline_data=Blob(data=base64.b64decode(data), mime_type=source.get("mimeType")))
        case {"source": {"value": url} as source} | ({"url": str(url)} as source):
            if inline := re.match(r"data:([^;,]+)[^,]*;base64,", url):
                return Part(inline_data=Blob(data=base64.b64decode(url[inline.end() :]), mime_type=inline[1]))
            return Part(file_data=FileData(file_uri=url, mime_type=source.get("mimeType")))
    raise ValueError(f"An attachment of the type {part.get('type')} needs its data or a URL")
