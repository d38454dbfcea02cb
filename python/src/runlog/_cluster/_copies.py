"""The long conversations that a host has read last. With a copy, a node sends only the messages that are new."""

import marshal

from .._events import Json
from ._nodes import Nodes, run_path

MIN_BYTES = 128 << 10
"""A shorter conversation comes with its claim, because that is cheaper than a request."""

_MAX_BYTES = 32 << 20  # of all copies


class Copies:
    """The last answer about each thread. It is kept as bytes, because an agent may change its messages."""

    def __init__(self) -> None:
        self._threads: dict[str, bytes] = {}  # the least recently used one comes first
        self._bytes = 0

    async def read_branch(self, nodes: Nodes, thread_id: str, run_id: str) -> Json:
        """Returns the transcript of a run's branch, up to the run's question. The caller owns it."""
        had: Json = marshal.loads(copy) if (copy := self._threads.get(thread_id)) else {}
        branch = await nodes.read(run_path(run_id, "/transcript"), at=1, scope="branch", known=had.get("known", ""))
        for name in ("messages", "runIds"):
            if kept := branch.pop(f"{name}Kept", 0):
                branch[name][:0] = had[name][:kept]
        if "known" in branch:  # an older node always sends everything
            self._keep(thread_id, marshal.dumps(branch))
        return branch

    def _keep(self, thread_id: str, copy: bytes) -> None:
        self._bytes -= len(self._threads.pop(thread_id, b""))
        if MIN_BYTES // 4 <= len(copy) <= _MAX_BYTES:  # a copy is smaller than its JSON
            self._threads[thread_id] = copy
            self._bytes += len(copy)
        while self._bytes > _MAX_BYTES:
            self._bytes -= len(self._threads.pop(next(iter(self._threads))))
