"""Finds the position at which a conversation in the log continues a chat in the app's old checkpointer.

The app may have imported the old messages into the log, with or without their ids, and the user may have edited one
since then. So this module aligns two lists of messages: `logged` is the conversation in the log, and `stored` is the
chat in the old checkpointer.

For example, `stored` is `Q1 A1 Q2 A2`, and `logged` is `Q1 A1` followed by a new user message. The user has then edited
`Q2`. The *cut*, the position of the first replaced message, is at `Q2`, and the graph continues after one old turn.

In the examples, `Q1` and `Q2` are user messages, and `A1` and `A2` are replies of the assistant.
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


class Overlap(NamedTuple):
    """What a conversation keeps of an old chat."""

    turns: int
    """The number of old turns before the first one that the user has edited, regenerated or removed."""
    covered: list[str]
    """The ids of the conversation's messages that belong to these turns."""


class _Match(NamedTuple):
    """An alignment of the first `logged` messages of the log with the first `stored` messages of the old chat."""

    score: int = 0
    has_reply: bool = False
    has_user_input: bool = False
    logged: int = 0
    stored: int = 0


def overlap_of(old: OldTurns, conversation: Sequence[JsonObject], first_input: Sequence[JsonObject]) -> Overlap:
    """Returns what the conversation keeps of the old chat.

    `first_input` has the messages with which the thread's first run was created. Like `conversation`, it ends with a
    new message. It raises RunlogError if the cut is ambiguous, or if there is no checkpoint before the cut.

    1. Align the two lists, by ids or else by texts. Each best match gives a possible cut: the next user message of the
       old chat after that match, or the end of the old chat.
    2. If the new message has the id of an old one, it replaces that message. Prefer the cut there.
    3. If nothing matches, the user may have edited the first imported message. Cut where the import in `first_input`
       begins. Without an import, keep the whole old chat.
    4. Exactly one cut must remain. The result has the whole turns before it.

    In the example at the top of this file, the match covers `Q1 A1`. So `cuts` is `{2: 2}`: the cut is at `stored[2]`,
    and two logged messages precede it. The result has one turn, and the ids that `Q1` and `A1` have in the log.
    """
    logged = chat_messages_in(conversation[:-1])
    new_ids = {one["id"] for one in conversation[-1:] if one["role"] == "user"}
    # If the new message has the id of an old one, the old chat counts only up to that message.
    end = next((at for at, one in enumerate(old.messages) if one.id in new_ids), len(old.messages))
    stored = old.messages[:end]
    repeats_id = end < len(old.messages)
    # Maps each possible cut to the number of logged messages before it.
    cuts = {_next_user_input(stored, one.stored): one.logged for one in _matches(stored, logged, old.is_complete)}
    if repeats_id and (end in cuts or not cuts):  # the new message replaces the old one with its id, so cut there
        cuts = {end: cuts.get(end, 0)}
    if not cuts:
        # Nothing matches, so the branch has no imported message: it replaces all of them, or there was no import.
        has_replied_turn = any(one.is_user_input and not following.is_user_input for one, following in pairwise(logged))
        if stored and not old.is_complete and has_replied_turn:
            raise _error(_UNCLEAR)
        cuts = dict.fromkeys(_import_starts(old, chat_messages_in(first_input[:-1])) or [end], 0)
    if len(cuts) > 1:
        raise _error(_UNCLEAR)
    cut, count = cuts.popitem()
    return _overlap_before(old, cut, logged[:count])


def _overlap_before(old: OldTurns, cut: int, covered: list[ChatMessage]) -> Overlap:
    """Returns the overlap before the turn of the message at `cut`.

    The graph gets the other user messages of that turn again.
    """
    turns = old.messages[cut].turn if cut < len(old.messages) else len(old.ends)
    # These messages are before the cut, but in its turn. A state exists only for the end of a whole turn.
    undone = [one for one in old.messages[:cut] if one.turn == turns]
    if any(one.role == "assistant" for one in undone) or not (turns or old.is_complete):
        raise _error(_NO_STATE)
    for one in reversed(undone):
        if covered and (one.id == covered[-1].id or one.reads_like(covered[-1])):
            covered = covered[:-1]
    return Overlap(turns, [one.id for one in covered if one.id])


def _import_starts(old: OldTurns, imported: list[ChatMessage]) -> list[int]:
    """Returns the positions in the old chat at which the imported messages can begin.

    It aligns the reversed lists, so the end of a match is the start of the import.

    For example, the old chat is `Q1 A1 Q2 A2`, and the app has imported only `Q2 A2`. The result is `[2]`.
    """
    if not _matches(old.messages, imported, old.is_complete):
        return []
    stored, logged = old.messages[::-1], imported[::-1]
    return [len(stored) - one.stored for one in _by_ids(stored, logged) or _by_texts(stored, logged)]


def _matches(stored: list[ChatMessage], logged: list[ChatMessage], is_complete: bool) -> list[_Match]:
    """Returns the matches that prove an import. A user message alone does not: "yes" can recur in a new turn."""
    if found := _by_ids(stored, logged):
        return found
    found = [one for one in _by_texts(stored, logged) if one.has_reply or one.stored == len(stored)]
    for one in found:  # different user messages can have the same reply
        if not one.has_user_input and (not is_complete or _next_user_input(stored, one.stored) < len(stored)):
            raise _error(_UNCLEAR)
    return found


def _by_ids(stored: list[ChatMessage], logged: list[ChatMessage]) -> list[_Match]:
    """Aligns at the last shared id, and extends that over equal texts. An app may keep the ids of only one role.

    For example, `stored` is `Q1 A1 Q2 A2`, and `logged` is `Q1 A1`, where only `Q1` has kept its id. That id aligns the
    first messages, and the equal text of `A1` extends the match to `_Match(logged=2, stored=2)`.
    """
    positions = {one.id: at for at, one in enumerate(stored, 1)}
    found: list[_Match] = []  # it has at most one match
    for count, one in enumerate(logged, 1):
        if one.id in positions:
            found = [_Match(logged=count, stored=positions[one.id])]
            continue
        if not found or any(skipped.is_user_input for skipped in logged[found[0].logged : count - 1]):
            continue  # there is no match to extend, or an unmatched user message has ended it
        # Look for an equal text in the old chat, from the end of the match up to the next user message.
        start = found[0].stored
        near = enumerate(stored[start : _next_user_input(stored, start) + 1], start + 1)
        if equal_at := [at for at, old in near if old.reads_like(one)]:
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
    for count, one in enumerate(logged, 1):
        row = [no_match]
        for at, old in enumerate(stored, 1):
            paired = no_match
            if old.reads_like(one):
                last, is_reply = above[at - 1], one.role == "assistant"
                paired = _Match(
                    last.score + _PAIR_SCORE,
                    last.has_reply or is_reply,
                    last.has_user_input or old.is_user_input,
                    count,
                    at,
                )
                if not best or paired.score > best[0].score:
                    best = [paired]
                elif paired.score == best[0].score:
                    best.append(paired)
            # Matches compare by their score first. The options: pair both messages, or skip one of them.
            row.append(max(paired, _skipping(row[-1], old), _skipping(above[at], one)))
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
