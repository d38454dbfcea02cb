"""Converts the content of a user's message between the parts of AG-UI and the blocks of LangChain."""

from typing import Any

from langchain_core.messages import HumanMessage

from ..._api_types import JsonObject
from ..._prompt_sanitizing import (
    ATTACHMENT_PLACEHOLDER,
    part_or_placeholder,
    source_of,
)

_BLOCK_TYPES = {"image": "image", "audio": "audio", "video": "video", "document": "file"}


def human_message(message: JsonObject) -> HumanMessage:
    """Converts the AG-UI message of a user."""
    content = message.get("content") or ""
    return HumanMessage(content if isinstance(content, str) else [_block(part) for part in content], id=message["id"])


def blocks_of(parts: list[JsonObject]) -> list[JsonObject]:
    """Converts the parts of any message. One that no model can read becomes a placeholder."""
    return [_block(part_or_placeholder(part)) for part in parts]


def parts_of(content: Any, before: Any) -> str | list[JsonObject]:
    """Converts edited LangChain content back to AG-UI parts. Attachments come from `before`, the original parts."""
    if isinstance(content, str):
        return content
    originals = before if isinstance(before, list) else []
    parts: list[JsonObject] = []
    for index, block in enumerate(content):
        if block == ATTACHMENT_PLACEHOLDER and len(originals) == len(content):
            parts.append(originals[index])  # only the model gets the placeholder
        else:
            parts += _parts_for(block, originals)
    return parts


def _parts_for(block: Any, originals: list[JsonObject]) -> list[JsonObject]:
    """Returns at most one part. For an attachment, it is the first original part that converts to this block."""
    if isinstance(block, str):
        return [{"type": "text", "text": block}]
    if block.get("type") == "text":
        return [{"type": "text", "text": block["text"]}]
    return [part for part in originals if _block(part_or_placeholder(part)) == block][:1]


def _block(part: JsonObject) -> JsonObject:
    """Converts a content part of AG-UI to a content block of LangChain."""
    if part.get("type") == "text":
        return {"type": "text", "text": part["text"]}
    kind, source = source_of(part)
    field = {"data": "base64", "url": "url", "file": "file_id"}[source["type"]]
    block = {"type": _BLOCK_TYPES[kind], field: source["value"]}
    return block | ({"mime_type": source["mimeType"]} if source.get("mimeType") else {})
