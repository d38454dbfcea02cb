"""The appends of many runs, sent together (POST /v1/append)."""

import asyncio
import json
import math
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from typing import Protocol

from .._errors import RunlogError
from .._events import BY_ALIAS, Json, dicts_in, to_bytes
from ._nodes import TRANSIENT, Nodes, run_path
from ._rejections import look_up_append

_MAX_REQUESTS = 2  # while so many requests are in progress, further appends wait for a shared request
_SLOW_TIME = 0.025  # an older request no longer counts, so that it does not delay other runs
LARGE_BYTES = 16_000
"""A larger append is always a request of its own."""
_MAX_LINES, _MAX_BYTES = 500, 240_000  # of a shared request. A node reads 256 KiB at once
_AFTER_FAILURE, _AFTER_REJECTION = 1.0, 60.0  # for so long there are no shared requests
# After a request, further text rests for each text in it. This matters only above 6,000 texts a second. Smaller
# events would then fill the event loop, and reach the readers later.
_REST_PER_TEXT, _MAX_REST = 0.00016, 0.1

_HEADERS = {
    "runEpoch": "Run-Epoch",
    "producerId": "Producer-Id",
    "producerEpoch": "Producer-Epoch",
    "producerSeq": "Producer-Seq",
}


class Passenger(Protocol):
    """An append that waits for a shared request."""

    def board(self) -> bytes | None:
        """Returns its `line_members` when the request leaves, or None if it no longer needs that request."""

    def settle(self, answer: Json | None) -> None:
        """Is called once after it has boarded. None means that it must be repeated."""


@dataclass
class _Waiting:
    members: bytes
    answer: asyncio.Future[Json | None]

    def board(self) -> bytes | None:
        return None if self.answer.done() else self.members  # its caller can be cancelled

    def settle(self, answer: Json | None) -> None:
        if not self.answer.done():
            self.answer.set_result(answer)


