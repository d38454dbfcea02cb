"""Converts the content of a tool's result from the forms of model providers to that of AG-UI."""

import json
import re
from typing import Any

from ._api_types import JsonObject
from ._events import dicts_in, object_in

_DATA_URL = re.compile(r"data:([^;,]+)[^,]*;base64,")
_LANGCHAIN_SOURCES = {"base64", "data", "url", "file_id"}


def result_content(content: Any) -> str | list[JsonObject]:
    """Returns a text, or the parts of AG-UI if the result has a file."""
    given = content if isinstance(content, list) else [content]
    parts = [_file_in(part) or {"type": "text", "text": _text_in(part)} for part in given if part is not None]
    return "\n".join(part["text"] for part in parts) if all("text" in part for part in parts) else parts


def is_block(item: JsonObject) -> bool:
    """Reports whether an item of a list is a text or a file for the model, and not data."""
    return (item.get("type") == "text" and isinstance(item.get("text"), str)) or _file_in(item) is not None


def _text_in(part: Any) -> str:
    """Returns the text of a part, or its JSON if it has no text."""
    text = part.get("text") if isinstance(part, dict) else part
    return text if isinstance(text, str) else json.dumps(part, ensure_ascii=False, separators=(",", ":"))


def _file_in(part: Any) -> JsonObject | None:
    """Reads a file in the format of Chat Completions, the Responses API, Anthropic, Gemini, LangChain or MCP."""
    if not isinstance(part, dict):
        return None
    match part.get("type"):
        case "image" | "audio" | "video" | "file" as kind if part.keys() & _LANGCHAIN_SOURCES:
            sources: JsonObject = {
                "data": part.get("base64") or part.get("data"),
                "url": part.get("url"),
                "id": part.get("file_id"),
            }
            return _file("document" if kind == "file" else kind, part.get("mime_type", part.get("mimeType")), **sources)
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
    for file in dicts_in([part.get(name) for name in ("inlineData", "inline_data", "fileData", "file_data")]):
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
