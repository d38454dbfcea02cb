"""Extracts the "extras" from a model's reply, in each provider's format.

Extras are everything besides text, reasoning and function calls: calls of the provider's built-in tools (such as a web
search), their results, cited sources and generated files. They all become `Extra` objects, from which other code makes
AG-UI events. `extras_of` is the entry point, with one `_of_…` reader for each format.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from .._api_types import JsonObject
from .._events import dicts_in
from ._wire import WireFormat, objects_in, without

# In OpenAI's Responses API, all fields of a built-in tool call are its arguments, except for these two groups.
_OUTCOME = ("status", "output", "outputs", "result", "results", "error")
_BOOKKEEPING = ("id", "type", "call_id", "fingerprint")

_FUNCTION_CALLS = ("function_call", "custom_tool_call")


@dataclass
class Extra:
    """One of three things, depending on the fields that are set.

    - `activity`: a source, a file, or a part of an unknown type.
    - `name`: the call of a built-in tool, with its `result` if that is known.
    - Neither: only the `result` of the tool call `id`.
    """

    id: Any = None
    """The provider's id of the call."""
    name: str = ""
    arguments: Any = None
    result: Any = None
    has_failed: bool = False
    activity: JsonObject | None = None
    """A source or a file, as a part of a UI message of the AI SDK."""


def is_built_in_item(item: JsonObject) -> bool:
    """Returns whether an item of Responses calls a built-in tool."""
    if (kind := str(item.get("type"))) in _FUNCTION_CALLS or kind.endswith("_output"):
        return False
    return bool(item.get("call_id")) or kind.endswith(("_call", "_approval_request"))


def is_built_in_block(block: JsonObject) -> bool:
    """Returns whether a content block of Anthropic calls a built-in tool."""
    return str(block.get("type")).endswith("_tool_use")


def is_built_in_part(part: JsonObject) -> bool:
    """Returns whether a part of Gemini calls a built-in tool."""
    return bool(_object_at(part, "executableCode") or _object_at(part, "toolCall"))


def extras_of(wire: WireFormat) -> list[Extra]:
    """Returns the extras of a complete reply. Each result joins its call, and each source is listed once."""
    read = {"chat": _of_chat, "responses": _of_responses, "anthropic": _of_anthropic, "gemini": _of_gemini}[wire.name]
    extras: list[Extra] = []
    source_ids: set[str] = set()
    for extra in read(wire):
        is_result = not (extra.activity or extra.name)
        # A result belongs to the first call that has none yet, and that has the same id if the result has an id.
        open_calls = (one for one in extras if one.name and one.result is None and (not extra.id or one.id == extra.id))
        if source_id := (extra.activity or {}).get("sourceId"):
            if source_id not in source_ids:
                extras.append(extra)
            source_ids.add(source_id)
        elif is_result and (call := next(open_calls, None)):
            call.result = extra.result
            call.has_failed = extra.has_failed
        elif not is_result or extra.id:  # a result with neither a call nor an id is dropped
            extras.append(extra)
    return extras


def _of_chat(wire: WireFormat) -> Iterator[Extra]:
    body = wire.body()
    message = _object_at(_object_at(body, "choices"), "message")
    # A stream sends each tool twice, the second time with its output. Keep the last entry for each index.
    tools = {str(tool.get("index", id(tool))): tool for tool in objects_in(message.get("executed_tools"))}
    for tool in tools.values():
        yield Extra(None, str(tool.get("name") or tool.get("type")), tool.get("arguments"), tool.get("output") or "")

    # Generated pictures and audio.
    for part in dicts_in(message.get("images"), message.get("content")):
        if image := part.get("image_url"):
            yield _file(_object_at(part, "image_url").get("url", image), "image/*")
        elif part.get("type") not in ("text", "thinking"):
            yield _unknown_part("openai", part.get("type"))
    if data := _object_at(message, "audio").get("data"):
        media_type = f"audio/{_object_at(wire.request, 'audio').get('format', 'wav')}"
        # Padding in the middle means that the chunks of a stream were encoded separately. That is not valid base64.
        yield _unknown_part("openai", "audio") if re.search("=[^=]", str(data)) else _inline(media_type, data)

    # Sources, for which providers use three different fields.
    yield from (_source(_object_at(one, str(one.get("type"))) or one) for one in objects_in(message.get("annotations")))
    yield from map(_source, objects_in(body.get("search_results")))
    if isinstance(urls := body.get("citations"), list):
        yield from (_source({"url": url}) for url in urls if isinstance(url, str))


def _of_responses(wire: WireFormat) -> Iterator[Extra]:
    for item in map(_without_none, objects_in(wire.body()["output"])):
        kind = item.get("type")
        if is_built_in_item(item):
            yield from _of_built_in_item(item)
        elif str(kind).endswith("_output"):
            yield Extra(item.get("call_id"), result=without(item, *_BOOKKEEPING))
        elif kind == "message":
            for part in objects_in(item.get("content")):
                if part.keys() & {"text", "refusal"}:
                    yield from map(_source, objects_in(part.get("annotations")))
                else:
                    yield _unknown_part("openai", part.get("type"))
        elif kind not in ("reasoning", *_FUNCTION_CALLS):
            yield _unknown_part("openai", kind)


