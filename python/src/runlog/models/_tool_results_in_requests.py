"""Finds the tool results in a request to a model, and converts them to the content of AG-UI messages.

A request repeats the conversation, with the model's tool calls and their results. runlog reads the results from there
when no step has stored them, for example because the tool is not durable.
"""

import json
import re
from collections.abc import Iterable
from typing import Any, NamedTuple

from .._api_types import JsonObject
from .._events import object_in
from ._wire import Input, Result, SentCall, SentReply, key_of, objects_in

_DATA_URL = re.compile(r"data:([^;,]+)[^,]*;base64,")


class SentResult(NamedTuple):
    """A result, with what its request says about the call."""

    result: Result
    call: SentCall | None
    """None if the provider keeps the conversation."""
    is_newest: bool
    """Whether no reply follows it."""

    @property
    def id(self) -> str | None:
        """The id of the tool call. Google's SDK can omit it in the result, so the call's own id is the fallback."""
        return self.result.id or (self.call.id if self.call else None)

    @property
    def key(self) -> str | None:
        """A fingerprint of the tool call: its name and its arguments."""
        return key_of(self.call.name, self.call.arguments) if self.call else None


def results_in(inputs: Iterable[Input]) -> list[SentResult]:
    """Gives each result of a request its call. Results without ids have the order of their calls."""
    found: list[tuple[Result, SentCall | None]] = []
    open_calls: list[SentCall] = []  # the tool calls of the latest reply that have no result yet
    first_newest = 0  # the index in `found` of the first result after the latest reply
    is_same_reply = False
    for input in inputs:
        if isinstance(input, SentReply):
            open_calls = [*open_calls, *input.calls] if is_same_reply else [*input.calls]
            first_newest = len(found)
        elif isinstance(input, Result):
            call = next((one for one in open_calls if _is_result_of(input, one)), None)
            if call:
                open_calls.remove(call)
            found.append((input, call))
        # The Responses API has one item for each tool call, so consecutive items form one reply.
        is_same_reply = isinstance(input, SentReply)
    return [SentResult(result, call, at >= first_newest) for at, (result, call) in enumerate(found)]


def _is_result_of(result: Result, call: SentCall) -> bool:
    return result.id == call.id if result.id and call.id else result.name == call.name


def content_of(result: Result) -> str | list[JsonObject]:
    """Returns a text, or the parts of AG-UI if the result has a file."""
    given = result.content if isinstance(result.content, list) else [result.content]
    parts = [_file_in(part) or {"type": "text", "text": _text_in(part)} for part in given if part is not None]
    return "\n".join(part["text"] for part in parts) if all("text" in part for part in parts) else parts


def _text_in(part: Any) -> str:
    """Returns the text of a part, or its JSON if it has no text."""
    text = part.get("text") if isinstance(part, dict) else part
    return text if isinstance(text, str) else json.dumps(part, ensure_ascii=False, separators=(",", ":"))


def _file_in(part: Any) -> JsonObject | None:
    """Reads a file in any of the four formats."""
    if not isinstance(part, dict):
        return None
    match part.get("type"):
        case "image_url":
            return _file("image", url=object_in(part, "image_url").get("url"))
        case "input_image":
            return _file("image", url=part.get("image_url"), id=part.get("file_id"))
        case "input_audio":
            audio = object_in(part, "input_audio")
            return _file("audio", f"audio/{audio.get('format')}", data=audio.get("data"))
        case "file" | "input_file":
            file = object_in(part, "file") or part
            return _file("document", url=file.get("file_data") or file.get("file_url"), id=file.get("file_id"))
        case "image" | "document" as kind if (source := object_in(part, "source")).get("type") != "text":
            sources = {"data": source.get("data"), "url": source.get("url"), "id": source.get("file_id")}
            return _file(kind, source.get("media_type"), provider="anthropic", **sources)
    # The parts of Gemini have no `type`, and their fields can be in camel case or snake case.
    for file in objects_in([part.get(name) for name in ("inlineData", "inline_data", "fileData", "file_data")]):
        mime_type = file.get("mimeType") or file.get("mime_type")
        kind = next((one for one in ("image", "audio", "video") if str(mime_type).startswith(f"{one}/")), "document")
        return _file(kind, mime_type, data=file.get("data"), url=file.get("fileUri") or file.get("file_uri"))
    return None


def _file(
    kind: str, mime_type: Any = None, *, data: Any = None, url: Any = None, id: Any = None, provider: str = "openai"
) -> JsonObject | None:
    if isinstance(url, str) and (head := _DATA_URL.match(url)):
        mime_type, data = head[1], url[head.end() :]
    known = {"mimeType": mime_type} if isinstance(mime_type, str) else {}
    if isinstance(data, str) and known:
        return {"type": kind, "source": {"type": "data", "value": data, **known}}
    if isinstance(url, str):
        return {"type": kind, "source": {"type": "url", "value": url, **known}}
    if isinstance(id, str):
        return {"type": kind, "source": {"type": "file", "value": id, "provider": provider}}
    return None
