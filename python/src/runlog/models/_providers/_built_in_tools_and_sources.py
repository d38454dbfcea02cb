"""The common form of the "extras" in a model's reply.

Besides text, reasoning and calls of the program's tools, a reply can have:
- the calls and results of built-in tools, which the provider defines, such as web search or code execution
- cited sources
- generated files, such as images and audio

Each API reports these in its own fields, and has its own reader, such as `_gemini_tools_and_sources.py`.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from ..._api_types import JsonObject
from ._provider_json import without_none


@dataclass
class ReplyExtra:
    """A source or a file (`activity`), the call of a built-in tool (`tool_name`), or else only a tool's result."""

    call_id: Any = None
    """The provider's id of the tool call."""
    tool_name: str = ""
    arguments: Any = None
    result: Any = None
    has_failed: bool = False
    activity: JsonObject | None = None
    """A source, a file or a placeholder, as a part of a UI message of the AI SDK."""

    @property
    def is_only_result(self) -> bool:
        """Whether this is a result without its tool call."""
        return not (self.activity or self.tool_name)


def combine_extras(extras: Iterable[ReplyExtra]) -> list[ReplyExtra]:
    """Merges each result into its tool call, and drops repeated sources."""
    combined: list[ReplyExtra] = []
    source_ids: set[str] = set()
    for extra in extras:
        if extra.is_only_result:
            _add_result(combined, extra)
        elif source_id := (extra.activity or {}).get("sourceId"):
            if source_id not in source_ids:
                combined.append(extra)
            source_ids.add(source_id)
        else:
            combined.append(extra)
    return combined


def _add_result(combined: list[ReplyExtra], result: ReplyExtra) -> None:
    """Gives a result to the first tool call that lacks one. If the result has an id, the call must have the same."""
    for call in combined:
        lacks_result = call.tool_name and call.result is None
        if lacks_result and (not result.call_id or call.call_id == result.call_id):
            call.result = result.result
            call.has_failed = result.has_failed
            return
    if result.call_id:  # the call can be in an earlier reply
        combined.append(result)


def file_at(url: object, media_type: object, kind: str = "file") -> ReplyExtra:
    """Returns the extra for a generated file. The media type in a data URL overrides `media_type`."""
    if data_url := re.match("data:([^;,]+)", str(url)):
        media_type = data_url[1]
    return ReplyExtra(activity=without_none({"type": kind, "mediaType": media_type, "url": url}))


def inline_file(media_type: object, data: object, kind: str = "file") -> ReplyExtra:
    """Returns the extra for a generated file in base64."""
    return file_at(f"data:{media_type};base64,{data}", media_type, kind)


def unknown_part(provider: str, kind: object) -> ReplyExtra:
    """Returns a placeholder for a part that this package does not know."""
    return ReplyExtra(activity={"type": "custom", "kind": f"{provider}.{kind or 'unknown'}"})


def cited_source(citation: JsonObject) -> ReplyExtra:
    """Returns the extra for a citation of any provider. It cites a web page or a document."""
    url = _first_text(citation, "url", "uri", "retrievedUrl", "source")
    title = _first_text(citation, "title", "document_title", "filename", "name")
    if url and url.startswith(("http:", "https:")):
        return ReplyExtra(activity=without_none({"type": "source-url", "sourceId": url, "url": url, "title": title}))
    source_id = url or _first_text(citation, "file_id") or title or _id_of_untitled_document(citation)
    document = {
        "type": "source-document",
        "sourceId": source_id,
        # Anthropic cites a PDF by its pages.
        "mediaType": "application/pdf" if citation.get("type") == "page_location" else "text/plain",
        "title": title or source_id,
        "filename": _first_text(citation, "filename"),
    }
    return ReplyExtra(activity=without_none(document))


def _id_of_untitled_document(citation: JsonObject) -> str:
    return _first_text(citation, "fileSearchStore") or f"document-{citation.get('document_index') or 0}"


def _first_text(citation: JsonObject, *names: str) -> str | None:
    """Returns the first of some fields that has a text."""
    return next((text for text in map(citation.get, names) if text and isinstance(text, str)), None)