class Appends:
    """Sends an append at once if few requests are in progress. Otherwise it shares the next request with others.

    A shared request is only a first attempt. An append that it does not confirm is repeated as a request of its own,
    with the usual retries and errors. This is safe because each append has a producer number.
    """

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._requests: set[asyncio.Future[None]] = set()
        self._waiting: list[Passenger] = []
        self._texts: list[Passenger] = []
        self._rest_until = -math.inf
        self._senders: set[asyncio.Task[None]] = set()
        self._alone_until = -math.inf

    async def send(
        self,
        run_id: str,
        head: Json,
        events: bytes,
        *,
        patience: float = 30.0,
        extra: Callable[[], float] = lambda: 0,
        on_fence: Callable[[], None] | None = None,
        was_shared: bool = False,
    ) -> Json:
        """Returns the answer when the events are in the log. The next append to the same run must wait for this.

        `head` has the producer and the run's epoch, as in a line. `events` is JSON. The times are as in `Nodes.send`.
        `on_fence` is called if the append fails, but its producer number is used up. `was_shared` says that a shared
        request has not confirmed it.
        """
        path, headers = run_path(run_id, "/events"), {_HEADERS[name]: value for name, value in head.items()}
        counted, fits = None, len(events) <= LARGE_BYTES and b"\n" not in events
        if fits and not was_shared and time.monotonic() >= self._alone_until:
            if len(self._requests) < _MAX_REQUESTS:
                counted = self._count()
            else:
                self._waiting.append(waiting := _Waiting(line_members(run_id, head, events), asyncio.Future()))
                if answer := await waiting.answer:
                    return answer
                was_shared = True
        send = partial(self._nodes.send, "POST", path, patience=patience, extra=extra)

        try:
            look_up = partial(look_up_append, send, headers, on_fence)
            return await send(events, headers=headers, look_up=look_up, is_unknown=was_shared)
        except RunlogError as error:
            if error.code == "invalid_event" and (name := _python_name_in(events)):
                detail = f"{error.detail}. An event has the field {name}. {BY_ALIAS}"
                raise RunlogError(error.code, detail, error.problem) from None
            raise
        finally:
            if counted:
                counted.cancel()

    def offer(self, text: Passenger) -> bool:
        """Lets live text wait for a shared request. It returns False if the caller should `send` it at once."""
        now = time.monotonic()
        if now < self._alone_until or (len(self._requests) < _MAX_REQUESTS and now >= self._rest_until):
            return False
        self._texts.append(text)
        return True

    async def close(self) -> None:
        """Ends the shared requests, and starts no more."""
        self._alone_until = math.inf
        self._send_all([*self._waiting, *self._texts])  # the cancel settles them
        self._waiting, self._texts = [], []
        for sender in self._senders:
            sender.cancel()
        await asyncio.gather(*self._senders, return_exceptions=True)

    def _count(self) -> asyncio.Future[None]:
        """Counts a request until the result is cancelled, or the request is slow."""
        loop = asyncio.get_running_loop()
        counted = loop.create_future()
        timer = loop.call_later(_SLOW_TIME, counted.cancel)

        def over(_: object) -> None:
            timer.cancel()
            self._requests.remove(counted)
            self._send_waiting()

        counted.add_done_callback(over)
        self._requests.add(counted)
        return counted

    def _send_waiting(self) -> None:
        if len(self._requests) >= _MAX_REQUESTS:
            return
        waiting, self._waiting = self._waiting, []
        if self._texts and time.monotonic() >= self._rest_until:
            rest = min(len(self._texts) * _REST_PER_TEXT, _MAX_REST)
            self._rest_until = time.monotonic() + rest
            asyncio.get_running_loop().call_later(rest, self._end_rest, self._rest_until)
            waiting, self._texts = waiting + self._texts, []
        self._send_all(waiting)

    def _end_rest(self, until: float) -> None:
        if until == self._rest_until:
            self._rest_until = -math.inf  # a timer can fire early
            self._send_waiting()

    def _send_all(self, waiting: list[Passenger]) -> None:
        group: dict[int, Passenger] = {}
        body = bytearray()
        for append in waiting:
            if (members := append.board()) is None:
                continue
            if group and (len(group) == _MAX_LINES or len(body) + len(members) > _MAX_BYTES):
                self._start(group, bytes(body))
                group, body = {}, bytearray()
            body += b'{"id":%d,%b}\n' % (len(group), members)
            group[len(group)] = append
        if group:
            self._start(group, bytes(body))

    def _start(self, unsettled: dict[int, Passenger], body: bytes) -> None:
        counted = self._count()

        def over(sender: asyncio.Task[None]) -> None:  # also if the task is cancelled before it begins
            self._senders.remove(sender)
            counted.cancel()
            for append in unsettled.values():
                append.settle(None)

        sender = asyncio.create_task(self._send_together(unsettled, body))
        sender.add_done_callback(over)
        self._senders.add(sender)

    async def _send_together(self, unsettled: dict[int, Passenger], body: bytes) -> None:
        """Settles and removes each append as soon as its answer arrives."""
        try:
            async with self._nodes.attempt("POST", "/v1/append", body) as response:
                if not response.is_success:  # for example from an old node
                    passes = response.status in TRANSIENT or response.status >= HTTPStatus.INTERNAL_SERVER_ERROR
                    self._stop_sharing(_AFTER_FAILURE if passes else _AFTER_REJECTION)
                    return
                async for line in response.lines():
                    answer = json.loads(line.decode())
                    append = unsettled.pop(answer.pop("id"))
                    answer.pop("token", None)  # a single append has it in a header
                    append.settle(answer if "tail" in answer else None)
            if unsettled:  # such as the page of a proxy
                self._stop_sharing(_AFTER_FAILURE)
        except (RunlogError, ValueError, LookupError, TypeError, AttributeError):
            # A line that is no answer also ends the wait: a heartbeat after 15 s, a shutdown, or the page of a proxy.
            self._stop_sharing(_AFTER_FAILURE)

    def _stop_sharing(self, seconds: float) -> None:
        self._alone_until = max(self._alone_until, time.monotonic() + seconds)


def line_members(run_id: str, head: Json, events: bytes) -> bytes:
    """Returns the line of an append in a shared request, without its braces and its id."""
    return to_bytes({"runId": run_id, **head})[1:-1] + b',"events":' + events


def _python_name_in(events: bytes) -> str | None:
    """Returns a field of an event, or of one of its messages, whose name is in snake case. AG-UI has none."""
    found = [*dicts_in([parsed] if isinstance(parsed := json.loads(events), dict) else parsed)]
    found += [message for event in found for message in dicts_in(event.get("messages"))]
    return next((name for one in found for name in one if "_" in name.strip("_")), None)
