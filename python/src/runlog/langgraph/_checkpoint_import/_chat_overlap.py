"""Finds the position at which a conversation in the log continues a chat in the app's old checkpointer.

The app may have imported the old messages into the log, with or without their ids, and the user may have edited one
since then. In this example, `Q` is a user message, and `A` is a reply:

    old chat        Q1 A1 Q2 A2
    conversation    Q1 A1 Q3

`Q1 A1` match, so the user has replaced `Q2` with the new message `Q3`. The *cut* is the position of the first replaced
old message, here 2. The graph continues at the checkpoint before it, which ends the first turn.

In the code, `stored` has messages of the old chat, and `logged` those of the conversation. A `Match` pairs a series of
equal messages in both lists. Its `stored_end` and `logged_end` are the positions after the last pair.
`old.is_complete` says that the checkpointer still has the chat's first checkpoint.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from ..._api_types import JsonObject
from ..._errors import RunlogError
from ._comparable_message import ChatMessage, chat_messages_in
from ._message_alignment import Match, align_by_ids, align_by_texts, next_user_input
from ._message_recovery import OldTurns

_UNCLEAR = (
    "The imported messages fit no single place of the chat in the graph's own checkpointer, so they may hide an edit. "
    "Import the whole chat with the ids of the checkpoint."
)
_NO_STATE = "The conversation replaces an old turn, and the graph's own checkpointer has no state from before it."

_Cuts = dict[int, int]
"""For each possible cut: the number of logged messages before it."""


class Overlap(NamedTuple):
    """What a conversation keeps of an old chat."""

    turns: int
    """The number of old turns before the first one that the user has edited, regenerated or removed."""
    covered: list[str]
    """The ids of the conversation's messages that belong to these turns."""


def overlap_of(old: OldTurns, conversation: Sequence[JsonObject], first_input: Sequence[JsonObject]) -> Overlap:
    """Returns what the conversation keeps of the old chat.

    `first_input` has the messages with which the thread's first run was created. Like `conversation`, it ends with a
    new message. It raises RunlogError if the cut is ambiguous, or if there is no checkpoint before the cut.
    """
    logged = chat_messages_in(conversation[:-1])
    latest_cut = _position_of_replaced(old.messages, conversation)
    cuts = _cuts_after_matches(old, latest_cut, logged) or _cuts_without_match(old, latest_cut, logged, first_input)
    if len(cuts) > 1:
        raise _error(_UNCLEAR)
    cut, logged_before_cut = cuts.popitem()
    return _overlap_before(old, cut, logged[:logged_before_cut])


def _position_of_replaced(stored: list[ChatMessage], conversation: Sequence[JsonObject]) -> int:
    """Returns the position of the old message whose id the new user message has, or else the end of the old chat."""
    new_ids = {message["id"] for message in conversation[-1:] if message["role"] == "user"}
    return next((index for index, message in enumerate(stored) if message.id in new_ids), len(stored))


def _cuts_after_matches(old: OldTurns, latest_cut: int, logged: list[ChatMessage]) -> _Cuts:
    """Aligns the log with the old chat. Each best match gives a cut at the next old user message."""
    stored = old.messages[:latest_cut]
    matches = _matches(stored, logged, old.is_complete)
    cuts = {next_user_input(stored, match.stored_end): match.logged_end for match in matches}
    # If the new message has the id of an old one, that id decides the cut, unless all matches contradict it.
    has_id_of_old_message = latest_cut < len(old.messages)
    if has_id_of_old_message and not cuts:
        return {latest_cut: 0}
    if has_id_of_old_message and latest_cut in cuts:
        return {latest_cut: cuts[latest_cut]}
    return cuts


def _cuts_without_match(
    old: OldTurns, latest_cut: int, logged: list[ChatMessage], first_input: Sequence[JsonObject]
) -> _Cuts:
    """Returns the cuts if no logged message matches the old chat.

    If the app has imported messages in `first_input`, the user has edited the first of them, so the cut is where that
    import begins. Otherwise the log simply continues the old chat.
    """
    # The checkpointer may have lost the beginning of the old chat. A logged turn could then be an import from there.
    has_replied_turn = any(first.is_user_input and not second.is_user_input for first, second in pairwise(logged))
    if latest_cut > 0 and not old.is_complete and has_replied_turn:
        raise _error(_UNCLEAR)
    import_starts = _import_starts(old, chat_messages_in(first_input[:-1]))
    return dict.fromkeys(import_starts or [latest_cut], 0)


def _import_starts(old: OldTurns, imported: list[ChatMessage]) -> list[int]:
    """Returns the positions in the old chat at which the imported messages can begin.

    It aligns the reversed lists, so the end of a match is the start of the import.

    For example, the old chat is `Q1 A1 Q2 A2`, and the app has imported only `Q2 A2`. The result is `[2]`.
    """
    if not _matches(old.messages, imported, old.is_complete):
        return []
    stored, logged = old.messages[::-1], imported[::-1]
    return [len(stored) - match.stored_end for match in align_by_ids(stored, logged) or align_by_texts(stored, logged)]


def _matches(stored: list[ChatMessage], logged: list[ChatMessage], is_complete: bool) -> list[Match]:
    """Returns the matches that prove an import. A user message alone does not: "yes" can recur in a new turn."""
    if found := align_by_ids(stored, logged):
        return found
    # Without shared ids, a match must contain a reply, or reach the end of the old chat.
    found = [match for match in align_by_texts(stored, logged) if match.has_reply or match.stored_end == len(stored)]
    for match in found:
        if match.has_user_input:
            continue
        # Only replies match, and different user messages can have the same reply. So trust the match only in the last
        # turn of a complete old chat.
        is_in_last_turn = next_user_input(stored, match.stored_end) >= len(stored)
        if not (is_complete and is_in_last_turn):
            raise _error(_UNCLEAR)
    return found


def _overlap_before(old: OldTurns, cut: int, covered: list[ChatMessage]) -> Overlap:
    """Moves the cut back to the start of its turn, because a state exists only for the end of a whole turn."""
    turn_count = len(old.ends)
    kept_turns = old.messages[cut].turn if cut < len(old.messages) else turn_count
    # A turn can begin with several user messages. The graph must get those before the cut again.
    undone = [message for message in old.messages[:cut] if message.turn == kept_turns]
    is_after_reply = any(message.role == "assistant" for message in undone)
    is_state_lost = kept_turns == 0 and not old.is_complete
    if is_after_reply or is_state_lost:
        raise _error(_NO_STATE)
    return Overlap(kept_turns, _ids_without_suffix(covered, undone))


def _ids_without_suffix(messages: list[ChatMessage], suffix: list[ChatMessage]) -> list[str]:
    """Returns the ids of `messages`, without the last ones that repeat `suffix`."""
    for message in reversed(suffix):
        if messages and (message.id == messages[-1].id or message.has_same_role_and_text(messages[-1])):
            messages = messages[:-1]
    return [message.id for message in messages if message.id]


def _error(cause: str) -> RunlogError:
    way_out = "With from_checkpointer=False for this chat, the graph begins with the conversation alone."
    return RunlogError("edit_in_checkpointer", f"{cause} {way_out}")
