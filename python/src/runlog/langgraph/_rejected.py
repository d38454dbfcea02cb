"""Keeps the attachments that a provider has rejected out of a graph."""

import copy
from collections.abc import Collection, Iterator, Sequence
from typing import Any

from .._attachments import attachments_of
from .._conversation import LEFT_OUT, noted, source_of
from .._events import Json
from ._messages import member_of, messages_in


class Rejected:
    """Puts notes in their place when a value is loaded. An update would not do: a reducer may only append."""

    def __init__(self, conversation: Sequence[Json] = (), ids: Collection[str] = ()) -> None:
        self._ids = ids
        # A host or a reducer can make its own messages, with other ids. A file that the user has sent again stays.
        self._contents = {content for one in conversation if one["id"] in ids for content in _contents_of(one)}
        if ids:
            self._contents -= {content for one in conversation if one["id"] not in ids for content in _contents_of(one)}

    def leave_out(self, value: Any) -> Any:
        """Changes the user's messages in a value, and returns it. A model's call can name the same URL."""
        for message in messages_in(value) if self._ids else ():
            role = member_of(message, "role") or member_of(message, "type")
            if role in ("user", "human") and isinstance(blocks := member_of(message, "content"), list):
                is_named = member_of(message, "id") in self._ids
                for at, block in enumerate(blocks):
                    if isinstance(block, dict) and block.get("type") != "text" and (is_named or self._is_in(block)):
                        blocks[at] = {**LEFT_OUT}
        return value

    def without(self, messages: list[Any]) -> list[Any]:
        """Like `leave_out`, for messages that belong to the host."""
        return [*self.leave_out(copy.deepcopy(messages))] if self._ids else messages

    def _is_in(self, value: object) -> bool:
        if isinstance(value, dict):
            return any(map(self._is_in, value.values()))
        return isinstance(value, str) and _bare(value) in self._contents


def _contents_of(message: Json) -> Iterator[str]:
    parts = (part for part in attachments_of(message) if noted(part) is part)
    return (_bare(str(source_of(part)[1].get("value"))) for part in parts)


def _bare(content: str) -> str:
    return content.rpartition(";base64,")[2]
