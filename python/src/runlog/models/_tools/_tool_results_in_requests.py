"""Finds the tool results in a request to a model, and converts them to the content of AG-UI messages.

A request repeats the conversation, with the model's tool calls and their results. runlog reads the results from there
when no step has stored them, for example because the tool is not durable.
"""

import json
import re
from collections.abc import Iterable
from typing import Any, NamedTuple

from ..._api_types import JsonObject
from ..._events import object_in
from .._api_format import ConversationEntry, ModelMessage, SentCall, ToolResult
from .._providers._provider_json import objects_in
from ._tool_argument_similarity import fingerprint_of

_DATA_URL = re.compile(r"data:([^;,]+)[^,]*;base64,")


class SentResult(NamedTuple):
    """A result, with what its request says about the call."""

    result: ToolResult
    call: SentCall | None
    """None if the provider keeps the conversation."""
    is_after_last_reply: bool

    @property
    def id(self) -> str | None:
        """The id of the tool call. Google's SDK can omit it in the result, so the call's own id is the fallback."""
        return self.result.id or (self.call.id if self.call else None)

    @property
    def fingerprint(self) -> str | None:
        """A fingerprint of the tool call: its name and its arguments."""
        return fingerprint_of(self.call.name, self.call.arguments) if self.call else None


def results_in(conversation: Iterable[ConversationEntry]) -> list[SentResult]:
    """Gives each result of a request its call. Results without ids have the order of their calls."""
    older_results: list[SentResult] = []
    newest_results: list[SentResult] = []
    open_calls: list[SentCall] = []  # the tool calls of the latest reply that have no result yet
    is_same_reply = False
    for entry in conversation:
        if isinstance(entry, ModelMessage):
            open_calls = [*open_calls, *entry.calls] if is_same_reply else [*entry.calls]
            older_results += (sent._replace(is_after_last_reply=False) for sent in newest_results)
            newest_results = []
        elif isinstance(entry, ToolResult):
            newest_results.append(SentResult(entry, _remove_call_of(entry, open_calls), is_after_last_reply=True))
        # The Responses API has one item for each tool call, so consecutive items form one reply.
        is_same_reply = isinstance(entry, ModelMessage)
    return older_results + newest_results


def _remove_call_of(result: ToolResult, open_calls: list[SentCall]) -> SentCall | None:
    """Removes and returns the first call with the result's id. If an id is missing, the tool's name decides."""
    for call in open_calls:
        is_match = result.id == call.id if result.id and call.id else result.name == call.name
        if is_match:
            open_calls.remove(call)
            return call
    return None


def content_of(result: ToolResult) -> str | list[JsonObject]:
    """Returns a text, or the parts of AG-UI if the result has a file."""
    given = result.content if isinstance(result.content, list) else [result.content]
    parts = [_file_in(part) or {"type": "text", "text": _text_in(part)} for part in given if part is not None]
    return "\n".join(part["text"] for part in parts) if all("text" in part for part in parts) else parts


def _text_in(part: Any) -> str:
    """Returns the text of a part, or its JSON if it has no text."""
    text = part.get("text") if isinstance(part, dict) else part
    return text if isinstance(text, str) else json.dumps(part, ensure_ascii=False, separators=(",", ":"))


def _file_in(part: Any) -> JsonObject | None:
    """Reads a file in the format of Chat Completions, the Responses API, Anthropic or Gemini."""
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
    return _gemini_file_in(part)


def _gemini_file_in(part: JsonObject) -> JsonObject | None:
    """The parts of Gemini have no `type`, and their fields can be in camel case or snake case."""
    for file in objects_in([part.get(name) for name in ("inlineData", "inline_data", "fileData", "file_data")]):
        mime_type = file.get("mimeType") or file.get("mime_type")
        kind = next((kind for kind in ("image", "audio", "video") if str(mime_type).startswith(f"{kind}/")), "document")
        return _file(kind, mime_type, data=file.get("data"), url=file.get("fileUri") or file.get("file_uri"))
    return None


def _file(
    kind: str, mime_type: Any = None, *, data: Any = None, url: Any = None, id: Any = None, provider: str = "openai"
) -> JsonObject | None:
    """Returns the AG-UI part for a file that is given by its base64 data, its URL, or its id at the provider."""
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
