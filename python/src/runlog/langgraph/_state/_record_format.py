"""How operations on a graph's state are written into step records.

An operation, such as `["checkpoint", ...]`, is a list with serialized values in it. Checkpoints differ little, so they
are made small in two stages:

1. `Pieces` deduplicates the values. It cuts them into numbered *pieces*: bytes, or groups of other pieces. In an
   operation, a value becomes `[type, number of its piece]`.
2. The operations and the new pieces of a record are compressed into one *text*: the Base64 of a raw DEFLATE stream. Its
   preset dictionary is the last 32 KiB of the inflated texts before it. So texts can only be read in order.

An inflated text is a line of JSON, `[pieces, operations]`, and then the bytes of the new pieces. In `pieces`, a number
is the length of a piece of bytes, and an array is a group.

For example, with pieces far smaller than real ones:

    [[3,2,[0,1]],[["tool_result","KEY",["msgpack",2]]]]
    abcde

If this is the first text, piece 0 is `abc`, piece 1 is `de`, and piece 2 is the group of both. So the value in the
operation is `abcde`.
"""

import base64
import json
import zlib
from dataclasses import dataclass
from typing import Any, NamedTuple

from ._deduplication import Piece, Pieces

Operation = list[Any]
"""A name and its arguments. `GraphState.apply` has the list."""

StoredValue = list[Any]
"""A value in an operation that was read: its type for LangGraph's serializer, and the number of its piece."""

_WINDOW = 1 << 15
_BYTES_PER_NUMBER = 8  # an estimate for a piece's number in JSON
_LAST_BLOCK = b"\x03\x00"  # an empty block that ends a DEFLATE stream
_MEMORY_LEVEL = 5  # a deflater then has 150 KB
_PIECE_BYTES_PER_RECORD = 1 << 19  # an append has room for a record of this size beside a large tool result

# Estimates of the memory for what was decoded, beside the bytes of the pieces.
_MEMORY_PER_FORMAT = 2_000
_MEMORY_PER_PIECE = 150
_MEMORY_PER_JSON_BYTE = 12  # as Python objects


@dataclass(frozen=True)
class SerializedValue:
    """A value in an operation that will be written: the result of LangGraph's serializer."""

    type: str
    data: bytes


@dataclass(frozen=True)
class ValueReference:
    """A stored value together with its pieces. It stays valid behind a whole state, where the pieces begin anew."""

    format: "RecordFormat"
    stored: StoredValue


class _Encoded(NamedTuple):
    text: str
    plain: bytes
    deflater: "zlib._Compress"  # it has read `plain`


