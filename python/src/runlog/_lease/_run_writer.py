"""The appends of one host to one run."""

import asyncio
import threading
import time
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from contextvars import copy_context
from dataclasses import dataclass, field
from functools import partial

from .._cluster._append_batching import LARGE_BYTES, Appends, line_members
from .._errors import RunlogError
from .._events import Json, to_bytes
from ._leases import Hold

_MAX_EVENTS = 1000
_MAX_DEPTH = 256
_MAX_LARGEST_BYTES = (16 << 20) + (3 << 10)
_MAX_OTHER_BYTES = 1 << 20
_MAX_SHARED_BYTES = 16_000  # of an event that is added to others
_MAX_LIVE_BYTES = 900_000  # of an append that several callers share. Proxies often take at most 1 MB
_MAX_JOINED_BYTES = 64 << 10  # of an event that has several deltas
_DEFER_TIME = 0.02
_DELTA_END = b'"}'

REJECTIONS = ("invalid_event", "too_large")
"""The codes with which the log rejects events because of their content. The run can continue."""


FirstEvents = Callable[[], Awaitable[Sequence[Json]]]
"""Returns the first events of an append. It can read the run: all earlier events are stored, and no later ones."""


@dataclass
class _Append:
    events: list[bytes]
    size: int
    sealed: bool  # whether no more events may be added
    may_be_rejected: bool = False  # whether the run can continue without the events
    stored: list[asyncio.Future[None]] = field(default_factory=list)  # nobody waits for live events
    first: FirstEvents | None = None
    joins_next: bool = False  # whether its request also has the next append
    boarded: float = 0.0  # when it left as a passenger, if it did
    last_said: dict[str, int] = field(default_factory=dict)  # by speaker: its last delta, if only deltas follow it

    def has_room(self, size: int) -> bool:
        return not self.sealed and len(self.events) < _MAX_EVENTS and self.size + size < _MAX_LIVE_BYTES

    def join(self, speaker: str, head: bytes, text: bytes) -> bool:
        """Adds text to the speaker's last delta, if that has the same head. It returns whether it did."""
        at = self.last_said.get(speaker)
        if at is None or not self.has_room(len(text)):
            return False
        event = self.events[at]
        if not event.startswith(head) or len(event) + len(text) > _MAX_JOINED_BYTES:
            return False
        self.events[at] = event.removesuffix(_DELTA_END) + text + _DELTA_END
        self.size += len(text)
        return True


