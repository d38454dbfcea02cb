"""Parses a stream of server-sent events."""

import re
from collections.abc import Iterator
from typing import NamedTuple

_LINE_END = re.compile(rb"\r\n|\r|\n")


class ServerSentEvent(NamedTuple):
    """One event. Its name is empty if it has none."""

    name: str
    data: str


class EventParser:
    """Takes the bytes of one stream, in pieces of any size."""

    def __init__(self) -> None:
        self._line = bytearray()
        self._is_after_cr = False  # a CRLF can be split between two pieces
        self._name = ""
        self._data: list[str] = []

    def feed(self, piece: bytes) -> Iterator[ServerSentEvent]:
        """Yields the events that a piece completes."""
        if not piece:
            return
        *ends, rest = _LINE_END.split(piece.removeprefix(b"\n") if self._is_after_cr else piece)
        self._is_after_cr = piece.endswith(b"\r")
        for end in ends:
            line = bytes(self._line) + end
            self._line.clear()
            yield from self._read_line(line.decode("utf-8-sig", "replace"))
        self._line += rest

    def _read_line(self, line: str) -> Iterator[ServerSentEvent]:
        field, _, value = line.partition(":")
        if field == "data":
            self._data.append(value.removeprefix(" "))
        elif field == "event":
            self._name = value.removeprefix(" ")
        elif field == "error":  # older versions of llama.cpp
            self._name, self._data = field, [value]
        elif not line:
            name, data = self._name, "\n".join(self._data)
            self._name, self._data = "", []
            if data:
                yield ServerSentEvent(name, data)
