"""What the integrations need to give a conversation of the log to a model."""

from typing import Any

from ._events import Json, object_in

NOT_ANSWERED = '{"status":"interrupted","reason":"not_answered"}'
"""What a model sees for a call that has no result in the log."""

_KINDS = ("image", "audio", "video", "document")
LEFT_OUT = {"type": "text", "text": "[left out: an attachment that could not be read]"}
"""What a model gets in the place of an attachment."""


def without_untrusted(messages: list[Any]) -> list[Any]:
    """Drops the system and developer messages that came from a ticket that may not write to the thread."""
    return [message for message in messages if not _is_untrusted(message)]


def _is_untrusted(message: object) -> bool:
    if not isinstance(message, dict) or message.get("role") not in ("system", "developer"):
        return False
    return "runlog.untrusted" in object_in(message, "metadata")


def readable(messages: list[Json]) -> list[Json]:
    """Puts a note in the place of each attachment that no model can read, except in the last message.

    That message fails its run. The conversation keeps it, and the runs after it must not fail, too.
    """
    return [*map(with_notes, messages[:-1]), *messages[-1:]]


def with_notes(message: Json) -> Json:
    """Returns a message with notes in the place of the attachments that no model can read."""
    if message["role"] != "user" or not isinstance(message.get("content"), list):
        return message
    return message | {"content": [*map(noted, message["content"])]}


def noted(part: Json) -> Json:
    """Returns a content part, or a note if no model can read it."""
    try:
        return part if part.get("type") == "text" or source_of(part) else LEFT_OUT
    except ValueError:
        return LEFT_OUT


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


def new_messages(inputs: list[Json], known: set[str]) -> dict[str, Json]:
    """Returns those of the user in an inbox, by their ids. A page can send all messages again."""
    sent = (message for input in inputs for message in input.get("messages") or ())
    return {one["id"]: one for one in sent if one.get("role") == "user" and one["id"] not in known}
