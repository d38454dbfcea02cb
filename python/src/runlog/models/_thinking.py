"""Anthropic signs thinking together with all messages before it, and rejects it after other messages.

A library can have sent those in another form than the conversation has, for example the error of a tool. Each later
run of the thread would then fail. So a reasoning message has a digest of what came before it.
"""

import hashlib
import json
from collections.abc import Iterable, Iterator
from typing import Any

from .._events import Json
from ._display import SIGNED_AFTER
from ._wire import objects_in, texts_of

_MEMBERS = (
    "type",
    "text",
    "source",
    "id",
    "name",
    "input",
    "tool_use_id",
    "signature",
    "data",
)  # the model reads these


def digest_of(messages: Any) -> str:
    """Returns the digest of the messages of a request."""
    digest = hashlib.sha256()
    for block in _blocks_of(messages):
        digest.update(_essence_of(block))
    return digest.hexdigest()[:16]


def is_as_signed(messages: list[Json], conversation: Iterable[Any]) -> bool:
    """Returns whether all thinking in an export follows what it was signed with, as far as the conversation knows."""
    signed = {_signature_of(one): (one.get("metadata") or {}).get(SIGNED_AFTER) for one in conversation}
    digest = hashlib.sha256()
    for block in _blocks_of(messages):
        wanted = signed.get(block.get("signature") or block.get("data")) if _is_thinking(block) else None
        if wanted and wanted != digest.hexdigest()[:16]:
            return False
        digest.update(_essence_of(block))
    return True


def without_thinking(messages: list[Json]) -> list[Json]:
    """Returns a copy of an export."""
    return [one | {"content": [block for block in one["content"] if not _is_thinking(block)]} for one in messages]


def _is_thinking(block: Json) -> bool:
    return block["type"] in ("thinking", "redacted_thinking")


def _signature_of(message: Json) -> Any:
    redacted: Any = message
    for name in ("metadata", "ai-sdk", "providerMetadata", "anthropic", "redactedData"):
        redacted = redacted.get(name) if isinstance(redacted, dict) else None
    return message.get("encryptedValue") or redacted


def _blocks_of(messages: Any) -> Iterator[Json]:
    for message in objects_in(messages):
        content = message.get("content")
        for block in [{"type": "text", "text": content}] if isinstance(content, str) else objects_in(content):
            yield block | {"role": message.get("role")}


def _essence_of(block: Json) -> bytes:
    content = block.get("content")  # of the result of a tool
    sources = [part["source"] for part in objects_in(content) if "source" in part]
    result = ["".join(texts_of(content)), sources, bool(block.get("is_error"))]
    return json.dumps([block["role"], *map(block.get, _MEMBERS), *result], sort_keys=True).encode()
