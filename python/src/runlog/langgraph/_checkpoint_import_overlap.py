"""Finds the position at which a conversation in the log continues a chat in the app's old checkpointer.

The app may have imported the old messages into the log, with or without their ids, and the user may have edited one
since then. So this module aligns two lists of messages: `logged` is the conversation in the log, and `stored` is the
chat in the old checkpointer.

For example, `stored` is `Q1 A1 Q2 A2`, and `logged` is `Q1 A1` followed by a new user message. The user has then edited
`Q2`. The *cut*, the position of the first replaced message, is at `Q2`, and the graph continues after one old turn.

The old chat can lack its beginning, if the checkpointer no longer has the first checkpoint. `OldTurns.is_complete` is
false then. In the examples, `Q1` and `Q2` are user messages, and `A1` and `A2` are replies of the assistant.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from .._api_types import JsonObject
from .._errors import RunlogError
from ._checkpoint_import_messages import ChatMessage, OldTurns, chat_messages_in

# The score of two equal messages. It outweighs the two points that skipping a user message in both lists costs.
_PAIR_SCORE = 3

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


class _Match(NamedTuple):
    """An alignment of messages of the log with equal messages of the old chat.

    Here `logged` and `stored` are counts: the match ends after so many messages of the list with that name.
    `has_reply` and `has_user_input` say which kinds of messages it has paired. Only `_by_texts` sets them and `score`.
    """

    score: int = 0
    has_reply: bool = False
    has_user_input: bool = False
    logged: int = 0
    stored: int = 0


def overlap_of(old: OldTurns, conversation: Sequence[JsonObject], first_input: Sequence[JsonObject]) -> Overlap:
    """Returns what the conversation keeps of the old chat.

    `first_input` has the messages with which the thread's first run was created. Like `conversation`, it ends with a
    new message. It raises RunlogError if the cut is ambiguous, or if there is no checkpoint before the cut.

    In the example at the top of this file, the result has one turn, and the ids that `Q1` and `A1` have in the log.
    """
    logged = chat_messages_in(conversation[:-1])
    # The cut cannot be later than the position `end`.
    end = _position_of_replaced(old.messages, conversation)
    logged_before_cut = _cuts_after_matches(old, end, logged) or _cuts_without_match(old, end, logged, first_input)
    if len(logged_before_cut) > 1:
        raise _error(_UNCLEAR)
    # `count` logged messages come before the cut.
    cut, count = logged_before_cut.popitem()
    return _overlap_before(old, cut, logged[:count])


def _position_of_replaced(stored: list[ChatMessage], conversation: Sequence[JsonObject]) -> int:
    """Returns the position of the old message whose id the new user message has, or else the end of the old chat."""
    new_ids = {message["id"] for message in conversation[-1:] if message["role"] == "user"}
    return next((index for index, message in enumerate(stored) if message.id in new_ids), len(stored))


def _cuts_after_matches(old: OldTurns, end: int, logged: list[ChatMessage]) -> _Cuts:
    """Aligns the log with the old chat up to `end`. Each best match gives a cut at the next old user message."""
    stored = old.messages[:end]
    cuts = {_next_user_input(stored, match.stored): match.logged for match in _matches(stored, logged, old.is_complete)}
    replaces_old_message = end < len(old.messages)
    # The new message has the id of the old one at `end`. Cut there if a match agrees, or if nothing matches.
    if replaces_old_message and (end in cuts or not cuts):
        return {end: cuts.get(end, 0)}
    return cuts


def _cuts_without_match(old: OldTurns, end: int, logged: list[ChatMessage], first_input: Sequence[JsonObject]) -> _Cuts:
    """Returns the cuts if no message of `logged` matches the old chat.

    The user may have edited the first imported message, so cut where the import in `first_input` begins. Without an
    import, keep the whole old chat.
    """
    has_replied_turn = any(first.is_user_input and not second.is_user_input for first, second in pairwise(logged))
    # The log has a turn with a reply that matches nothing. It may be an import from the lost beginning of the old chat.
    if end > 0 and not old.is_complete and has_replied_turn:
        raise _error(_UNCLEAR)
    return dict.fromkeys(_import_starts(old, chat_messages_in(first_input[:-1])) or [end], 0)


def _overlap_before(old: OldTurns, cut: int, covered: list[ChatMessage]) -> Overlap:
    """Returns the overlap before the turn of the message at `cut`.

    A turn can begin with several user messages. Those before the cut are left out of `covered`, so that the graph gets
    them again.
    """
    # `old.ends` has one checkpoint for each turn, so a cut at the end keeps all turns.
    turns = old.messages[cut].turn if cut < len(old.messages) else len(old.ends)
    # These messages are before the cut, but in its turn. A state exists only for the end of a whole turn.
    undone = [message for message in old.messages[:cut] if message.turn == turns]
    # There is no state to continue from in the middle of a turn's replies, or before the oldest surviving turn.
    if any(message.role == "assistant" for message in undone) or not (turns or old.is_complete):
        raise _error(_NO_STATE)
    return Overlap(turns, _ids_without_end(covered, undone))


def _ids_without_end(messages: list[ChatMessage], end: list[ChatMessage]) -> list[str]:
    """Returns the ids of `messages`, without the last ones that repeat `end`. Here `end` is a list, not a position."""
    for message in reversed(end):
        if messages and (message.id == messages[-1].id or message.reads_like(messages[-1])):
            messages = messages[:-1]
    return [message.id for message in messages if message.id]


def _import_starts(old: OldTurns, imported: list[ChatMessage]) -> list[int]:
    """Returns the positions in the old chat at which the imported messages can begin.

    It aligns the reversed lists, so the end of a match is the start of the import.

    For example, the old chat is `Q1 A1 Q2 A2`, and the app has imported only `Q2 A2`. The result is `[2]`.
    """
    if not _matches(old.messages, imported, old.is_complete):
        return []
    stored, logged = old.messages[::-1], imported[::-1]
    return [len(stored) - match.stored for match in _by_ids(stored, logged) or _by_texts(stored, logged)]


def _matches(stored: list[ChatMessage], logged: list[ChatMessage], is_complete: bool) -> list[_Match]:
    """Returns the matches that prove an import. A user message alone does not: "yes" can recur in a new turn."""
    if found := _by_ids(stored, logged):
        return found
    # Without shared ids, a match must contain a reply, or reach the end of the old chat.
    found = [match for match in _by_texts(stored, logged) if match.has_reply or match.stored == len(stored)]
    for match in found:
        # Different user messages can have the same reply. So a match of replies alone is trusted only if it is in the
        # last turn of a complete old chat.
        if not match.has_user_input and (not is_complete or _next_user_input(stored, match.stored) < len(stored)):
            raise _error(_UNCLEAR)
    return found


def _by_ids(stored: list[ChatMessage], logged: list[ChatMessage]) -> list[_Match]:
    """Aligns at the last shared id, and extends that over equal texts. An app may keep the ids of only one role.

    For example, `stored` is `Q1 A1 Q2 A2`, and `logged` is `Q1 A1`, where only `Q1` has kept its id. That id aligns the
    first messages, and the equal text of `A1` extends the match to `_Match(logged=2, stored=2)`.
    """
    positions = {message.id: position for position, message in enumerate(stored, 1)}
    found: list[_Match] = []  # it has at most one match
    for count, message in enumerate(logged, 1):
        if message.id in positions:
            found = [_Match(logged=count, stored=positions[message.id])]
            continue
        if not found or any(skipped.is_user_input for skipped in logged[found[0].logged : count - 1]):
            continue  # there is no match to extend, or an unmatched user message has ended it
        # Look for an equal text in the old chat, from the end of the match up to the next user message.
        start = found[0].stored
        near = enumerate(stored[start : _next_user_input(stored, start) + 1], start + 1)
        if equal_at := [position for position, old in near if old.reads_like(message)]:
            found = [_Match(logged=count, stored=equal_at[0])]
    return found


def _by_texts(stored: list[ChatMessage], logged: list[ChatMessage]) -> list[_Match]:
    """Returns all best local alignments (Smith-Waterman). Only a skipped message of the user costs a point.

    For example, `stored` is `Q1 A1 Q2 A2`, and `logged` is `Q2 A2`. Two pairs are equal, so the best match has the
    score 6, and ends at `logged=2, stored=4`. If the old chat has that turn twice in a row, there are two best matches.
    """
    no_match = _Match()
    best: list[_Match] = []
    # The table has a row for each logged message, and a column for each stored one. `above` is the previous row.
    above = [no_match] * (len(stored) + 1)
    for count, message in enumerate(logged, 1):
        row = [no_match]
        for position, old in enumerate(stored, 1):
            paired = no_match
            if old.reads_like(message):
                last, is_reply = above[position - 1], message.role == "assistant"
                paired = _Match(
                    last.score + _PAIR_SCORE,
                    last.has_reply or is_reply,
                    last.has_user_input or old.is_user_input,
                    count,
                    position,
                )
                if not best or paired.score > best[0].score:
                    best = [paired]
                elif paired.score == best[0].score:
                    best.append(paired)
            # Matches compare by their score first. The options: pair both messages, or skip one of them.
            row.append(max(paired, _skipping(row[-1], old), _skipping(above[position], message)))
        above = row
    return best


def _skipping(match: _Match, message: ChatMessage) -> _Match:
    """Returns a match after it has skipped a message. A match whose score falls to zero starts again."""
    if not match.score or not message.is_user_input:
        return match
    return match._replace(score=match.score - 1) if match.score > 1 else _Match()


def _next_user_input(stored: list[ChatMessage], start: int) -> int:
    return next((at for at in range(start, len(stored)) if stored[at].is_user_input), len(stored))


def _error(cause: str) -> RunlogError:
    way_out = "With from_checkpointer=False for this chat, the graph begins with the conversation alone."
    return RunlogError("edit_in_checkpointer", f"{cause} {way_out}")
