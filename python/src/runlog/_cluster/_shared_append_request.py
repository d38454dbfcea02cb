"""Encodes and sends a batch: one request (POST /v1/append) that the appends of many runs share.

Its body has a line of JSON for each append, and its response has one for each result. An `id` in each line pairs them.
`_append_batching.py` decides when appends share a request.
"""

import json
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple, Protocol, cast

from .._api_types import AppendNumbers, AppendResult, JsonObject
from .._errors import RunlogError
from .._events import to_bytes
from ._nodes import Nodes
from ._request_failures import is_transient

# The limits of a batch. A node reads 256 KiB at once.
_MAX_LINES, _MAX_BYTES = 500, 240_000
# For so many seconds after a batch has failed or was rejected, each append is a request of its own.
_PAUSE_AFTER_FAILURE, _PAUSE_AFTER_REJECTION = 1.0, 60.0

NOT_A_RESULT = (ValueError, LookupError, TypeError, AttributeError)
"""What the reader of a response raises at a line that is not the result of a pending append."""


class BatchedAppend(Protocol):
    """An append that waits for a batch, or for the next write to the append stream."""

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


def line_with_id(line_id: int, line: bytes) -> bytes:
    """Completes a `batch_line`."""
    return b'{"id":%d,%b}\n' % (line_id, line)


def result_in(fields: JsonObject) -> AppendResult | None:
    """Turns a line of the response into its append's result. After an error it is None, and the append goes alone."""
    del fields["id"]
    # The response to a single append has the `token` in a header. Drop it, so that both results have the same fields.
    fields.pop("token", None)
    return cast(AppendResult, fields) if "tail" in fields else None


def batches_of(appends: Iterable[BatchedAppend]) -> Iterator[Batch]:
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
        body += line_with_id(line_id, line)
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
                fields = json.loads(line.decode())
                batch.pending.pop(fields["id"]).on_batch_result(result_in(fields))
        if batch.pending:  # some results are missing, for example in a proxy response
            pause_batching(_PAUSE_AFTER_FAILURE)
    except (RunlogError, *NOT_A_RESULT):
        # Any line other than a result also ends the batch: a heartbeat after 15 s, a shutdown, or a proxy response.
        pause_batching(_PAUSE_AFTER_FAILURE)