class RecordFormat:
    """Encodes and decodes the texts of one branch, from its beginning or from a whole state on.

    Only `decode` advances the dictionary and the list of stored pieces. So decode each text once it is stored, or
    deferred.
    """

    def __init__(self) -> None:
        self._pieces = Pieces()
        self._stored_pieces = 0
        self._window = b""
        self._deflater: zlib._Compress | None = None  # it has read the window
        self._encoded: _Encoded | None = None  # the last text, until it is decoded
        self._splitter = json.JSONEncoder(separators=(",", ":"), default=self._split_value)
        self._decoded_memory = _MEMORY_PER_FORMAT

    @property
    def memory(self) -> int:
        """Estimates the bytes of memory for a `copy`, and for the operations that `decode` has returned."""
        return self._decoded_memory + len(self._window)

    def copy(self) -> "RecordFormat":
        """Returns a format that has decoded the same texts, and has done nothing else."""
        copied = RecordFormat()
        copied._pieces, copied._stored_pieces = self._pieces.copy(self._stored_pieces), self._stored_pieces
        copied._window, copied._decoded_memory = self._window, self._decoded_memory
        return copied

    def split(self, operations: list[Operation]) -> str:
        """Returns the JSON of operations, with `StoredValue` instead of each `SerializedValue` and `ValueReference`."""
        return self._splitter.encode(operations)

    def join(self, stored: "StoredValue | ValueReference") -> tuple[str, bytes]:
        """Returns a value in the form that LangGraph's serializer reads."""
        if isinstance(stored, ValueReference):
            return stored.format.join(stored.stored)
        return stored[0], self._pieces.join(stored[1])

    def join_json(self, stored: StoredValue) -> Any:
        """Returns a value of the type `json` as Python objects, which then count for `memory`."""
        _, data = self.join(stored)
        self._decoded_memory += len(data) * _MEMORY_PER_JSON_BYTE
        return json.loads(data)

    def reference(self, stored: "StoredValue | ValueReference") -> ValueReference:
        """Returns a stored value in a form that an operation in any format can contain."""
        return stored if isinstance(stored, ValueReference) else ValueReference(self, stored)

    def fits(self) -> bool:
        """Reports whether one text has room for all pieces that are not stored yet."""
        return self._end_of_next_text() == len(self._pieces.all)

    def encode(self, operations: str) -> str:
        """Returns the text of operations that were split, and of as many new pieces as fit."""
        pieces = self._pieces.all[self._stored_pieces : self._end_of_next_text()]
        shapes = self._splitter.encode([len(piece) if isinstance(piece, bytes) else piece for piece in pieces])
        new_bytes = b"".join(piece for piece in pieces if isinstance(piece, bytes))
        plain = f"[{shapes},{operations}]\n".encode() + new_bytes
        # Loading a dictionary costs far more than compressing a text, so the deflater is reused if possible. With a
        # negative `wbits`, zlib writes a raw stream without a header.
        deflater = self._deflater or zlib.compressobj(wbits=-15, memLevel=_MEMORY_LEVEL, zdict=self._window)
        deflated = deflater.compress(plain) + deflater.flush(zlib.Z_SYNC_FLUSH) + _LAST_BLOCK
        # The deflater has now read a text that may never be stored, so it must not be reused yet. If `decode` gets this
        # text next, it makes the deflater the current one again.
        self._deflater = None
        self._encoded = _Encoded(base64.b64encode(deflated).decode(), plain, deflater)
        return self._encoded.text

    def encode_all(self, operations: list[Operation]) -> list[str]:
        """Returns as many texts as operations need. Only the last has the operations. Then the format is used up."""
        split, texts = self.split(operations), []
        while not self.fits():
            texts.append(self.encode(self.split([])))
            self.decode(texts[-1])
        return [*texts, self.encode(split)]

    def decode(self, text: str) -> list[Operation]:
        """Reads the next text of the branch."""
        return self._parse(self._inflate(text))

    def _inflate(self, text: str) -> bytes:
        """Returns the content of a text, and adds it to the dictionary for the next one."""
        encoded, self._encoded = self._encoded, None
        if encoded and encoded.text == text:  # this host has just encoded the text, so it need not inflate it
            plain, self._deflater = encoded.plain, encoded.deflater
        else:
            inflater = zlib.decompressobj(wbits=-15, zdict=self._window)
            plain, self._deflater = inflater.decompress(base64.b64decode(text)), None
        self._window = (self._window + plain)[-_WINDOW:]
        return plain

    def _parse(self, plain: bytes) -> list[Operation]:
        """Adds the new pieces of an inflated text, and returns its operations."""
        at = plain.index(b"\n") + 1
        shapes, operations = json.loads(plain[:at])
        self._decoded_memory += len(plain) + at * _MEMORY_PER_JSON_BYTE + len(shapes) * _MEMORY_PER_PIECE
        pieces: list[Piece] = []
        for shape in shapes:
            if isinstance(shape, int):  # the length of a piece of bytes
                pieces.append(plain[at : at + shape])
                at += shape
            else:  # a group
                pieces.append(tuple(shape))
        known_count = len(self._pieces.all) - self._stored_pieces  # the host that has encoded the text has its pieces
        self._pieces.extend(pieces[known_count:])
        self._stored_pieces += len(shapes)
        return list(operations)

    def _split_value(self, value: SerializedValue | ValueReference) -> StoredValue:
        if isinstance(value, ValueReference):
            if value.format is self:
                return value.stored
            value = SerializedValue(*self.join(value))
        return [value.type, self._pieces.split(value.data)]

    def _end_of_next_text(self) -> int:
        """Returns the number of the first piece that does not fit into the next text."""
        pieces, size = self._pieces.all, 0
        for number in range(self._stored_pieces, len(pieces)):
            piece = pieces[number]
            size += len(piece) if isinstance(piece, bytes) else _BYTES_PER_NUMBER * len(piece)
            if size > _PIECE_BYTES_PER_RECORD:
                return number
        return len(pieces)
