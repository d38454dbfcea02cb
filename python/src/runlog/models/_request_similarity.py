"""Measures how similar two requests to a model are. A new host finds the stored reply to a changed request by that."""

from enum import IntEnum

from ._request_recognition import Digests


class Similarity(IntEnum):
    """How many digests of two requests agree, from the coarsest. The examples change "Be brief. Order 7, at 09:00"."""

    NONE = 0
    """The requests are at different points of the conversation."""
    SAME_TURN = 1
    """Only the last user message and the number of tool results after it agree: "Be kind. Order 7, at 09:00"."""
    SAME_SHAPE = 2
    """Only words with digits differ: "Be brief. Order 8, at 09:00"."""
    SAME_BUT_TIMES = 3
    """Only times differ: "Be brief. Order 7, at 09:05"."""
    EQUAL = 4


def similarity_of(first: Digests, second: Digests) -> Similarity:
    """Compares two requests by their digests."""
    if first.turn != second.turn:
        return Similarity.NONE
    if first.shape != second.shape:
        return Similarity.SAME_TURN
    if first.timeless != second.timeless:
        return Similarity.SAME_SHAPE
    if first.whole != second.whole:
        return Similarity.SAME_BUT_TIMES
    return Similarity.EQUAL
