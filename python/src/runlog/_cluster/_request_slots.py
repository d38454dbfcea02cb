"""Limits how many short requests a client sends at once. Each needs a connection, and so an open file."""

import asyncio
import re
import time
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http import HTTPStatus

from .._errors import RunlogError
from ._http import NoAnswer

_SLOTS_PER_KIND = 64
"""How many short requests of one kind a client sends at once."""
_HOST_WRITES = re.compile(r"/v1/(cancels|claims|runs/[^/]+/(events|lease))\b")  # writes that append, or concern a lease


class RequestSlots:
    """A semaphore for the requests of one event loop. They get their slots in the order of their arrival."""

    def __init__(self) -> None:
        self._free = _SLOTS_PER_KIND
        self._waiting: deque[asyncio.Future[None]] = deque()
        self._last_response_at = 0.0
        self._last_failure: str | None = None  # of the last attempt

    async def take(self, deadline: float) -> float:
        """Waits for a slot, and returns the request's new deadline.

        The time in the queue counts for the deadline only since the last response to another request. So a long queue
        fails no request, and an outage fails all of them in about their usual time, with RunlogError.
        """
        if self._free:
            self._free -= 1
            return deadline
        since, turn = time.monotonic(), asyncio.get_running_loop().create_future()
        self._waiting.append(turn)
        try:
            await turn
        except asyncio.CancelledError:
            if not turn.cancelled():  # it had just got the slot
                self._release()
            raise
        deadline += max(0.0, self._last_response_at - since)
        if self._last_failure and time.monotonic() >= deadline:
            self._release()
            raise RunlogError("unreachable", f"the requests before this one keep failing: {self._last_failure}")
        return deadline

    @contextmanager
    def attempt(self) -> Iterator[None]:
        """Encloses one attempt, and frees the slot that the caller has taken at the end of the block."""
        try:
            yield
        except NoAnswer as error:
            self._last_failure = str(error)
            raise
        finally:
            self._release()

    def record_status(self, status: int) -> None:
        """Records the status that an attempt has got."""
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._last_failure = f"status {status}"
        else:
            self._last_failure, self._last_response_at = None, time.monotonic()

    def _release(self) -> None:
        while self._waiting:
            turn = self._waiting.popleft()
            if not turn.done() and not turn.get_loop().is_closed():
                turn.set_result(None)
                return
        self._free += 1


class RequestSlotPools:
    """Has separate slots for reads, cancels and other writes.

    So a host can read and a user can cancel while thousands of runs are created.
    """

    def __init__(self) -> None:
        # An event loop can stand still, so it shares no slots with another one.
        self._by_loop: dict[asyncio.AbstractEventLoop, defaultdict[str, RequestSlots]] = {}

    def slots_for(self, method: str, path: str, headers: Mapping[str, object], *, at_once: bool) -> RequestSlots:
        """Returns the slots for a request. A request that must not wait gets new slots of its own."""
        # The writes of a host (those with Run-Epoch, or in _HOST_WRITES) must not wait, or its runs would stall.
        if at_once or "Run-Epoch" in headers or (method != "GET" and _HOST_WRITES.match(path)):
            return RequestSlots()
        if (loop := asyncio.get_running_loop()) not in self._by_loop:
            for other in self._by_loop.copy():
                if other.is_closed():
                    self._by_loop.pop(other, None)
            self._by_loop[loop] = defaultdict(RequestSlots)
        pools = self._by_loop[loop]
        if method == "GET":
            return pools["reads"]
        return pools["cancels" if path.endswith("/cancel") else "writes"]
