"""What the integrations need to give a conversation of the log to a model."""

from typing import Any

from ._events import Json

NOT_ANSWERED = '{"status":"interrupted","reason":"not_answered"}'
"""What a model sees for a call that has no result in the log."""

_KINDS = ("image", "audio", "video", "document")


def without_untrusted(messages: list[Any]) -> list[Any]:
    """Drops the system and developer messages that came from a ticket that may not write to the thread."""
    return [message for message in messages if not _is_untrusted(message)]


def _is_untrusted(message: object) -> bool:
    if not isinstance(message, dict) or message.get("role") not in ("system", "developer"):
        return False
    return isinstance(metadata := message.get("metadata"), dict) and "runlog.untrusted" in metadata


def source_of(part: Json) -> tuple[str, Json]:
    """Returns the kind and the `source` of an AG-UI content part that is not text."""
    kind, source = part.get("type"), part.get("source")
    if kind == "binary":  # the form before AG-UI 1.0
        mime_type = part.get("mimeType") or ""
        kind = mime_type.partition("/")[0] if mime_type.startswith(_KINDS) else "document"
        places = [("data", part.get("data")), ("url", part.get("url")), ("file", part.get("id"))]
        source = next(({"type": type, "value": value, "mimeType": mime_type} for type, value in places if value), None)
    if kind not in _KINDS or not isinstance(source, dict) or source.get("type") not in ("data", "url", "file"):
        raise ValueError(f"a message has a content part of the type {part.get('type')!r} that a model cannot read")
    return kind, source
