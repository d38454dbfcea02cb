"""Queues the events that one host writes to one run, and sends them as appends.

There are two kinds of writes. A commit, such as a step record, has a caller that waits until it is stored. Live events,
such as the deltas of a text, have none, so they are added to the last append in the queue while it has room.

A run has one request in progress at a time. A task, the sender, works through the queue. But if the client is busy and
the queue has only text, the writer instead waits for the `AppendBatcher`, which sends the text of many runs together.
"""

import asyncio
import threading
import time
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from contextvars import copy_context
from dataclasses import dataclass, field
from functools import partial

from .._api_types import AppendNumbers, AppendResult, JsonObject
from .._cluster._append_batching import LARGE_BYTES, AppendBatcher, batch_line
from .._errors import RunlogError
from .._events import to_bytes
from ._leases import HeldRun

# The node's limits for one append: its events, their nesting, its largest event, and all others together.
_MAX_EVENTS = 1000
_MAX_DEPTH = 256
_MAX_LARGEST_BYTES = (16 << 20) + (3 << 10)
_MAX_OTHER_BYTES = 1 << 20
_MAX_SHARED_BYTES = 16_000  # of an event that is added to others
_MAX_LIVE_BYTES = 900_000  # of an append that several callers share. Proxies often take at most 1 MB
_MAX_JOINED_BYTES = 64 << 10  # of an event that has several deltas
_DEFER_TIME = 0.02  # how long an event of `defer` waits for the next append
_DELTA_END = b'"}'

REJECTIONS = ("invalid_event", "too_large")
"""The codes with which the log rejects events because of their content. The run can continue."""


FirstEvents = Callable[[], Awaitable[Sequence[JsonObject]]]
"""Returns the first events of an append. It can read the run: all earlier events are stored, and no later ones."""


@dataclass
class _Append:
    """An append in the writer's queue."""

    events: list[bytes]
    size: int
    sealed: bool  # whether no more events may be added
    may_be_rejected: bool = False  # whether the run can continue without the events
    # One for each caller that waits. Nobody waits for live events.
    stored: list[asyncio.Future[None]] = field(default_factory=list)
    first: FirstEvents | None = None
    includes_next: bool = False  # whether its request also has the next append
    batched_at: float = 0.0  # when it was sent in a batch, if it was
    # For each source of text, such as a step: the index of its last delta in `events`, if only deltas follow it.
    last_delta_index: dict[str, int] = field(default_factory=dict)

    def has_room(self, size: int) -> bool:
        return not self.sealed and len(self.events) < _MAX_EVENTS and self.size + size < _MAX_LIVE_BYTES

    def join_delta(self, source: str, head: bytes, text: bytes) -> bool:
        """Merges text into the source's last delta, if that has the same `delta_head`. Returns whether it did."""
        index = self.last_delta_index.get(source)
        if index is None or not self.has_room(len(text)):
            return False
        event = self.events[index]
        if not event.startswith(head) or len(event) + len(text) > _MAX_JOINED_BYTES:
            return False
        self.events[index] = event.removesuffix(_DELTA_END) + text + _DELTA_END
        self.size += len(text)
        return True


