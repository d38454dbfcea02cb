"""Prepares a conversation of the log for a model: drops untrusted instructions, and replaces unreadable attachments.

All integrations of frameworks use these functions.
"""

from typing import Any

from ._api_types import JsonObject
from ._events import CANCELLED, INTERRUPTED, TIMED_OUT, object_in

MISSING_RESULT = '{"status":"interrupted","reason":"not_answered"}'
"""What a model sees for a call that has no result in the log."""

CUT_OFF_RESULTS = (INTERRUPTED, TIMED_OUT, CANCELLED, MISSING_RESULT)
"""The results that only close a call, and say nothing about its effect."""

EFFECT_WARNING = "It may have taken effect all the same: check before making it again."
"""What a model learns about a call that was cut off. The prompts of a node have the same sentence."""

_KINDS = ("image", "audio", "video", "document")
ATTACHMENT_PLACEHOLDER = {"type": "text", "text": "[left out: an attachment that could not be read]"}
"""What a model gets instead of an attachment."""


def with_effect_warning(result: str) -> str:
    """Returns what a model gets for one of `CUT_OFF_RESULTS`, if the tool may have run."""
    return f"{result}\n{EFFECT_WARNING}"


def with_whole_characters(messages: list[JsonObject]) -> list[JsonObject]:
    """Replaces each half of a surrogate pair in the texts of messages with U+FFFD, in place.

    JavaScript's `slice` can cut an emoji so. No client of a model can send that, so all later turns would fail.
    """
    for message in messages:
        content = message.get("content")
        places = [(part, "text") for part in content] if isinstance(content, list) else [(message, "content")]
        for owner, name in places:
            if isinstance(owner, dict) and isinstance(text := owner.get(name), str) and not text.isascii():
                owner[name] = text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")
    return messages


def without_untrusted(messages: list[Any]) -> list[Any]:
    """Drops the system and developer messages that the cluster has marked as untrusted.

    They came with a ticket (a short-lived credential, such as a browser's) that may not write to the thread.
    """
    return [message for message in messages if not _is_untrusted(message)]


def _is_untrusted(message: object) -> bool:
    if not isinstance(message, dict) or message.get("role") not in ("system", "developer"):
        return False
    return "runlog.untrusted" in object_in(message, "metadata")


def readable_messages(messages: list[JsonObject]) -> list[JsonObject]:
    """Replaces each attachment that no model can read with a placeholder, except in the last message.

    The last message is the new one. If its attachment is unreadable, this run should fail. But the conversation keeps
    that message, and later runs must not fail because of it.
    """
    return [*map(with_placeholders, messages[:-1]), *messages[-1:]]


def with_placeholders(message: JsonObject) -> JsonObject:
    """Returns a message with placeholders instead of the attachments that no model can read."""
    if message["role"] != "user" or not isinstance(message.get("content"), list):
        return message
    return message | {"content": [*map(part_or_placeholder, message["content"])]}


def part_or_placeholder(part: JsonObject) -> JsonObject:
    """Returns a content part, or a placeholder if no model can read it."""
    # `source_of` serves as the check: it raises ValueError for a part that no model can read.
    try:
        return part if part.get("type") == "text" or source_of(part) else ATTACHMENT_PLACEHOLDER
    except ValueError:
        return ATTACHMENT_PLACEHOLDER


def source_of(part: JsonObject) -> tuple[str, JsonObject]:
    """Returns the kind and the `source` of an AG-UI content part that is not text."""
    kind, source = part.get("type"), part.get("source")
    if kind == "binary":  # the form before AG-UI 1.0
        mime_type = part.get("mimeType") or ""
        kind = mime_type.partition("/")[0] if mime_type.startswith(_KINDS) else "document"
        candidates = [("data", part.get("data")), ("url", part.get("url")), ("file", part.get("id"))]
        sources = ({"type": type, "value": value, "mimeType": mime_type} for type, value in candidates if value)
        source = next(sources, None)
    if kind not in _KINDS or not isinstance(source, dict) or source.get("type") not in ("data", "url", "file"):
        raise ValueError(f"a message has a content part of the type {part.get('type')!r} that a model cannot read")
    return kind, source


def new_messages(inputs: list[JsonObject], known_ids: set[str]) -> dict[str, JsonObject]:
    """Returns the new user messages by their ids. A frontend can send all messages again.

    `inputs` are those of the queued runs that the step `inbox` has taken.
    """
    sent = (message for input in inputs for message in input.get("messages") or ())
    return {
        message["id"]: message for message in sent if message.get("role") == "user" and message["id"] not in known_ids
    }
