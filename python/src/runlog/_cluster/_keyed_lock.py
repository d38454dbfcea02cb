"""One lock for each name, which tasks of different event loops can share. An asyncio.Lock works in only one loop."""

import asyncio
import threading
from collections import deque
from collections.abc import AsyncIterator
from concurrent.futures import Future
from contextlib import asynccontextmanager


class KeyedLock:
    """Lets the callers with the same name go one after the other, in the order of their calls."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._queues: dict[str, deque[Future[None]]] = {}  # the first of each queue has the lock

    @asynccontextmanager
    async def locked(self, name: str) -> AsyncIterator[None]:
        """Holds the lock of a name. It waits until all earlier callers have left their blocks, or were cancelled."""
        turn: Future[None] = Future()
        with self._lock:
            queue = self._queues.setdefault(name, deque())
            must_wait = bool(queue)
            queue.append(turn)
        try:
            if must_wait:
                await asyncio.wrap_future(turn)
            yield
        finally:
            with self._lock:
                had_turn = queue[0] is turn
                queue.remove(turn)
                if not queue:
                    del self._queues[name]
                # If the next caller was cancelled, it is not woken. Its own `finally` then passes the turn on.
                elif had_turn and queue[0].set_running_or_notify_cancel():
                    queue[0].set_result(None)
