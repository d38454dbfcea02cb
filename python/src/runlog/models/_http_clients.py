"""The HTTP clients with which a durable transport sends its requests.

Unlike the program's client around the transport, they follow `HTTPS_PROXY`.
"""

import asyncio
import os
import threading
from collections.abc import AsyncGenerator, Callable, Coroutine
from http.cookiejar import CookieJar, DefaultCookiePolicy
from typing import Any, TypeVar

from .._runtime._threads import outside_runs, running_loop

T = TypeVar("T")

_LIMITS = {"max_connections": 1000, "max_keepalive_connections": 100}  # as in the SDKs


class HttpClients:
    """A cache with one client of each class for each process and event loop, because connections belong to these."""

    def __init__(self, transport: Any = None) -> None:
        self._transport, self._lock = transport, threading.Lock()
        self._clients: dict[tuple[Any, str, Any, int], Any] = {}

    def get(self, http: Any, kind: str) -> Any:
        """Returns a `Client` or an `AsyncClient` of httpx or httpx2."""
        key = self._loop_for(kind), kind, http, os.getpid()
        with self._lock:
            if key not in self._clients or self._clients[key].is_closed:
                self._clients = {old: one for old, one in self._clients.items() if not (old[0] and old[0].is_closed())}
                no_cookies = CookieJar(DefaultCookiePolicy(allowed_domains=[]))  # a redirect would get those of others
                limits = http.Limits(**_LIMITS)
                self._clients[key] = getattr(http, kind)(transport=self._transport, limits=limits, cookies=no_cookies)
            return self._clients[key]

    async def get_async(self, http: Any) -> Any:
        """Returns an `AsyncClient` that closes its connections at the end of the event loop."""
        client = self.get(http, "AsyncClient")
        if self._loop_for("AsyncClient") and not hasattr(client, "closing"):
            # The event loop closes this generator at its end, and the generator then closes the client.
            client.closing = _close_with_loop(client)
            await anext(client.closing)
        return client

    async def call_outside_run(self, send: Callable[..., Coroutine[Any, Any, T]], *arguments: Any) -> T:
        """Calls a function outside the run. In Python 3.15, a connection keeps the context that has opened it.

        The program's own transport stays in the run, because it can need its step.
        """
        work = send(*arguments)
        return await (outside_runs().run(asyncio.create_task, work) if self._transport is None else work)

    def remove(self, kind: str) -> list[Any]:
        """Returns the clients that the caller can close, and forgets them."""
        with self._lock:
            return [self._clients.pop(key) for key in [*self._clients] if key[:2] == (self._loop_for(kind), kind)]

    def _loop_for(self, kind: str) -> object:
        return running_loop() if kind == "AsyncClient" and self._transport is None else None


async def _close_with_loop(client: Any) -> AsyncGenerator[None, None]:
    """asyncio.run closes all generators at its end."""
    try:
        yield
    finally:
        await client.aclose()
