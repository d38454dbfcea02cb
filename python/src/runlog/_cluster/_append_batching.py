"""Sends the appends of many runs in one batch request (POST /v1/append).

A host appends to many runs at once, and a request for each append would be expensive. So while few requests are in
progress, each append is a request of its own. Otherwise appends wait, and the next batch takes all of them. The body of
a batch has one line for each append, and the response has one line for each result.

Live text, the deltas of a model's reply, has its own queue. It can wait longer, because waiting deltas are merged.
"""

import asyncio
import json
import math
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from typing import Protocol, cast

from .._api_types import AppendNumbers, AppendResult
from .._errors import RunlogError
from .._events import BY_ALIAS, dicts_in, to_bytes
from ._nodes import TRANSIENT_STATUSES, Nodes, run_path
from ._rejections import look_up_append

_MAX_REQUESTS = 2  # while so many requests are in progress, further appends wait for a batch
_SLOW_TIME = 0.025  # an older request no longer counts, so that it does not delay other runs
LARGE_BYTES = 16_000
"""A larger append is never part of a batch."""
# The limits of a batch. A node reads 256 KiB at once.
_MAX_LINES, _MAX_BYTES = 500, 240_000
# For so many seconds after a batch has failed or was rejected, each append is a request of its own.
_PAUSE_AFTER_FAILURE, _PAUSE_AFTER_REJECTION = 1.0, 60.0
# After a batch with live text, further text waits so many seconds for each text in that batch. Meanwhile its deltas are
# merged. This matters only above 6,000 texts a second. Many small events would then fill the event loop, and reach the
# readers later.
_PAUSE_PER_TEXT, _MAX_TEXT_PAUSE = 0.00016, 0.1

_HEADERS = {
    "runEpoch": "Run-Epoch",
    "producerId": "Producer-Id",
    "producerEpoch": "Producer-Epoch",
    "producerSeq": "Producer-Seq",
}


class BatchedAppend(Protocol):
    """An append that waits for a batch."""

    def on_batch_send(self) -> bytes | None:
        """Is called when the batch is sent.

        Returns the append's `batch_line`, or None if it no longer needs the batch.
        """

    def on_batch_result(self, result: AppendResult | None) -> None:
        """Is called once if the append was in the batch. None means that the append must be sent again on its own."""


@dataclass
class _WaitingAppend:
    """The append of a caller that waits in `AppendBatcher.send`."""

    line: bytes
    result: asyncio.Future[AppendResult | None]

    def on_batch_send(self) -> bytes | None:
        return None if self.result.done() else self.line  # its caller can be cancelled

    def on_batch_result(self, result: AppendResult | None) -> None:
        if not self.result.done():
            self.result.set_result(result)


