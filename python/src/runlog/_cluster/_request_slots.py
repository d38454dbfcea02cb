"""Short requests take turns, because each needs a connection, and so an open file."""

import asyncio
import re
import time
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http import HTTPStatus

from .._errors import RunlogError
from ._http import NoAnswer

_SLOTS_OF_A_KIND = 64
"""How many short requests of one kind a client sends at once."""
_OF_HOSTS = re.compile(r"/v1/(cancels|claims|runs/[^/]+/(events|lease))\b")  # writes that append, or concern a lease


class Slots:
    """Lets the attempts of one event loop take turns, in the order of their arrival."""

    def __init__(self) -> None:
        self._free = _SLOTS_OF_A_KIND
        self._waiting: deque[asyncio.Future[None]] = deque()
        self._answered_at = 0.0
        self._failure: str | None = None  # of the last attempt

    async def take(self, deadline: float) -> float:
        """Waits for a slot, and returns the request's new deadline.

        The wait counts only since the last answer to another request. So a long queue fails no request, and an outage
        fails all of them in about their usual time, with RunlogError.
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
        deadline += max(0.0, self._answered_at - since)
        if self._failure and time.monotonic() >= deadline:
            self._release()
            raise RunlogError("unreachable", f"the requests before this one keep failing: {self._failure}")
        return deadline

    @contextmanager
    def attempt(self) -> Iterator[None]:
        """Frees the slot that the caller has taken at the end of the block."""
        try:
            yield
        except NoAnswer as error:
            self._failure = str(error)
            raise
        finally:
            self._release()

    def note_answer(self, status: int) -> None:
        """Takes the status that an attempt has got."""
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._failure = f"status {status}"
        else:
            self._failure, self._answered_at = None, time.monotonic()

    def _release(self) -> None:
        while self._waiting:
            if not (turn := self._waiting.popleft()).done() and not turn.get_loop().is_closed():
                turn.set_result(None)
                return
        self._free += 1


class ShortRequests:
    """Has slots for each kind, so that a host can read and a user can cancel while thousands of runs are created."""

    def __init__(self) -> None:
        # An event loop can stand still, so it shares no slots with another one.
        self._by_loop: dict[asyncio.AbstractEventLoop, defaultdict[str, Slots]] = {}

    def slots_for(self, method: str, path: str, headers: Mapping[str, object], *, at_once: bool) -> Slots:
        """Returns the slots for a request. One that must not wait gets its own."""
        if at_once or "Run-Epoch" in headers or (method != "GET" and _OF_HOSTS.match(path)):
            return Slots()
        if (loop := asyncio.get_running_loop()) not in self._by_loop:
            for other in self._by_loop.copy():
                if other.is_closed():
                    self._by_loop.pop(other, None)
            self._by_loop[loop] = defaultdict(Slots)
        return self._by_loop[loop]["reads" if method == "GET" else "cancels" if path.endswith("/cancel") else "writes"]
