"""Compares the state of an old chat with a conversation into which the app has imported that chat."""

from collections.abc import Sequence
from difflib import SequenceMatcher
from typing import Any, NamedTuple

from .._events import Json
from ._messages import calls_in, member_of, messages_in

_ROLES = {"human": "user", "user": "user", "ai": "assistant", "assistant": "assistant"}


class Overlap(NamedTuple):
    """How a state relates to a conversation that ends with a new message."""

    covered: set[str]
    """The ids of the conversation up to the last message that both have. The state can lack older ones."""
    has_replaced: bool
    """Whether the state has a turn that the user has edited, regenerated or removed."""


class _Said(NamedTuple):
    role: str
    text: str


def overlap_of(state: Any, conversation: Sequence[Json]) -> Overlap:
    """Pairs the messages by their ids, or else by their texts and their order."""
    old = [(member_of(one, "id"), said) for one in messages_in(state) if (said := _said(one))]
    by_id, stored = dict(old), [said for _, said in old]
    shown = [by_id.get(one["id"]) or _said(one) for one in conversation[:-1]]
    places = [at for at, said in enumerate(shown) if said]
    matcher = SequenceMatcher(None, stored, [shown[at] for at in places], autojunk=False)
    pairs = [(a + n, places[b + n]) for a, b, size in matcher.get_matching_blocks() for n in range(size)]
    repeats_id = any(one["role"] == "user" and one["id"] in by_id for one in conversation[-1:])

    def proves_import(in_state: int, at: int) -> bool:
        """A user can say "yes" again in a new turn."""
        return stored[in_state].role == "assistant" or conversation[at]["id"] in by_id or in_state == len(stored) - 1

    if not any(proves_import(*pair) for pair in pairs):
        return Overlap(set(), repeats_id)
    in_state, at = pairs[-1]
    goes_on = any(said.role == "user" for said in stored[in_state + 1 :])
    return Overlap({one["id"] for one in conversation[: at + 1]}, repeats_id or goes_on)


def _said(message: Any) -> _Said | None:
    """Takes a message of LangChain or AG-UI. An answer without text is known by its first call."""
    role = _ROLES.get(member_of(message, "role") or member_of(message, "type"))
    text = member_of(message, "content") or ""
    if isinstance(text, list):
        text = "".join(part if isinstance(part, str) else part.get("text") or "" for part in text)
    calls = calls_in(message) or [call["id"] for call in member_of(message, "toolCalls") or ()]
    return _Said(role, str(text).strip() or next(iter(calls), "")) if role else None
