"""A plain form of a message, in which the import of an old chat compares those of LangChain and of AG-UI."""

from typing import Any, NamedTuple

from .._message_lookup import call_ids_in, field_of, messages_in

_ROLES = {"human": "user", "user": "user", "ai": "assistant", "assistant": "assistant"}


class ChatMessage(NamedTuple):
    """A user message or an assistant message, reduced to what the comparison needs."""

    id: str | None
    role: str
    text: str
    is_user_input: bool
    """Whether a user has written it. A node can also add messages with the role `user`."""
    turn: int = 0
    """The index of its turn."""

    def has_same_role_and_text(self, other: "ChatMessage") -> bool:
        """Compares without the ids."""
        return self.role == other.role and self.text == other.text


def chat_messages_in(value: Any) -> list[ChatMessage]:
    """Returns the messages of the user and the assistant in a value. They can be those of LangChain or of AG-UI."""
    return [
        ChatMessage(field_of(message, "id"), role, text_of(message), is_user_input=role == "user")
        for message in messages_in(value)
        if (role := _ROLES.get(field_of(message, "role") or field_of(message, "type")))
    ]


def text_of(message: Any) -> str:
    """Returns the text of a message. For a reply without text, it returns the id of the first tool call."""
    text = field_of(message, "content") or ""
    if isinstance(text, list):
        text = "".join(part if isinstance(part, str) else part.get("text") or "" for part in text)
    calls = call_ids_in(message) or [call["id"] for call in field_of(message, "toolCalls") or ()]
    return str(text).strip() or next(iter(calls), "")


def appended_messages(before: list[ChatMessage], after: list[ChatMessage]) -> list[ChatMessage]:
    """Returns the messages that a step has appended. It can also have trimmed some, and not all have ids.

    For example, from `Q1 A1 Q2` to `Q2 A2`, the step has appended `A2`. `shared_end` is the position in `after` behind
    the last message whose id `before` has, too. Here it is 1, or 0 if the messages have no ids.
    """
    ids = {message.id for message in before if message.id}
    shared_end = max((position for position, message in enumerate(after, 1) if message.id in ids), default=0)
    # For messages without ids, find the longest end of `before` with which `after` begins.
    for count in range(min(len(before), len(after)), shared_end, -1):
        pairs = zip(before[-count:], after, strict=False)
        if all(old.id == new.id if old.id and new.id else old.has_same_role_and_text(new) for old, new in pairs):
            return after[count:]
    return after[shared_end:]
