"""Decides which of the messages that a node removes from its state must also disappear for readers.

Most removals only shorten the prompt, and readers keep those messages. But a guardrail can block a reply by removing
it. So readers lose messages in two cases:

1. The write removes the end of the last turn, and keeps all messages before that end.
2. The write removes an assistant text of the last turn, and keeps the user message of that turn.

For example, the state is `Q1 A1 Q2 C R A2`. `Q` is a user message, `A` an assistant text, `C` a reply with a tool call,
and `R` its result:

    the write removes    readers lose
    Q1 A1                nothing
    C R A2               C R A2 (case 1)
    Q1 A1 C R A2         A2 (case 2)
    all six              nothing
"""

from collections.abc import Collection, Iterable
from typing import Any

from langchain_core.messages import RemoveMessage
from langgraph.graph.message import REMOVE_ALL_MESSAGES
from langgraph.types import Overwrite

from .._channel_messages import Key, items_in
from ._messages_to_ag_ui import VisibleMessage


def removed_by(value: Any, before: Collection[Key], written: Collection[Key]) -> set[Key]:
    """Returns the messages that a node removes by writing `value` to its state, and does not add again.

    `before` has the keys of the messages in the state, and `written` those of the messages in `value`. A key is a
    message's id, or Python's `id()` of a message without one.
    """
    removed_ids = {item.id for item in items_in(value) if isinstance(item, RemoveMessage)}
    replaces_all = REMOVE_ALL_MESSAGES in removed_ids or isinstance(value, Overwrite)
    return {key for key in before if (replaces_all or key in removed_ids) and key not in written}


def retracted(before: dict[Key, VisibleMessage], removed: set[Key]) -> list[Key]:
    """Returns the removed messages that readers must lose. `removed` must not be empty."""
    keys = [*before]
    turn_start = _start_of_last_turn(before.values())
    first_removed = min(keys.index(key) for key in removed)
    kept, rest = keys[:first_removed], keys[first_removed:]

    removes_only_end = first_removed >= turn_start and removed == set(rest)
    # A write that keeps nothing but system messages resets the chat. That blocks no reply, so it is not case 1.
    clears_history = all(before[key].role == "system" for key in kept)
    if removes_only_end and not clears_history:  # case 1
        return rest
    if keys[turn_start] in removed:  # case 2 needs the user message to stay
        return []
    return [key for key in keys[turn_start:] if key in removed and is_text(before[key])]


def is_text(visible: VisibleMessage) -> bool:
    """Reports whether a message is a reply without tool calls."""
    return visible.role == "assistant" and not visible.calls


def _start_of_last_turn(messages: Iterable[VisibleMessage]) -> int:
    return max((index for index, message in enumerate(messages) if message.role == "user"), default=0)