def _of_built_in_item(item: JsonObject) -> list[Extra]:
    """Converts one built-in tool call of the Responses API. A generated image adds a file."""
    kind = str(item.get("type"))
    is_request = kind.endswith("_request")  # for an approval. Its `name` and `arguments` describe another tool call
    given = {} if is_request else item
    arguments = given.get("arguments", without(item, *_BOOKKEEPING, *_OUTCOME))
    call = Extra(item.get("call_id") or item.get("id"), str(given.get("name") or kind.removesuffix("_call")), arguments)
    if is_request or item.get("call_id") or kind == "tool_search_call":  # the result is another item
        return [call]
    if kind == "image_generation_call" and item.get("result"):
        call.result = {"status": "completed"}
        return [call, _inline(f"image/{item.get('output_format', 'png')}", item["result"])]
    call.result = {name: value for name, value in item.items() if name in _OUTCOME}
    call.has_failed = item.get("status") == "failed" or bool(item.get("error"))
    return [call]


def _of_anthropic(wire: WireFormat) -> Iterator[Extra]:
    for block in map(_without_none, objects_in(wire.body()["content"])):
        if is_built_in_block(block):
            yield Extra(block.get("id"), str(block.get("name")), block.get("input"))
        elif id := block.get("tool_use_id"):
            has_failed = bool(block.get("is_error") or _object_at(block, "content").get("error_code"))
            yield Extra(id, result=block.get("content", ""), has_failed=has_failed)
        elif block.get("type") in ("text", "thinking", "redacted_thinking", "tool_use"):
            yield from map(_source, objects_in(block.get("citations")))
        else:
            yield _unknown_part("anthropic", block.get("type"))


def _of_gemini(wire: WireFormat) -> Iterator[Extra]:
    candidate = _object_at(wire.body(), "candidates")
    for part in map(_without_none, objects_in(_object_at(candidate, "content").get("parts"))):
        kind = "reasoning-file" if part.get("thought") else "file"
        if code := _object_at(part, "executableCode"):
            yield Extra(code.get("id"), "code_execution", code)
        elif call := _object_at(part, "toolCall"):
            yield Extra(call.get("id"), str(call.get("toolType")).lower(), call.get("args"))
        elif ran := _object_at(part, "codeExecutionResult"):
            yield Extra(ran.get("id"), result=ran, has_failed=ran.get("outcome") != "OUTCOME_OK")
        elif response := _object_at(part, "toolResponse"):
            yield Extra(response.get("id"), result=response.get("response") or {})
        elif file := _object_at(part, "inlineData"):
            yield _inline(file.get("mimeType"), file.get("data"), kind)
        elif file := _object_at(part, "fileData"):
            yield _file(file.get("fileUri"), file.get("mimeType"), kind)
        elif not part.keys() & {"text", "functionCall"}:
            names = [name for name in part if not name.startswith("thought")]
            if names:
                yield _unknown_part("google", names[0])

    # Sources: the results of a search ("grounding"), citations, and the URLs that the model has read.
    chunks = objects_in(_object_at(candidate, "groundingMetadata").get("groundingChunks"))
    cited = _object_at(candidate, "citationMetadata")
    urls = _object_at(candidate, "urlContextMetadata").get("urlMetadata")
    grounds = [one for chunk in chunks for one in chunk.values()]
    yield from map(_source, dicts_in(grounds, cited.get("citationSources"), cited.get("citations"), urls))


def _object_at(holder: JsonObject, name: str) -> JsonObject:
    """Returns a field that is an object, or the first one of a list. Anything else counts as empty."""
    return next(iter(objects_in(holder.get(name))), {})


def _without_none(fields: JsonObject) -> JsonObject:
    return {name: value for name, value in fields.items() if value is not None}


def _file(url: object, media_type: object, kind: str = "file") -> Extra:
    named = re.match("data:([^;,]+)", str(url))
    return Extra(activity=_without_none({"type": kind, "mediaType": named[1] if named else media_type, "url": url}))


def _inline(media_type: object, data: object, kind: str = "file") -> Extra:
    return _file(f"data:{media_type};base64,{data}", media_type, kind)


def _unknown_part(provider: str, kind: object) -> Extra:
    """Returns the activity for a part that this package does not know."""
    return Extra(activity={"type": "custom", "kind": f"{provider}.{kind or 'unknown'}"})


def _source(cited: JsonObject) -> Extra:
    """Reads a citation of any provider."""

    def first(*names: str) -> str | None:
        return next((text for text in map(cited.get, names) if text and isinstance(text, str)), None)

    url, title = first("url", "uri", "retrievedUrl", "source"), first("title", "document_title", "filename", "name")
    if url and url.startswith(("http:", "https:")):
        return Extra(activity=_without_none({"type": "source-url", "sourceId": url, "url": url, "title": title}))
    id = url or first("file_id") or title or first("fileSearchStore") or f"document-{cited.get('document_index') or 0}"
    media_type = "application/pdf" if cited.get("type") == "page_location" else "text/plain"
    document = {"sourceId": id, "mediaType": media_type, "title": title or id, "filename": first("filename")}
    return Extra(activity=_without_none({"type": "source-document", **document}))
