"""Caches the long conversations that a host has read last, so that a node need only send the new messages.

A transcript has the field `known`, which identifies its content. A request that passes this value back gets only the
messages that differ, and the number of those at the start that are unchanged.
"""

import marshal

from .._api_types import JsonObject
from ._history import read_branch
from ._nodes import Nodes

MIN_CONVERSATION_BYTES = 128 << 10
"""A node sends a shorter conversation with the claim that gives a host the run. That is cheaper than a request."""

_MAX_BYTES = 32 << 20  # of all values of a cache
# The overhead of one entry.
_ENTRY_BYTES = 200


class BoundedCache:
    """A cache of byte strings. It evicts the oldest values when all together are too large."""

    def __init__(self) -> None:
        self._values: dict[object, bytes] = {}
        self._bytes = 0

    def get(self, key: object) -> bytes:
        """Returns the value of a key, or empty bytes."""
        return self._values.get(key, b"")

    def put(self, key: object, value: bytes) -> None:
        """Replaces a value, which becomes the newest. An empty value only removes the key."""
        self._remove(key)
        if 0 < len(value) <= _MAX_BYTES:
            self._values[key] = value
            self._bytes += len(value)
        while self._bytes + len(self._values) * _ENTRY_BYTES > _MAX_BYTES:
            self._remove(next(iter(self._values)))

    def _remove(self, key: object) -> None:
        self._bytes -= len(self._values.pop(key, b""))


class ConversationCache(BoundedCache):
    """The last transcript of each thread. It is stored as bytes, because an agent may change its messages."""

    async def read_branch(self, nodes: Nodes, thread_id: str, run_id: str, **query: object) -> JsonObject:
        """Returns the transcript of a run's branch, up to the run's user message. The caller may change it."""
        copy = self.get(thread_id)
        cached: JsonObject = marshal.loads(copy) if copy else {}
        branch = await read_branch(nodes, run_id, known=cached.get("known", ""), **query)
        # `messagesKept` and `runIdsKept` count the items that the node has left out at the start of each list.
        for name in ("messages", "runIds"):
            if unchanged := branch.pop(f"{name}Kept", 0):
                branch[name][:0] = cached[name][:unchanged]
        copy = marshal.dumps(branch)  # this is smaller than its JSON, so the limit below is lower
        self.put(thread_id, copy if len(copy) >= MIN_CONVERSATION_BYTES // 4 else b"")
        return branch
