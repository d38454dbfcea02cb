"""Caches the httpx clients with which a durable transport sends its requests, so that they share connections.

The program's own client calls the durable transport, which needs a second client to reach the provider. Unlike a
client with a custom transport, this second client follows `HTTPS_PROXY`.
"""

import asyncio
import os
import sys
import threading
from collections.abc import AsyncGenerator, Callable, Coroutine
from http.cookiejar import CookieJar, DefaultCookiePolicy
from typing import Any, NamedTuple

from .._runtime._own_tasks import start_task
from .._runtime._thread_origins import outside_runs
from .._runtime._threads import running_loop

_LIMITS = {"max_connections": 1000, "max_keepalive_connections": 100}  # as in the SDKs


def package_of(request: Any) -> Any:
    """Returns the module httpx or httpx2, whichever has made a request. Both have the same interface."""
    names = (cls.__module__.partition(".")[0] for cls in type(request).__mro__)
    return sys.modules[next(name for name in names if name in ("httpx", "httpx2"))]


class _ClientKey(NamedTuple):
    """What a client's connections belong to."""

    loop: asyncio.AbstractEventLoop | None
    class_name: str
    """`Client` or `AsyncClient`."""
    package: Any
    """The module httpx or httpx2."""
    process_id: int


class HttpxClientCache:
    """A cache with one client of each class for each process and event loop, because connections belong to these."""

    def __init__(self, user_transport: Any = None) -> None:
        self._user_transport, self._lock = user_transport, threading.Lock()
        self._clients: dict[_ClientKey, Any] = {}

    def get(self, package: Any, class_name: str) -> Any:
        """Returns a `Client` or an `AsyncClient` of httpx or httpx2."""
        key = _ClientKey(self._loop_for(class_name), class_name, package, os.getpid())
        with self._lock:
            if key not in self._clients or self._clients[key].is_closed:
                self._drop_clients_of_closed_loops()
                self._clients[key] = self._new_client(package, class_name)
            return self._clients[key]

    async def get_async(self, package: Any) -> Any:
        """Returns an `AsyncClient` that closes its connections at the end of the event loop."""
        client = self.get(package, "AsyncClient")
        if self._loop_for("AsyncClient") and not hasattr(client, "closing"):
            # The event loop closes this generator at its end, and the generator then closes the client.
            client.closing = _close_with_loop(client)
            await anext(client.closing)
        return client

    async def call_outside_run[T](self, send: Callable[..., Coroutine[Any, Any, T]], *arguments: Any) -> T:
        """Calls `send` without the run's context variables.

        In Python 3.15, a pooled connection would otherwise keep the variables of the run that has opened it.

        If the program has given its own transport, the context stays, because that transport may need the current step.
        """
        work = send(*arguments)
        if self._user_transport is not None:
            return await work
        return await outside_runs().run(start_task, work)

    def _new_client(self, package: Any, class_name: str) -> Any:
        # Runs share a client. With cookies, a redirect would get those of other users.
        no_cookies = CookieJar(DefaultCookiePolicy(allowed_domains=[]))
        limits = package.Limits(**_LIMITS)
        client_class = getattr(package, class_name)
        return client_class(transport=self._user_transport, limits=limits, cookies=no_cookies)

    def _drop_clients_of_closed_loops(self) -> None:
        for key in [*self._clients]:
            if key.loop and key.loop.is_closed():
                del self._clients[key]

    def _loop_for(self, class_name: str) -> asyncio.AbstractEventLoop | None:
        """Returns the event loop to which a client is tied. Only an async client with its own connections has one."""
        return running_loop() if class_name == "AsyncClient" and self._user_transport is None else None


async def _close_with_loop(client: Any) -> AsyncGenerator[None]:
    """Closes a client when its event loop ends. It relies on `asyncio.run`, which closes all async generators."""
    try:
        yield
    finally:
        await client.aclose()
