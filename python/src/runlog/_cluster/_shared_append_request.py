"""Encodes and sends a batch: one request (POST /v1/append) that the appends of many runs share.

Its body has a line of JSON for each append, and its response has one for each result. An `id` in each line pairs them.
`_append_batching.py` decides when appends share a request.
"""

import json
from collections.abc import Callable, Iterator
from typing import NamedTuple, Protocol

from .._api_types import AppendNumbers, AppendResult
from .._errors import RunlogError
from .._events import to_bytes
from ._nodes import Nodes
from ._request_failures import is_transient

# The limits of a batch. A node reads 256 KiB at once.
_MAX_LINES, _MAX_BYTES = 500, 240_000
# For so many seconds after a batch has failed or was rejected, each append is a request of its own.
_PAUSE_AFTER_FAILURE, _PAUSE_AFTER_REJECTION = 1.0, 60.0


class BatchedAppend(Protocol):
    """An append that waits for a batch."""

    def on_batch_send(self) -> bytes | None:
        """Is called when the batch is sent.

        Returns the append's `batch_line`, or None if it no longer needs the batch.
        """

    def on_batch_result(self, result: AppendResult | None) -> None:
        """Is called once if the append was in the batch. None means that the append must be sent again on its own."""


class Batch(NamedTuple):
    """One request with several appends."""

    pending: dict[int, BatchedAppend]
    """The appends that have no result yet, by the id of their line."""
    body: bytes


def batch_line(run_id: str, numbers: AppendNumbers, events: bytes) -> bytes:
    """Returns the line of an append in a batch, without its braces and its id."""
    return to_bytes({"runId": run_id, **numbers})[1:-1] + b',"events":' + events


def batches_of(appends: list[BatchedAppend]) -> Iterator[Batch]:
    """Divides appends into batches that stay within the limits."""
    pending: dict[int, BatchedAppend] = {}
    body = bytearray()
    for append in appends:
        line = append.on_batch_send()
        if line is None:
            continue
        is_full = len(pending) == _MAX_LINES or len(body) + len(line) > _MAX_BYTES
        if pending and is_full:
            yield Batch(pending, bytes(body))
            pending, body = {}, bytearray()
        line_id = len(pending)
        body += b'{"id":%d,%b}\n' % (line_id, line)
        pending[line_id] = append
    if pending:
        yield Batch(pending, bytes(body))


async def send_batch(nodes: Nodes, batch: Batch, pause_batching: Callable[[float], None]) -> None:
    """Gives each append its result as soon as that arrives. After a failure, it calls `pause_batching` with a time."""
    try:
        async with nodes.send_once("POST", "/v1/append", batch.body) as response:
            if not response.is_success:  # for example from a proxy
                pause_batching(_PAUSE_AFTER_FAILURE if is_transient(response.status) else _PAUSE_AFTER_REJECTION)
                return
            async for line in response.lines():
                _deliver_result(batch, line)
        if batch.pending:  # some results are missing, for example in a proxy response
            pause_batching(_PAUSE_AFTER_FAILURE)
    except (RunlogError, ValueError, LookupError, TypeError, AttributeError):
        # Any line other than a result also ends the batch: a heartbeat after 15 s, a shutdown, or a proxy response.
        pause_batching(_PAUSE_AFTER_FAILURE)


def _deliver_result(batch: Batch, line: bytes) -> None:
    result = json.loads(line.decode())
    append = batch.pending.pop(result.pop("id"))
    # The response to a single append has the `token` in a header. Drop it, so that both results have the same fields.
    result.pop("token", None)
    is_stored = "tail" in result  # otherwise the line is an error, and the append is repeated alone
    append.on_batch_result(result if is_stored else None)
