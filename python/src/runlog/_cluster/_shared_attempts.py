"""Lets equal reads that begin at the same time share their attempts. Each read keeps its own retries and deadline."""

import asyncio
from collections.abc import Callable, Coroutine

from .._runtime._own_tasks import start_task
from ._http import Request, Response

Fetch = Callable[[Request], Coroutine[None, None, tuple[Response, bytes]]]


class SharedAttempts:
    """Has one attempt in progress for each node and path."""

    def __init__(self, fetch: Fetch) -> None:
        self._fetch = fetch
        # An event loop can stand still, so it shares no attempt with another one.
        self._attempts: dict[tuple[asyncio.AbstractEventLoop, str, str], asyncio.Future[tuple[Response, bytes]]] = {}

    async def fetch(self, request: Request) -> tuple[Response, bytes]:
        """Joins the attempt in progress, or makes one. If its caller is cancelled, the next caller makes another."""
        key = asyncio.get_running_loop(), request.node, request.path
        while attempt := self._attempts.get(key):
            await asyncio.wait([attempt])
            if not attempt.cancelled():
                return attempt.result()
        self._attempts[key] = start_task(self._fetch(request))
        try:
            return await self._attempts[key]
        finally:
            del self._attempts[key]