class RunWriter:
    """Appends events in order and each of them once, also if responses get lost.

    After the run has stopped, it sends what it has already accepted and accepts nothing new.

    The writer is also a `BatchedAppend`. While its text waits for a batch, further deltas are merged into it.
    """

    def __init__(self, appends: AppendBatcher, held_run: HeldRun, retry_timeout: float) -> None:
        self._appends, self.held_run, self._retry_timeout = appends, held_run, retry_timeout
        self._lock = threading.Lock()  # steps stream from threads
        self._queue: deque[_Append] = deque()
        self.commits = 0
        """How often somebody has begun to wait for an append."""
        self._sequence = 0
        self._sender: asyncio.Future[None] | None = None  # a task, or the wait for `on_batch_result`
        self._is_in_batch_queue = False
        self._timer: asyncio.TimerHandle | None = None  # for deferred events
        self._loop_thread = threading.get_ident()
        # The sender runs in this context. In the agent's context it would count as a task of the agent, which costs
        # more.
        self._context = copy_context()
        self._broken = False  # whether nothing more can be sent, after a lasting error or `close`

    @property
    def is_idle(self) -> bool:
        """Whether all accepted events are stored."""
        return not self._queue

    def stream(self, event: JsonObject) -> None:
        """Appends a small, valid event soon. Any thread may call this."""
        if self._add_shared(to_bytes(event)):
            self._in_loop(self._start_sender)

    def stream_or_drop(self, event: JsonObject) -> None:
        """Like `stream`, for an event that may be too large or too deep. A rejection concerns no other event."""
        data = to_bytes(event)
        # The number of brackets is a cheap upper bound of the nesting depth.
        is_surely_accepted = len(data) <= _MAX_SHARED_BYTES and data.count(b"[") + data.count(b"{") <= _MAX_DEPTH
        if is_surely_accepted:
            self._add_shared(data)
        elif len(data) <= _MAX_LARGEST_BYTES:
            # The log may reject the event, so it gets an append of its own. An even larger event is dropped here.
            with self._lock:
                if not self.held_run.has_stopped:
                    self._queue.append(_Append([data], len(data), sealed=True, may_be_rejected=True))
        if not self.held_run.has_stopped:
            self._in_loop(self._start_sender)

    def stream_delta(self, source: str, head: bytes, delta: str) -> None:
        """Like `stream`, for a delta of a message. `head` is the result of `delta_head`.

        The delta joins the source's last one, if that belongs to the same message and is not sent yet. So it can
        overtake the text of parallel steps, but no other event.
        """
        # Without the quotes.
        text = to_bytes(delta)[1:-1]
        with self._lock:
            if self.held_run.has_stopped:
                return
            if self._queue and self._queue[-1].join_delta(source, head, text):
                return
            append = self._add(head + text + _DELTA_END)
            append.last_delta_index[source] = len(append.events) - 1
        self._in_loop(self._batch_or_send)

    def defer(self, event: JsonObject) -> None:
        """Like `stream`, but the event waits a moment for the next append. It keeps its position in the order."""
        if self._add_shared(to_bytes(event)):
            self._in_loop(self._start_sender_later)

    async def commit_shared(self, event: JsonObject) -> None:
        """Like `commit`, for a valid event. If it is small, it shares an append with its neighbours."""
        data = to_bytes(event)
        if len(data) > _MAX_SHARED_BYTES or self._broken:
            return await self.commit([data])
        if append := self._add_shared(data):
            self.commits += 1
            stored = self.held_run.loop.create_future()
            append.stored.append(stored)
            self._start_sender()
            await stored
        self.held_run.raise_if_stopped()

    async def commit(self, events: Sequence[JsonObject | bytes], first: FirstEvents | None = None) -> None:
        """Stores events in one append, after all earlier ones. An event in bytes stays as it is.

        If the log rejects them, it raises a RunlogError with one of the REJECTIONS. If the run has stopped, it raises
        CancelledError, so that no handler of the agent carries on.
        """
        self.held_run.raise_if_stopped()
        await self._enqueue(events, first)
        self.held_run.raise_if_stopped()

    async def commit_inbox(self, events: Sequence[JsonObject | bytes]) -> asyncio.CancelledError | None:
        """Like `commit`, for an append that takes the queued runs of the inbox. It can have several large events.

        If the caller is cancelled meanwhile, this returns that cancel when the events are stored.
        """
        self.held_run.raise_if_stopped()
        stored = self._enqueue(events, is_inbox=True)
        cancel = None
        while not stored.done() and not self.held_run.has_stopped:
            try:
                await asyncio.wait([stored])
            except asyncio.CancelledError as error:
                cancel = error
        if self.held_run.has_stopped:
            stored.cancel()
            raise asyncio.CancelledError
        if rejection := stored.exception():
            raise cancel or rejection
        return cancel

    async def commits_stored(self) -> None:
        """Returns when the appends for which somebody waits now have their results."""
        with self._lock:
            commits = [stored for append in self._queue for stored in append.stored]
        if commits:
            await asyncio.wait(commits)

    async def end(self, *events: JsonObject) -> None:
        """Stores the last events of the run. Unlike `commit`, it succeeds if a cancel arrives too late."""
        await self._enqueue(events)

    def add_after_stop(self, event: JsonObject) -> None:
        """Adds an event although the run has stopped. `drain` waits for it, and a rejection is ignored."""
        # The callback reads the exception, so that asyncio does not log it as never retrieved.
        self._enqueue([event]).add_done_callback(lambda stored: stored.cancelled() or stored.exception())

    async def drain(self) -> None:
        """Returns when all accepted events are stored, or cannot be stored."""
        self._start_sender()
        while self._sender and not self._sender.done():
            await asyncio.wait([self._sender])
            # The sender has left text for a batch. A drain does not wait for that batch, and sends the text itself.
            if self._is_in_batch_queue:
                self._start_sender()

    async def close(self) -> None:
        """Drops the events that are not stored yet."""
        self._broken = True
        self._drop_queue()
        if self._sender:
            self._sender.cancel()
            await asyncio.wait([self._sender])

    def on_batch_send(self) -> bytes | None:
        """See `BatchedAppend`."""
        self._is_in_batch_queue = False
        with self._lock:
            is_batchable = self._can_send() and self._has_only_text()
            if is_batchable:
                self._queue[0].sealed = True
        if not is_batchable:  # the queue has changed while the writer waited for the batch
            self._start_sender()
            return None
        self._sender = self.held_run.loop.create_future()
        self._queue[0].batched_at = time.monotonic()
        return batch_line(self.held_run.run_id, self._numbers(), _array_of(self._queue[0].events))

    def on_batch_result(self, result: AppendResult | None) -> None:
        """See `BatchedAppend`. Without a result, the append stays sealed, and a task sends it again."""
        assert self._sender is not None
        if self._sender.cancelled():  # by `close`
            return
        self._sender.set_result(None)
        if result is not None:
            with self._lock:
                append = self._queue.popleft()
            self._confirm(result, append.batched_at)
        self._batch_or_send()

    def _add_shared(self, data: bytes) -> _Append | None:
        """Adds an event that may share its append. Returns that append, or None after a stop."""
        with self._lock:
            if self.held_run.has_stopped:
                return None
            append = self._add(data)
            append.last_delta_index.clear()  # a later delta must not overtake this event
            return append

    def _add(self, data: bytes) -> _Append:
        """Adds an event to the last append, or to a new one. The caller holds the lock."""
        if not self._queue or not self._queue[-1].has_room(len(data)):
            self._queue.append(_Append([], 0, sealed=False))
        append = self._queue[-1]
        append.events.append(data)
        append.size += len(data)
        return append

    def _enqueue(
        self, events: Sequence[JsonObject | bytes], first: FirstEvents | None = None, *, is_inbox: bool = False
    ) -> asyncio.Future[None]:
        encoded = [event if isinstance(event, bytes) else to_bytes(event) for event in events]
        if not is_inbox:  # otherwise the node has chosen the events
            _check_size(encoded)
        self.commits += 1
        size, stored = sum(map(len, encoded)), self.held_run.loop.create_future()
        if self._broken:
            stored.cancel()
            return stored
        with self._lock:
            self._queue.append(_Append(encoded, size, sealed=True, may_be_rejected=True, stored=[stored], first=first))
        self._start_sender()
        return stored

    def _in_loop(self, callback: Callable[[], None]) -> None:
        if threading.get_ident() == self._loop_thread:
            callback()
        else:
            self.held_run.loop.call_soon_threadsafe(callback)

    def _start_sender_later(self) -> None:
        self._timer = self._timer or self.held_run.call_later(_DEFER_TIME, self._start_sender)

    def _start_sender(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None
        if self._can_send():
            self._sender = self._context.copy().run(self.held_run.loop.create_task, self._send_all())

    def _batch_or_send(self) -> None:
        if self._can_send() and not self._waits_for_batch():
            self._start_sender()

    def _waits_for_batch(self) -> bool:
        """If the queue has only text and the client is busy, queues it for a batch. Returns whether it is queued."""
        if not self._has_only_text() or self.held_run.has_stopped:
            return False
        self._is_in_batch_queue = self._is_in_batch_queue or self._appends.queue_text_if_busy(self)
        return self._is_in_batch_queue

    def _can_send(self) -> bool:
        return bool(self._queue) and not self._broken and (self._sender is None or self._sender.done())

    def _has_only_text(self) -> bool:
        """Whether the queue has only a small append that ends with text, was never sent, and has no waiter."""
        if len(self._queue) != 1:
            return False
        append = self._queue[0]
        return bool(append.last_delta_index) and not append.sealed and not append.stored and append.size <= LARGE_BYTES

    async def _send_all(self) -> None:
        """Sends the appends of the queue in order, and gives their callers the results."""
        # An append leaves the queue only after its result. asyncio.run cancels all tasks at its end, also this one.
        # The next sender then repeats the same request.
        while self._queue:
            sent = self._seal_next_request()
            append = sent[0]
            try:
                if append.first:  # all earlier events are stored now, so the first events can be computed
                    first_events = await append.first()
                    append.events[:0] = map(to_bytes, first_events)
                    append.first = None
                    _check_size(append.events)
                await self._send([event for one in sent for event in one.events], was_batched=bool(append.batched_at))
            except RunlogError as error:
                # The run can continue only if the log has rejected the content of an append that allows for that.
                if not sent[-1].may_be_rejected or error.code not in REJECTIONS:
                    self.held_run.stop(error)
                    self._broken |= error.code != "too_large"  # after too_large, the host can still end the run
                    self._drop_queue()
                    return
                # Live events and a commit were rejected together. Send them apart, so that only the cause fails.
                if append.includes_next:
                    append.includes_next = False
                    continue
                if append.stored and not append.stored[0].done():
                    append.stored[0].set_exception(error)
            except Exception as defect:  # otherwise the steps would wait for ever, while the lease is renewed
                failure = RunlogError("internal", f"an append has raised {type(defect).__name__}")
                failure.__cause__ = defect
                self._broken = True
                self.held_run.stop(failure)
                self._drop_queue()
                return
            # The appends are stored, or their caller has got the rejection.
            for one in sent:
                for stored in one.stored:
                    if not stored.done():
                        stored.set_result(None)
                self._queue.popleft()
            if self._waits_for_batch():  # only text is left, and a batch will take it
                return

    def _seal_next_request(self) -> list[_Append]:
        """Returns the appends of the next request: the first of the queue, and the commit after it if both fit.

        The choice is made once and stored in the first append, because a repeated request must have the same events.
        """
        with self._lock:
            append = self._queue[0]
            if not append.sealed:
                append.sealed = True
                append.includes_next = len(self._queue) > 1 and _can_join(append, self._queue[1])
        return [append, self._queue[1]] if append.includes_next else [append]

    def _numbers(self) -> AppendNumbers:
        epoch = self.held_run.epoch  # each epoch has one writer, so all hosts can use the same producer
        return {"runEpoch": epoch, "producerId": "runlog-python", "producerEpoch": epoch, "producerSeq": self._sequence}

    async def _send(self, events: list[bytes], *, was_batched: bool) -> None:
        numbers, body = self._numbers(), _array_of(events)
        sent_at = time.monotonic()
        extra_time = partial(self.held_run.extra_retry_time, sent_at)
        send = partial(
            self._appends.send, retry_timeout=self._retry_timeout, extra_time=extra_time, on_fence=self._next_sequence
        )
        self._confirm(await send(self.held_run.run_id, numbers, body, was_batched=was_batched), sent_at)

    def _next_sequence(self) -> None:
        self._sequence += 1

    def _confirm(self, result: AppendResult, sent_at: float) -> None:
        self._next_sequence()
        self.held_run.confirm_lease(sent_at)
        self.held_run.stop_if_cancelled(result)

    def _drop_queue(self) -> None:
        with self._lock:
            for append in self._queue:
                for stored in append.stored:
                    stored.cancel()
            self._queue.clear()


def delta_head(type: str, message_id: str) -> bytes:
    """Returns the JSON of a CONTENT event up to its text."""
    return to_bytes({"type": type, "messageId": message_id, "delta": ""}).removesuffix(_DELTA_END)


def _array_of(events: list[bytes]) -> bytes:
    return b"[" + b",".join(events) + b"]"


def _can_join(shared: _Append, commit: _Append) -> bool:
    """Returns whether an append of live events can go in one request with the commit after it."""
    fits = len(shared.events) + len(commit.events) <= _MAX_EVENTS and shared.size + commit.size < _MAX_LIVE_BYTES
    return fits and commit.may_be_rejected and not commit.first


def _check_size(events: list[bytes]) -> None:
    """Rejects events that no node accepts.

    A node closes the connection during a request that is far too large. That would look like a failed node.
    """
    sizes = [len(event) for event in events]
    if len(sizes) > _MAX_EVENTS:
        raise RunlogError("too_large", f"one append takes {_MAX_EVENTS} events, not {len(sizes)}")
    if max(sizes) > _MAX_LARGEST_BYTES:
        raise RunlogError("too_large", f"an event has {max(sizes)} bytes, and the limit is 16 MiB")
    if sum(sizes) - max(sizes) > _MAX_OTHER_BYTES:
        raise RunlogError("too_large", "the events of one append, without the largest one, have more than 1 MiB")
