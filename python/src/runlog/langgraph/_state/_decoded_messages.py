"""Lets a turn decode its chat once instead of three times. For a long chat, that costs more than the rest of the turn.

The adapter reads the messages to prepare the input, LangGraph reads them to begin, and `invoke` returns them at the
end. Each of these gets what decoding would give it, and no two have the same list.
"""

from collections.abc import Callable
from typing import Any

from langchain_core.messages import BaseMessage

from ._record_format import ValueReference


class DecodedMessages:
    """Holds one decoded value of the channel `messages`, until the checkpointer loads that value."""

    def __init__(self) -> None:
        self._stored: ValueReference | None = None
        self._messages: list[BaseMessage] = []

    def keep(self, stored: ValueReference, messages: Any) -> None:
        """Takes decoded messages that their reader has not changed, and no longer needs."""
        if _is_chat(messages):
            self._stored, self._messages = stored, [*messages]

    def keep_final(self, stored: ValueReference, messages: Any, as_decoded: Callable[[Any], Any]) -> None:
        """Takes the objects with which a graph has ended. The new ones can have types that the serializer changes."""
        if self._messages and _is_chat(messages):
            decoded = {*map(id, self._messages)}
            self.keep(stored, [message if id(message) in decoded else as_decoded(message) for message in messages])

    def take(self, stored: ValueReference) -> list[BaseMessage] | None:
        """Returns the messages if they are this value. It does so only once."""
        if stored != self._stored:
            return None
        self._stored = None
        return [*self._messages]


def _is_chat(value: Any) -> bool:
    return isinstance(value, list) and bool(value) and all(issubclass(cls, BaseMessage) for cls in {*map(type, value)})
