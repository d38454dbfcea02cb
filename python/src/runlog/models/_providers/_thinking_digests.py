"""Computes digests of what Anthropic signs a thinking block with: the system prompt, the tools and earlier messages.

They are stored with the thinking, so that a later run can tell whether its prompt has changed. Anthropic would then
reject that thinking. The JavaScript package computes the same digests.
"""

import hashlib
import json
from collections.abc import Iterator
from typing import Any

from ..._api_types import JsonObject
from ._provider_json import objects_in, text_of, without

_SIGNED_FIELDS = ("role", "type", "text", "source", "id", "name", "input", "tool_use_id")  # the model reads these


def setup_digest_of(request: JsonObject) -> str:
    """Returns the digest of the system prompt and the tools of a request."""
    tools = [without(tool, "cache_control") for tool in objects_in(request.get("tools"))]
    return _digest("", [text_of(request.get("system")), tools])


def digest_of(messages: Any) -> str:
    """Returns the digest for thinking that follows some messages."""
    digests = [digest for _, digest in blocks_with_digests(messages)]
    return digests[-1] if digests else ""


def blocks_with_digests(messages: Any) -> Iterator[tuple[JsonObject, str]]:
    """Yields each block with a running digest of the prompt, which ends at the last block that is not thinking.

    For the blocks text A, thinking B and text C, the digests cover A, again A, and A B C. So a thinking block comes
    with the digest of what precedes it.
    """
    whole = up_to_last_non_thinking = ""
    for block in blocks_of(messages):
        content = block.get("content")  # only the result of a tool has this field
        sources = [part["source"] for part in objects_in(content) if "source" in part]
        tool_result = [text_of(content), sources, bool(block.get("is_error"))]
        signed_values = [block.get(name) for name in _SIGNED_FIELDS]
        # `signature` belongs to a thinking block, and `data` to a redacted one.
        whole = _digest(whole, [*signed_values, *tool_result, block.get("signature"), block.get("data")])
        if not is_thinking(block):
            up_to_last_non_thinking = whole
        yield block, up_to_last_non_thinking


def blocks_of(messages: Any) -> Iterator[JsonObject]:
    """Yields the content blocks of all messages, each with the role of its message."""
    for message in objects_in(messages):
        content = message.get("content")
        for block in [{"type": "text", "text": content}] if isinstance(content, str) else objects_in(content):
            yield block | {"role": message.get("role")}


def is_thinking(block: JsonObject) -> bool:
    """Returns whether a content block has the model's thinking."""
    return block.get("type") in ("thinking", "redacted_thinking")


def _digest(before: str, value: object) -> str:
    plain = json.loads(json.dumps(value), parse_float=_number_of)  # this also joins the halves of surrogate pairs
    text = before + json.dumps(plain, sort_keys=True, ensure_ascii=False, separators=(",", ":"))
    return hashlib.sha256(text.encode(errors="backslashreplace")).hexdigest()[:32]


def _number_of(text: str) -> float:
    """Parses 5.0 as 5, so that the digest equals that of JavaScript."""
    number = float(text)
    return int(number) if number.is_integer() else number
