"""Decodes the step records of a chain, and keeps that work for the next turn of the thread.

The operations and the pieces of a chain depend on nothing but the texts of its records. Each turn still reads the
records from the log, and uses a kept decoder only if they begin with the very texts that it has decoded. So the log
alone decides what a turn gets, also after a deletion, an edit, a restore or the turn of another host.

Nothing that a graph can change is kept: its values stay serialized, and each turn applies the operations anew.
"""

import copy
import weakref
from collections.abc import Iterable
from typing import NamedTuple

from ..._api_types import JsonObject
from ..._cluster._nodes import Nodes
from ._held_result_guard import is_guard
from ._record_format import Operation, RecordFormat
from ._state_lineage import encoded_operations, whole_state_texts
from ._whole_state import decode_whole_state

_MAX_KEPT_BYTES = 64 << 20  # of memory, for all threads of a client


class _Decoded(NamedTuple):
    texts: list[str]
    operations: list[Operation]


class RecordDecoder:
    """Reads the records of one chain in order. It begins anew at a whole state."""

    def __init__(self) -> None:
        self.format = RecordFormat()
        """Has the values of the operations."""
        self._decoded: list[_Decoded] = []
        self._read_count = 0  # of `_decoded`. The others are from an earlier turn

    def decode(self, record: JsonObject) -> list[Operation]:
        """Returns the operations of the next record."""
        if not (texts := _texts_of(record)):
            return []
        if self._read_count == len(self._decoded):
            if whole_state := whole_state_texts(record):
                self.format, operations = decode_whole_state(whole_state)
                self._decoded, self._read_count = [], 0
            else:
                operations = [one for one in self.format.decode(texts[0]) if not is_guard(one)]
            self._decoded.append(_Decoded(texts, operations))
        self._read_count += 1
        # Effects contain step records, whose values the user's code can get.
        operations = self._decoded[self._read_count - 1].operations
        return [copy.deepcopy(one) if one[0] == "effects" else one for one in operations]

    def rewound(self) -> "RecordDecoder":
        """Returns a copy that reads the same records again without decoding them, and then further ones."""
        decoder = RecordDecoder()
        decoder.format, decoder._decoded = self.format.copy(), [*self._decoded]
        return decoder

    def can_read(self, records: Iterable[JsonObject]) -> bool:
        """Reports whether the records begin with those that were decoded."""
        texts = [*filter(None, map(_texts_of, records))]
        return texts[: len(self._decoded)] == [decoded.texts for decoded in self._decoded]

    def memory(self) -> int:
        """Estimates the bytes of memory that this object needs."""
        return self.format.memory + sum(len(text) for decoded in self._decoded for text in decoded.texts)


def _texts_of(record: JsonObject) -> list[str]:
    encoded = encoded_operations(record)
    return [encoded, *whole_state_texts(record)] if encoded else []


class KeptDecoders:
    """The decoders of a client's recent threads. It drops the oldest ones when all together are too large."""

    def __init__(self) -> None:
        self._by_thread: dict[str, tuple[RecordDecoder, int]] = {}  # each with its bytes
        self._bytes = 0

    def keep(self, thread_id: str, decoder: RecordDecoder) -> None:
        """Keeps a copy, so the run can go on with its own."""
        self._remove(thread_id)
        if (size := decoder.memory()) > _MAX_KEPT_BYTES:
            return
        self._by_thread[thread_id] = decoder.rewound(), size
        self._bytes += size
        while self._bytes > _MAX_KEPT_BYTES:
            self._remove(next(iter(self._by_thread)))

    def take(self, thread_id: str, records: Iterable[JsonObject]) -> RecordDecoder:
        """Returns a decoder for the records of a chain: the kept one if it fits them, and otherwise a new one."""
        kept = self._remove(thread_id)
        return kept if kept and kept.can_read(records) else RecordDecoder()

    def _remove(self, thread_id: str) -> RecordDecoder | None:
        decoder, size = self._by_thread.pop(thread_id, (None, 0))
        self._bytes -= size
        return decoder


_kept = weakref.WeakKeyDictionary[Nodes, KeptDecoders]()


def kept_decoders_of(nodes: Nodes) -> KeptDecoders:
    """Returns the kept decoders of a client."""
    return _kept.setdefault(nodes, KeptDecoders())
