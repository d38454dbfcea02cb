"""The long conversations that a host has read last. With a copy, a node sends only the messages that are new."""

import marshal

from .._events import Json
from ._history import read_branch
from ._nodes import Nodes

MIN_BYTES = 128 << 10
"""A shorter conversation comes with its claim, because that is cheaper than a request."""

_MAX_BYTES = 32 << 20  # of all copies
_ENTRY_BYTES = 200


class Recent:
    """Forgets the oldest values when all together are too large."""

    def __init__(self) -> None:
        self._values: dict[object, bytes] = {}
        self._bytes = 0

    def get(self, key: object) -> bytes:
        """Returns a value, or an empty one."""
        return self._values.get(key, b"")

    def keep(self, key: object, value: bytes) -> None:
        """Replaces a value, which becomes the newest. An empty one is not kept."""
        self._forget(key)
        if 0 < len(value) <= _MAX_BYTES:
            self._values[key] = value
            self._bytes += len(value)
        while self._bytes + len(self._values) * _ENTRY_BYTES > _MAX_BYTES:
            self._forget(next(iter(self._values)))

    def _forget(self, key: object) -> None:
        self._bytes -= len(self._values.pop(key, b""))


class Copies(Recent):
    """The last answer about each thread. It is kept as bytes, because an agent may change its messages."""

    async def read_branch(self, nodes: Nodes, thread_id: str, run_id: str, **query: object) -> Json:
        """Returns the transcript of a run's branch, up to the run's question. The caller owns it."""
        had: Json = marshal.loads(copy) if (copy := self.get(thread_id)) else {}
        branch = await read_branch(nodes, run_id, known=had.get("known", ""), **query)
        for name in ("messages", "runIds"):
            if kept := branch.pop(f"{name}Kept", 0):
                branch[name][:0] = had[name][:kept]
        if "known" in branch:  # an older node always sends everything
            copy = marshal.dumps(branch)  # it is smaller than its JSON
            self.keep(thread_id, copy if len(copy) >= MIN_BYTES // 4 else b"")
        return branch
