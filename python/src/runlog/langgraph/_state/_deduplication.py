"""Stores values so that their common parts are stored only once, by content-defined chunking.

LangGraph saves the whole list of messages in each checkpoint, and again in the input of each subgraph and `Send`. So a
value is cut into pieces at positions that depend only on the bytes around them. Two values with a common part then have
the same pieces there, whatever their types are. The numbers of the pieces are grouped in the same way, until one number
stands for the whole value. A value that has grown by one message adds that message and a few groups.

Only `join` and the form of the pieces are part of the stored format. The way of cutting may change.
"""

import bisect
import functools
import itertools
from collections.abc import Iterator
from typing import NamedTuple

Piece = bytes | tuple[int, ...]
"""Some bytes, or the numbers of earlier pieces whose bytes follow each other."""

# The size of a piece. The maximum matters for uniform data, which has few boundaries.
_MIN_BYTES, _MAX_BYTES = 64, 1024
_UNCUT_BYTES = 1024  # a value up to this size is one piece
_BOUNDARY = b"\x5a"  # the value of the rolling hash that ends a piece
_MEAN_GROUP, _MAX_GROUP = 8, 64  # numbers in a group
_MIXER = 0x9E3779B97F4A7C15  # an odd number with well-mixed bits
_LONG_BYTES = 1 << 15  # from this size on, comparing a value with the last one costs far less than cutting it


class _CutValue(NamedTuple):
    data: bytes
    numbers: list[int]
    """Its pieces of bytes."""
    ends: list[int]
    """Their ends in `data`."""


class Pieces:
    """A numbered list of pieces that only grows."""

    def __init__(self) -> None:
        self.all: list[Piece] = []
        self._numbers: dict[Piece, int] = {}
        self._last_long: _CutValue | None = None

    def add(self, piece: Piece) -> int:
        """Returns the number of a piece. A new piece gets the next number."""
        number = self._numbers.setdefault(piece, len(self.all))
        if number == len(self.all):
            self.all.append(piece)
        return number

    def extend(self, pieces: list[Piece]) -> None:
        """Adds pieces that are known to be new."""
        self._numbers.update(zip(pieces, itertools.count(len(self.all))))
        self.all += pieces

    def copy(self, count: int) -> "Pieces":
        """Returns a new list with the first pieces."""
        copied = Pieces()
        copied.all, copied._numbers = self.all[:count], self._numbers.copy()
        for piece in self.all[count:]:
            del copied._numbers[piece]
        return copied

    def split(self, data: bytes) -> int:
        """Adds the pieces of a value, and returns the number that stands for all of it."""
        numbers, ends = self._reuse_beginning(data)
        numbers += map(self.add, _cut(data[ends[-1] :] if ends else data))
        self._remember(data, numbers, ends)
        while len(numbers) > 1:
            numbers = [self.add(group) for group in _group(numbers)]
        return numbers[0]

    def join(self, number: int) -> bytes:
        """Returns the value for which a number stands."""
        numbers = self._ungroup(number)
        data = b"".join([self.all[number] for number in numbers])  # type: ignore[misc]  # none is a group
        self._remember(data, numbers, [])
        return data

    def _ungroup(self, number: int) -> list[int]:
        piece = self.all[number]
        return [number] if isinstance(piece, bytes) else [one for inner in piece for one in self._ungroup(inner)]

    def _remember(self, data: bytes, numbers: list[int], first_ends: list[int]) -> None:
        if len(data) >= _LONG_BYTES:
            lengths = (len(self.all[number]) for number in numbers[len(first_ends) :])
            ends = [*first_ends[:-1], *itertools.accumulate(itertools.chain(first_ends[-1:], lengths))]
            self._last_long = _CutValue(data, numbers, ends)

    def _reuse_beginning(self, data: bytes) -> tuple[list[int], list[int]]:
        """Returns the pieces with which both `data` and the last long value begin, and their ends.

        A list of messages usually grows at its end. Only its first piece differs, too, because that has the length.
        """
        if not self._last_long or len(data) < _LONG_BYTES:
            return [], []
        old, numbers, ends = self._last_long

        def differs(end: int) -> bool:
            return end >= len(data) or not data.startswith(memoryview(old)[ends[0] : end], ends[0])

        # The last piece is left out, because it ends with its value and not at a boundary.
        count = bisect.bisect_left(ends, True, hi=len(ends) - 1, key=differs)
        if count < 2:
            return [], []
        return [self.add(data[: ends[0]]), *numbers[1:count]], ends[:count]


def _cut(data: bytes) -> Iterator[bytes]:
    """Splits data into pieces at content-defined boundaries."""
    if len(data) <= _UNCUT_BYTES:
        yield data
        return
    # Each byte of this product depends on the eight bytes of the data before it. That is a rolling hash, without a
    # slow loop in Python. About one byte in 256 marks the end of a piece.
    hashes = (int.from_bytes(data, "little") * _MIXER).to_bytes(len(data) + 8, "little")
    start = 0
    while start < len(data):
        end = hashes.find(_BOUNDARY, start + _MIN_BYTES, start + _MAX_BYTES)
        end = start + _MAX_BYTES if end < 0 else end
        yield data[start:end]
        start = end


def _group(numbers: list[int]) -> Iterator[tuple[int, ...]]:
    """Splits a list of numbers into groups at content-defined boundaries. Only the last group can have one number."""
    is_boundary = bytes(map(_ends_group, numbers))
    start = 0
    while start < len(numbers):
        last = is_boundary.find(True, start + 1, start + _MAX_GROUP)
        end = start + _MAX_GROUP if last < 0 else last + 1
        yield tuple(numbers[start:end])
        start = end


@functools.lru_cache(maxsize=1 << 15)
def _ends_group(number: int) -> bool:
    return (number * _MIXER >> 32) % _MEAN_GROUP == 0