class Writer:
    """Appends events in order and each of them once, also if answers get lost.

    After the hold has stopped, it sends what it has already accepted and accepts nothing new.

    In a busy client, text needs no task: the writer waits as a `Passenger`, and deltas join until the request leaves.
    """

    def __init__(self, appends: Appends, hold: Hold, patience: float) -> None:
        self._appends, self.hold, self._patience = appends, hold, patience
        self._lock = threading.Lock()  # steps stream from threads
        self._queue: deque[_Append] = deque()
        self.commits = 0
        """How often somebody has begun to wait for an append."""
        self._sequence = 0
        self._sender: asyncio.Future[None] | None = None  # a task, or the wait for `settle`
        self._is_offered = False
        self._timer: asyncio.TimerHandle | None = None  # for deferred events
        self._loop_thread = threading.get_ident()
        self._context = copy_context()  # the sender is no task of the agent, which would cost more
        self._broken = False

    @property
    def is_idle(self) -> bool:
        """Whether all accepted events are stored."""
        return not self._queue

    def stream(self, event: Json) -> None:
        """Appends a small, valid event soon. Any thread may call this."""
        if self._share(to_bytes(event)):
            self._in_loop(self._wake)

    def stream_or_drop(self, event: Json) -> None:
        """Like `stream`, for an event that may be too large or too deep. A rejection concerns no other event."""
        data = to_bytes(event)
        if len(data) <= _MAX_SHARED_BYTES and data.count(b"[") + data.count(b"{") <= _MAX_DEPTH:
            self._share(data)
        elif len(data) <= _MAX_LARGEST_BYTES:
            with self._lock:
                if not self.hold.has_stopped:
                    self._queue.append(_Append([data], len(data), sealed=True, may_be_rejected=True))
        if not self.hold.has_stopped:
            self._in_loop(self._wake)

    def say(self, speaker: str, head: bytes, delta: str) -> None:
        """Like `stream`, for a part of a message. `head` is the result of `delta_head`.

        It joins the speaker's last part, if that belongs to the same message and still waits. So it can pass the text
        of parallel steps, but no other event.
        """
        text = to_bytes(delta)[1:-1]
        with self._lock:
            if self.hold.has_stopped or (self._queue and self._queue[-1].join(speaker, head, text)):
                return
            append = self._add(head + text + _DELTA_END)
            append.last_said[speaker] = len(append.events) - 1
        self._in_loop(self._offer)

    def defer(self, event: Json) -> None:
        """Like `stream`, but the event waits a moment for the next append. It keeps its place in the order."""
        if self._share(to_bytes(event)):
            self._in_loop(self._wake_later)

    async def commit_shared(self, event: Json) -> None:
        """Like `commit`, for a valid event. If it is small, it shares an append with its neighbours."""
        data = to_bytes(event)
        if len(data) > _MAX_SHARED_BYTES or self._broken:
            return await self.commit([data])
        if append := self._share(data):
            self.commits += 1
            append.stored.append(stored := self.hold.loop.create_future())
            self._wake()
            await stored
        self.hold.check()

    async def commit(self, events: Sequence[Json | bytes], first: FirstEvents | None = None) -> None:
        """Stores events in one append, after all earlier ones. An event in bytes stays as it is.

        If the log rejects them, it raises a RunlogError with one of the REJECTIONS. If the hold has stopped, it raises
        CancelledError, so that no handler of the agent carries on.
        """
        self.hold.check()
        await self._enqueue(events, first)
        self.hold.check()

    async def take(self, events: Sequence[Json | bytes]) -> asyncio.CancelledError | None:
        """Like `commit`, for an append that takes queued runs. It can have several large events.

        If the caller is cancelled meanwhile, this returns that cancel when the events are stored.
        """
        self.hold.check()
        stored, cancel = self._enqueue(events, takes=True), None
        while not stored.done() and not self.hold.has_stopped:
            try:
                await asyncio.wait([stored])
            except asyncio.CancelledError as error:
                cancel = error
        if self.hold.has_stopped:
            stored.cancel()
            raise asyncio.CancelledError
        if rejection := stored.exception():
            raise cancel or rejection
        return cancel

    async def commits_stored(self) -> None:
        """Returns when the appends for which somebody waits now have their answers."""
        with self._lock:
            commits = [stored for append in self._queue for stored in append.stored]
        if commits:
            await asyncio.wait(commits)

    async def end(self, *events: Json) -> None:
        """Stores the last events of the run. Unlike `commit`, it succeeds if a cancel arrives too late."""
        await self._enqueue(events)

    def add_after_stop(self, event: Json) -> None:
        """Adds an event although the hold has stopped. `drain` waits for it, and a rejection is ignored."""
        self._enqueue([event]).add_done_callback(lambda stored: stored.cancelled() or stored.exception())

    async def drain(self) -> None:
        """Returns when all accepted events are stored, or cannot be stored."""
        self._wake()
        while self._sender and not self._sender.done():
            await asyncio.wait([self._sender])
            if self._is_offered:
                self._wake()

    async def close(self) -> None:
        """Drops the events that are not stored yet."""
        self._broken = True
        self._drop_queue()
        if self._sender:
            self._sender.cancel()
            await asyncio.wait([self._sender])

    def board(self) -> bytes | None:
        """See `Passenger`."""
        self._is_offered = False
        with self._lock:
            if boards := self._can_send() and self._has_only_text():
                self._queue[0].sealed = True
        if not boards:
            self._wake()
            return None
        self._sender, self._queue[0].boarded = self.hold.loop.create_future(), time.monotonic()
        return line_members(self.hold.run_id, self._head(), _array_of(self._queue[0].events))

    def settle(self, answer: Json | None) -> None:
        """See `Passenger`. Without an answer, the append stays sealed, and a task repeats it."""
        assert self._sender is not None
        if self._sender.cancelled():  # by `close`
            return
        self._sender.set_result(None)
        if answer is not None:
            with self._lock:
                append = self._queue.popleft()
            self._confirm(answer, append.boarded)
        self._offer()

    def _share(self, data: bytes) -> _Append | None:
        with self._lock:
            if self.hold.has_stopped:
                return None
            append = self._add(data)
            append.last_said.clear()
            return append

    def _add(self, data: bytes) -> _Append:
        """The caller holds the lock."""
        if not self._queue or not self._queue[-1].has_room(len(data)):
            self._queue.append(_Append([], 0, sealed=False))
        append = self._queue[-1]
        append.events.append(data)
        append.size += len(data)
        return append

    def _enqueue(
        self, events: Sequence[Json | bytes], first: FirstEvents | None = None, *, takes: bool = False
    ) -> asyncio.Future[None]:
        encoded = [event if isinstance(event, bytes) else to_bytes(event) for event in events]
        if not takes:  # otherwise the node has chosen the events
            _check_size(encoded)
        self.commits += 1
        size, stored = sum(map(len, encoded)), self.hold.loop.create_future()
        if self._broken:
            stored.cancel()
            return stored
        with self._lock:
            self._queue.append(_Append(encoded, size, sealed=True, may_be_rejected=True, stored=[stored], first=first))
        self._wake()
        return stored

    def _in_loop(self, wake: Callable[[], None]) -> None:
        if threading.get_ident() == self._loop_thread:
            wake()
        else:
            self.hold.loop.call_soon_threadsafe(wake)

    def _wake_later(self) -> None:
        self._timer = self._timer or self.hold.later(_DEFER_TIME, self._wake)

    def _wake(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None
        if self._can_send():
            self._sender = self._context.copy().run(self.hold.loop.create_task, self._send_all())

    def _offer(self) -> None:
        if self._can_send() and not self._waits_as_passenger():
            self._wake()

    def _waits_as_passenger(self) -> bool:
        if not self._has_only_text() or self.hold.has_stopped:
            return False
        self._is_offered = self._is_offered or self._appends.offer(self)
        return self._is_offered

    def _can_send(self) -> bool:
        return bool(self._queue) and not self._broken and (self._sender is None or self._sender.done())

    def _has_only_text(self) -> bool:
        """Whether the queue has only a small append that ends with text, was never sent, and has no waiter."""
        if len(self._queue) != 1:
            return False
        append = self._queue[0]
        return bool(append.last_said) and not append.sealed and not append.stored and append.size <= LARGE_BYTES

    async def _send_all(self) -> None:
        # An append leaves the queue only after its answer. asyncio.run cancels all tasks at its end, also this one.
        # The next sender then repeats the same request.
        while self._queue:
            with self._lock:
                append = self._queue[0]
                if not append.sealed:
                    append.sealed = True
                    append.joins_next = len(self._queue) > 1 and _can_join(append, self._queue[1])
            sent = [append, self._queue[1]] if append.joins_next else [append]
            try:
                if append.first:
                    append.events[:0], append.first = map(to_bytes, await append.first()), None
                    _check_size(append.events)
                await self._send([event for one in sent for event in one.events], was_shared=bool(append.boarded))
            except RunlogError as error:
                if not sent[-1].may_be_rejected or error.code not in REJECTIONS:
                    self.hold.stop(error)
                    self._broken |= error.code != "too_large"  # then the host can still end the run
                    self._drop_queue()
                    return
                if append.joins_next:  # the rejection must concern only the append that has caused it
                    append.joins_next = False
                    continue
                if append.stored and not append.stored[0].done():
                    append.stored[0].set_exception(error)
            except Exception as defect:  # otherwise the steps would wait for ever, while the lease is renewed
                failure = RunlogError("internal", f"an append has raised {type(defect).__name__}")
                failure.__cause__, self._broken = defect, True
                self.hold.stop(failure)
                self._drop_queue()
                return
            for one in sent:
                for stored in one.stored:
                    if not stored.done():
                        stored.set_result(None)
                self._queue.popleft()
            if self._waits_as_passenger():
                return

    def _head(self) -> Json:
        epoch = self.hold.epoch  # each epoch has one writer, so all hosts can use the same producer
        return {"runEpoch": epoch, "producerId": "runlog-python", "producerEpoch": epoch, "producerSeq": self._sequence}

    async def _send(self, events: list[bytes], *, was_shared: bool) -> None:
        head, body, sent = self._head(), _array_of(events), time.monotonic()
        extra = partial(self.hold.extra_time, sent)
        send = partial(self._appends.send, patience=self._patience, extra=extra, on_fence=self._advance)
        self._confirm(await send(self.hold.run_id, head, body, was_shared=was_shared), sent)

    def _advance(self) -> None:
        self._sequence += 1

    def _confirm(self, answer: Json, sent: float) -> None:
        self._advance()
        self.hold.confirm(sent)
        self.hold.stop_if_cancelled(answer)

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
    fits = len(shared.events) + len(commit.events) <= _MAX_EVENTS and shared.size + commit.size < _MAX_LIVE_BYTES
    return fits and commit.may_be_rejected and not commit.first


def _check_size(events: list[bytes]) -> None:
    """A node closes the connection during a request that is far too large. That would look like a failed node."""
    sizes = [len(event) for event in events]
    if len(sizes) > _MAX_EVENTS:
        raise RunlogError("too_large", f"one append takes {_MAX_EVENTS} events, not {len(sizes)}")
    if max(sizes) > _MAX_LARGEST_BYTES:
        raise RunlogError("too_large", f"an event has {max(sizes)} bytes, and the limit is 16 MiB")
    if sum(sizes) - max(sizes) > _MAX_OTHER_BYTES:
        raise RunlogError("too_large", "the events of one append, without the largest one, have more than 1 MiB")