class AppendBatcher:
    """Sends an append at once if few requests are in progress. Otherwise the append joins the next batch.

    A batch is only a first attempt. An append that it does not confirm is repeated as a request of its own, with the
    usual retries and errors. This is safe because each append has a producer number.
    """

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        # The handles of the requests that count as in progress. See `_track_request`.
        self._requests: set[asyncio.Future[None]] = set()
        self._waiting: list[BatchedAppend] = []
        self._waiting_texts: list[BatchedAppend] = []
        self._text_paused_until = -math.inf
        self._senders: set[asyncio.Task[None]] = set()
        self._no_batches_until = -math.inf

    async def send(
        self,
        run_id: str,
        numbers: AppendNumbers,
        events: bytes,
        *,
        retry_timeout: float = 30.0,
        extra_time: Callable[[], float] = lambda: 0,
        on_fence: Callable[[], None] | None = None,
        was_batched: bool = False,
    ) -> AppendResult:
        """Returns the result when the events are in the log. The next append to the same run must wait for this.

        - `numbers` has the producer and the run's epoch.
        - `events` is JSON.
        - `retry_timeout` and `extra_time` are as in `Nodes.send`.
        - `on_fence` is called if the append fails, but its producer number is used up.
        - `was_batched` says that the append was in a batch already, which has not confirmed it.
        """
        path = run_path(run_id, "/events")
        headers = {_HEADERS[name]: value for name, value in numbers.items()}
        handle = None  # is set if this request counts as in progress
        fits_batch = len(events) <= LARGE_BYTES and b"\n" not in events  # in a batch, a newline ends the append
        if fits_batch and not was_batched and time.monotonic() >= self._no_batches_until:
            if len(self._requests) < _MAX_REQUESTS:
                handle = self._track_request()
            else:
                waiting = _WaitingAppend(batch_line(run_id, numbers, events), asyncio.Future())
                self._waiting.append(waiting)
                if result := await waiting.result:
                    return result
                was_batched = True  # the batch has not confirmed the append, but may have stored it
        # Send the append as a request of its own.
        send = partial(self._nodes.send, "POST", path, retry_timeout=retry_timeout, extra_time=extra_time)
        try:
            look_up = partial(look_up_append, send, headers, on_fence)
            response = await send(events, headers=headers, look_up=look_up, is_outcome_unknown=was_batched)
            return cast(AppendResult, response)
        except RunlogError as error:
            # A field in snake case suggests a pydantic event that was dumped without its aliases. Add that hint.
            if error.code == "invalid_event" and (name := _snake_case_field_in(events)):
                detail = f"{error.detail}. An event has the field {name}. {BY_ALIAS}"
                raise RunlogError(error.code, detail, error.problem) from None
            raise
        finally:
            if handle:
                handle.cancel()

    def queue_text_if_busy(self, text: BatchedAppend) -> bool:
        """Queues live text for the next batch if the client is busy. If it returns False, the caller must `send` it."""
        now = time.monotonic()
        is_busy = len(self._requests) >= _MAX_REQUESTS or now < self._text_paused_until
        if now < self._no_batches_until or not is_busy:
            return False
        self._waiting_texts.append(text)
        return True

    async def close(self) -> None:
        """Cancels the batches in progress, and starts no more."""
        self._no_batches_until = math.inf
        # The batches are cancelled below. That tells each waiting append that it has no result.
        self._send_all([*self._waiting, *self._waiting_texts])
        self._waiting, self._waiting_texts = [], []
        for sender in self._senders:
            sender.cancel()
        await asyncio.gather(*self._senders, return_exceptions=True)

    def _track_request(self) -> asyncio.Future[None]:
        """Counts a request as in progress, and returns its handle: a future that is only ever cancelled.

        The caller cancels the handle when the request ends, and a timer does so when the request is slow. The request
        then no longer counts, and the waiting appends are sent.
        """
        loop = asyncio.get_running_loop()
        handle = loop.create_future()
        timer = loop.call_later(_SLOW_TIME, handle.cancel)

        def on_done(_: object) -> None:
            timer.cancel()
            self._requests.remove(handle)
            self._send_waiting()

        handle.add_done_callback(on_done)
        self._requests.add(handle)
        return handle

    def _send_waiting(self) -> None:
        """Sends the waiting appends if there is room for a request. Live text also waits for the end of its pause."""
        if len(self._requests) >= _MAX_REQUESTS:
            return
        waiting, self._waiting = self._waiting, []
        if self._waiting_texts and time.monotonic() >= self._text_paused_until:
            pause = min(len(self._waiting_texts) * _PAUSE_PER_TEXT, _MAX_TEXT_PAUSE)
            self._text_paused_until = time.monotonic() + pause
            asyncio.get_running_loop().call_later(pause, self._end_text_pause, self._text_paused_until)
            waiting, self._waiting_texts = waiting + self._waiting_texts, []
        self._send_all(waiting)

    def _end_text_pause(self, until: float) -> None:
        """Ends the pause of live text that lasts `until` this time, unless a newer pause has replaced it."""
        if until == self._text_paused_until:
            self._text_paused_until = -math.inf  # a timer can fire early
            self._send_waiting()

    def _send_all(self, waiting: list[BatchedAppend]) -> None:
        """Divides appends into batches, and starts their requests."""
        batch: dict[int, BatchedAppend] = {}  # by the id of their line
        body = bytearray()
        for append in waiting:
            if (line := append.on_batch_send()) is None:
                continue
            if batch and (len(batch) == _MAX_LINES or len(body) + len(line) > _MAX_BYTES):
                self._start_batch(batch, bytes(body))
                batch, body = {}, bytearray()
            body += b'{"id":%d,%b}\n' % (len(batch), line)
            batch[len(batch)] = append
        if batch:
            self._start_batch(batch, bytes(body))

    def _start_batch(self, pending: dict[int, BatchedAppend], body: bytes) -> None:
        """Sends a batch in a task.

        When the task ends, the appends that are still `pending` get None as their result.
        """
        handle = self._track_request()

        def on_done(sender: asyncio.Task[None]) -> None:  # also if the task is cancelled before it begins
            self._senders.remove(sender)
            handle.cancel()
            for append in pending.values():
                append.on_batch_result(None)

        sender = asyncio.create_task(self._send_batch(pending, body))
        sender.add_done_callback(on_done)
        self._senders.add(sender)

    async def _send_batch(self, pending: dict[int, BatchedAppend], body: bytes) -> None:
        """Gives each append its result as soon as that arrives, and removes it from `pending`."""
        try:
            async with self._nodes.send_once("POST", "/v1/append", body) as response:
                if not response.is_success:  # for example from an old node
                    is_transient = (
                        response.status in TRANSIENT_STATUSES or response.status >= HTTPStatus.INTERNAL_SERVER_ERROR
                    )
                    self._pause_batching(_PAUSE_AFTER_FAILURE if is_transient else _PAUSE_AFTER_REJECTION)
                    return
                async for line in response.lines():
                    result = json.loads(line.decode())
                    append = pending.pop(result.pop("id"))
                    result.pop("token", None)  # a single append has it in a header
                    is_stored = "tail" in result  # otherwise the line is an error, and the append is repeated alone
                    append.on_batch_result(result if is_stored else None)
            if pending:  # some results are missing, for example in a proxy response
                self._pause_batching(_PAUSE_AFTER_FAILURE)
        except (RunlogError, ValueError, LookupError, TypeError, AttributeError):
            # Any line other than a result also ends the batch: a heartbeat after 15 s, a shutdown, or a proxy response.
            self._pause_batching(_PAUSE_AFTER_FAILURE)

    def _pause_batching(self, seconds: float) -> None:
        self._no_batches_until = max(self._no_batches_until, time.monotonic() + seconds)


def batch_line(run_id: str, numbers: AppendNumbers, events: bytes) -> bytes:
    """Returns the line of an append in a batch, without its braces and its id."""
    return to_bytes({"runId": run_id, **numbers})[1:-1] + b',"events":' + events


def _snake_case_field_in(events: bytes) -> str | None:
    """Returns a field of an event, or of one of its messages, whose name is in snake case. AG-UI has none."""
    parsed = json.loads(events)
    objects = dicts_in([parsed] if isinstance(parsed, dict) else parsed)
    messages = [message for event in objects for message in dicts_in(event.get("messages"))]
    for one in objects + messages:
        for name in one:
            if "_" in name.strip("_"):
                return name
    return None
