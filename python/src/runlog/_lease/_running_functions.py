"""Tracks the calls of user code that are still running. They can have effects even after a timeout or a cancel."""

import asyncio
import contextlib
import functools
from collections.abc import Callable, Iterator


class RunningFunctions:
    """Counts the calls of one run. Any thread may begin and end one."""

    def __init__(self) -> None:
        self._running: set[object] = set()
        self._waiter: asyncio.Future[None] | None = None
        self._is_abandoned = False

    def begin(self) -> Callable[[], None]:
        """Counts a call, and returns the function that ends it."""
        call = object()
        self._running.add(call)
        return functools.partial(self._end, call)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Counts a block as a call."""
        end = self.begin()
        try:
            yield
        finally:
            end()

    def returned(self) -> asyncio.Future[None]:
        """Returns a future that is done when no call is left."""
        self._waiter = asyncio.get_running_loop().create_future()
        self._wake_waiter()
        return self._waiter

    def abandon(self) -> None:
        """Ends the wait for the calls, because the host must stop."""
        self._is_abandoned = True
        self._wake_waiter()

    def _end(self, call: object) -> None:
        self._running.discard(call)
        if self._waiter:
            with contextlib.suppress(RuntimeError):  # the event loop is closed
                self._waiter.get_loop().call_soon_threadsafe(self._wake_waiter)

    def _wake_waiter(self) -> None:
        if self._waiter and not self._waiter.done() and (self._is_abandoned or not self._running):
            self._waiter.set_result(None)
