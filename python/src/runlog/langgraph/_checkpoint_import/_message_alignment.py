"""Aligns the logged messages with those that an app's old checkpointer has stored, by ids or by texts.

Two messages are *equal* if they have the same role and text.

In the examples, `Q1` and `Q2` are user messages, and `A1` and `A2` are replies of the assistant.
"""

from typing import NamedTuple

from ._comparable_message import ChatMessage

# The score of two equal messages. It outweighs the two points that skipping a user message in both lists costs.
_PAIR_SCORE = 3


class Match(NamedTuple):
    """A series of logged messages that are paired with equal stored ones. An alignment by ids sets only the ends."""

    score: int = 0
    has_reply: bool = False
    """This flag and the next say which roles the pairs have. `_chat_overlap.py` judges a match by them."""
    has_user_input: bool = False
    logged_end: int = 0
    """The position in `logged` after the last paired message."""
    stored_end: int = 0


def align_by_ids(stored: list[ChatMessage], logged: list[ChatMessage]) -> list[Match]:
    """Aligns at the last shared id, and extends that over equal texts. An app may keep the ids of only one role.

    For example, `stored` is `Q1 A1 Q2 A2`, and `logged` is `Q1 A1`, where only `Q1` has kept its id. That id aligns the
    first messages, and the equal text of `A1` extends the match to `Match(logged_end=2, stored_end=2)`.
    """
    positions = {message.id: position for position, message in enumerate(stored, 1)}
    found: list[Match] = []  # it has at most one match
    for count, message in enumerate(logged, 1):
        if message.id in positions:
            found = [Match(logged_end=count, stored_end=positions[message.id])]
            continue
        if not found or any(skipped.is_user_input for skipped in logged[found[0].logged_end : count - 1]):
            continue  # there is no match to extend, or an unmatched user message has ended it
        # Look for an equal text in the old chat, from the end of the match up to the next user message.
        start = found[0].stored_end
        near = enumerate(stored[start : next_user_input(stored, start) + 1], start + 1)
        if equal_at := [position for position, old in near if old.has_same_role_and_text(message)]:
            found = [Match(logged_end=count, stored_end=equal_at[0])]
    return found


def align_by_texts(stored: list[ChatMessage], logged: list[ChatMessage]) -> list[Match]:
    """Returns all best local alignments (Smith-Waterman). Only a skipped message of the user costs a point.

    For example, `stored` is `Q1 A1 Q2 A2`, and `logged` is `Q2 A2`. Two pairs are equal, so the best match has the
    score 6, and ends at `logged_end=2, stored_end=4`. If the old chat has that turn twice in a row, there are two best
    matches.
    """
    no_match = Match()
    best: list[Match] = []
    # The table has a row for each logged message, and a column for each stored one.
    previous_row = [no_match] * (len(stored) + 1)
    for count, message in enumerate(logged, 1):
        row = [no_match]
        for position, old in enumerate(stored, 1):
            paired = no_match
            if old.has_same_role_and_text(message):
                last, is_reply = previous_row[position - 1], message.role == "assistant"
                paired = Match(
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
            row.append(max(paired, _skipping(row[-1], old), _skipping(previous_row[position], message)))
        previous_row = row
    return best


def _skipping(match: Match, message: ChatMessage) -> Match:
    """Returns a match after it has skipped a message. A match whose score falls to zero starts again."""
    if not match.score or not message.is_user_input:
        return match
    return match._replace(score=match.score - 1) if match.score > 1 else Match()


def next_user_input(stored: list[ChatMessage], start: int) -> int:
    """Returns the position of the user's first message from `start` on, or else the end of the list."""
    return next((at for at in range(start, len(stored)) if stored[at].is_user_input), len(stored))
