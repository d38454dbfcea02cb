"""Reads the "extras" of a Chat Completions reply: tools that the provider has run, generated files and cited sources.

Each provider that extends this API has its own fields for them.
"""

import re
from collections.abc import Iterator

from ..._api_types import JsonObject
from ..._events import dicts_in
from ._built_in_tools_and_sources import ReplyExtra, cited_source, file_at, inline_file, unknown_part
from ._provider_json import first_object_in, objects_in


def extras_in(body: JsonObject, request: JsonObject) -> Iterator[ReplyExtra]:
    """Yields the extras of the reply's first choice."""
    message = first_object_in(first_object_in(body, "choices"), "message")
    yield from _executed_tools(message)
    yield from _images(message)
    yield from _audio(message, request)
    yield from _sources(message, body)


def _executed_tools(message: JsonObject) -> Iterator[ReplyExtra]:
    # A stream sends each tool twice, the second time with its output. Keep the last entry for each index. An entry
    # without an index gets a unique key, and so always stays.
    tools = {str(tool.get("index", id(tool))): tool for tool in objects_in(message.get("executed_tools"))}
    for tool in tools.values():
        name = str(tool.get("name") or tool.get("type"))
        yield ReplyExtra(tool_name=name, arguments=tool.get("arguments"), result=tool.get("output") or "")


def _images(message: JsonObject) -> Iterator[ReplyExtra]:
    for part in dicts_in(message.get("images"), message.get("content")):
        if image := part.get("image_url"):
            yield file_at(first_object_in(part, "image_url").get("url", image), "image/*")
        elif part.get("type") not in ("text", "thinking"):
            yield unknown_part("openai", part.get("type"))


def _audio(message: JsonObject, request: JsonObject) -> Iterator[ReplyExtra]:
    data = first_object_in(message, "audio").get("data")
    if not data:
        return
    # Padding in the middle means that the chunks of a stream were encoded separately. That is not valid base64.
    if re.search("=[^=]", str(data)):
        yield unknown_part("openai", "audio")
    else:
        yield inline_file(f"audio/{first_object_in(request, 'audio').get('format', 'wav')}", data)


def _sources(message: JsonObject, body: JsonObject) -> Iterator[ReplyExtra]:
    for annotation in objects_in(message.get("annotations")):
        # The details are usually in a field that is named after the type, such as `url_citation`.
        yield cited_source(first_object_in(annotation, str(annotation.get("type"))) or annotation)
    yield from map(cited_source, objects_in(body.get("search_results")))
    urls = body.get("citations")
    if isinstance(urls, list):
        yield from (cited_source({"url": url}) for url in urls if isinstance(url, str))
