"""Keeps the attachments that a provider has rejected out of a graph."""

import copy
from typing import Any

from .._attachments import RejectedMessages, is_attachment, name_of
from .._conversation import LEFT_OUT, with_notes
from ._input import human_message
from ._messages import member_of, messages_in


class Rejected:
    """Puts notes in their place when a value is loaded. An update would not do: a reducer may only append."""

    def __init__(self, rejected: RejectedMessages | None = None) -> None:
        self._ids = RejectedMessages() if rejected is None else rejected
        attachments = self._ids.attachments
        self._originals: dict[str, Any] = {
            one["id"]: human_message(with_notes(one)).content for one in self._ids.suspected
        }
        self._kept = {(id, name) for id, name, is_rejected in attachments if not is_rejected}
        # A host or a reducer can make its own messages, with other ids. A file that the user has sent again stays.
        self._names = {name for _, name, _ in attachments} - {name for _, name in self._kept}

    def leave_out(self, value: Any) -> Any:
        """Changes the user's messages in a value, and returns it. A model's call can name the same URL."""
        for message in messages_in(value) if self._originals else ():
            role = member_of(message, "role") or member_of(message, "type")
            if role in ("user", "human") and isinstance(blocks := member_of(message, "content"), list):
                self._put_back(member_of(message, "id"), blocks)
                for at, block in enumerate(blocks):
                    if is_attachment(block) and self._has(member_of(message, "id"), name_of(block)):
                        blocks[at] = {**LEFT_OUT}
        return value

    def without(self, messages: list[Any]) -> list[Any]:
        """Like `leave_out`, for messages that belong to the host."""
        return [*self.leave_out(copy.deepcopy(messages))] if self._ids else messages

    def _put_back(self, id: str, blocks: list[Any]) -> None:
        """A checkpoint keeps the notes of its run. A message with another id is found by its texts."""
        if LEFT_OUT not in blocks:
            return
        alike = [key for key, original in self._originals.items() if _texts_of(original) == _texts_of(blocks)]
        original = self._originals.get(id) or (self._originals[alike[0]] if len(alike) == 1 else [])
        for at, block in enumerate(original if len(original) == len(blocks) else ()):
            if blocks[at] == LEFT_OUT and not self._has(id if id in self._originals else alike[0], name_of(block)):
                blocks[at] = copy.deepcopy(block)

    def _has(self, id: str, name: str) -> bool:
        return (id, name) not in self._kept if id in self._ids else name in self._names


def _texts_of(blocks: list[Any]) -> list[Any]:
    return [LEFT_OUT if is_attachment(block) else block for block in blocks]
