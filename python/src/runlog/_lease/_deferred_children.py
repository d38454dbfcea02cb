"""The append that also creates deferred children.

Nobody waits for such a child, so the records of its step are known in advance, and the cluster stores them together
with it. Steps that follow each other directly in the append queue share one append.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import cast

from .._api_types import AppendNumbers, AppendResult, JsonObject
from .._cluster._api_paths import run_path
from .._cluster._append_batching import headers_of
from .._cluster._nodes import Nodes
from .._cluster._proxy_rejected_writes import look_up_append
from .._cluster._rejections import CallInDoubt
from .._errors import RunlogError
from .._events import to_bytes

_MAX_CHILDREN, _MAX_BYTES = 400, 500_000  # of one append. Each child has two records, and proxies often take 1 MB


class ChildrenRefused(RunlogError):
    """The cluster has not created all children of an append, and so has stored none of its records."""

    def __init__(self, states: list[JsonObject]) -> None:
        super().__init__("invalid_event", "a deferred child was not created")
        self.states = states
        """The state of each child. That of a refused one has an `error`."""


class DeferredChildren:
    """The children of one append, and the records of their steps."""

    def __init__(self, *, is_open: bool) -> None:
        self._calls: list[bytes] = []
        self._records: list[JsonObject] = []
        self._size = 0
        self._is_open = is_open

    def has_room(self, size: int) -> bool:
        """Returns whether it takes another child, which has this size with its records."""
        return self._is_open and len(self._calls) < _MAX_CHILDREN and self._size + size <= _MAX_BYTES

    def add(self, call: bytes, records: Sequence[JsonObject], size: int) -> int:
        """Returns the position of the child."""
        self._calls.append(call)
        self._records += records
        self._size += size
        return len(self._calls) - 1

    async def close(self) -> list[JsonObject]:
        """Returns the records, when their append is about to be sent."""
        self._is_open = False
        return self._records

    async def send(
        self,
        nodes: Nodes,
        run_id: str,
        numbers: AppendNumbers,
        events: bytes,
        *,
        retry_timeout: float,
        extra_time: Callable[[], float],
        on_fence: Callable[[], None],
    ) -> AppendResult:
        """Like `AppendBatcher.send`. It also creates the children, or raises `ChildrenRefused`."""
        post = partial(nodes.send, "POST", retry_timeout=retry_timeout, extra_time=extra_time)
        headers = headers_of(numbers)

        async def look_up(rejection: RunlogError, is_unknown: bool) -> JsonObject | None:
            post_events = partial(post, run_path(run_id, "/events"))
            appended = await look_up_append(post_events, headers, on_fence, rejection, is_unknown)
            if appended is None and is_unknown and len(self._calls) > 1:  # only the last child comes with the events
                raise CallInDoubt("too_large", f"{rejection.detail}, but an earlier attempt may still create the child")
            return appended

        body = b'{"calls":[%b],"events":%b}' % (b",".join(self._calls), events)
        response = await post(run_path(run_id, "/calls"), body, headers=headers, look_up=look_up)
        if "tail" not in response:
            raise ChildrenRefused(response["calls"])
        return cast(AppendResult, response)


def size_of(call: bytes, records: Sequence[JsonObject]) -> int:
    """Returns the bytes that a child adds to its append."""
    return len(call) + sum(len(to_bytes(record)) for record in records)
