"""A pool of direct HTTP/1.1 connections to the nodes.

A request takes the newest idle connection to its node, or opens a new one. Closing the response gives it back.
"""

import asyncio
import contextvars
import ssl
import threading
import time
from collections import defaultdict
from typing import Any

import h11
import httpx

from .._runtime._own_tasks import start_task
from ._http import CONNECT_TIME, MAX_IDLE_CONNECTIONS, InvalidRequest, NoAnswer, Request, Response
from ._http_connection import HttpConnection

_IDLE_TIME = 5.0  # proxies and firewalls forget idle connections
_NEXT_ADDRESS_TIME = 0.25  # if a name has several addresses, the first one can be silent


class Connections:
    """A `Transport` that reuses its connections."""

    def __init__(self, tls_context: ssl.SSLContext) -> None:
        self._tls_context = tls_context
        self._addresses: dict[str, httpx.URL] = {}
        self._open: set[HttpConnection] = set()
        self._idle: defaultdict[str, list[HttpConnection]] = defaultdict(list)  # by node, the newest last
        self._idle_lock = threading.Lock()  # threads with their own event loops can share a client
        self._closed = False

    async def send(self, request: Request) -> Response:
        """See `Transport`."""
        if (address := self._addresses.get(request.node)) is None:
            address = self._addresses[request.node] = httpx.URL(request.node)
        head = _head_of(request, address)
        with self._idle_lock:
            reused = self._take_idle(request.node)
        connection = reused or await self._connect(address)
        # `abandon` selects connections by these two. A movable request, such as a long poll, can go to another node.
        connection.node, connection.is_movable = request.node, request.is_movable
        try:
            response_head = await connection.send(head, request.body, request.read_timeout, is_duplex=request.is_duplex)
        except BaseException:
            connection.abort()
            raise

        async def close() -> None:
            with self._idle_lock:
                idle = self._idle[request.node]
                if len(idle) < MAX_IDLE_CONNECTIONS and connection.prepare_reuse():
                    idle.append(connection)
                else:
                    connection.abort()

        status, write = response_head.status_code, connection.write if request.is_duplex else None
        return Response(request.node, status, response_head.headers, connection.next_chunk, close, write)

    async def abandon(self, node: str, *, only_movable: bool = False) -> None:
        """See `Transport`."""
        for connection in [*self._open]:
            if connection.node == node and (connection.is_movable or not only_movable):
                connection.abort()

    async def close(self) -> None:
        """See `Transport`."""
        self._closed = True
        for connection in [*self._open]:
            connection.abort()
        await asyncio.sleep(0)  # the event loop closes the sockets

    def _take_idle(self, node: str) -> HttpConnection | None:
        """Returns the newest idle connection that still works. The caller holds `_idle_lock`."""
        idle = self._idle[node]
        oldest = time.monotonic() - _IDLE_TIME
        while idle and idle[0].idle_since < oldest:
            idle.pop(0).abort()
        while idle:
            connection = idle.pop()
            if connection.loop is not asyncio.get_running_loop():  # only that loop would get the response
                connection.abort()
            elif connection in self._open:  # otherwise the peer has closed it while it was idle
                return connection
        return None

    async def _connect(self, address: httpx.URL) -> HttpConnection:
        """Opens a connection, or raises NoAnswer."""
        tls_context = self._tls_context if address.scheme == "https" else None
        host = address.raw_host.decode()
        port = address.port or (443 if tls_context else 80)
        loop = asyncio.get_running_loop()
        connection = HttpConnection(self._open)  # it adds itself to this set, and leaves it when it closes
        options: dict[str, Any] = {"ssl": tls_context, **_happy_eyeballs_options(host, loop)}

        async def connect() -> None:
            await loop.create_connection(lambda: connection, host, port, **options)

        # The caller's context variables refer to its run. An empty context keeps a pooled connection from holding that
        # run in memory. It also keeps the timer from counting as a timeout of the agent.
        task = start_task(connect(), context=contextvars.Context())
        timer = loop.call_later(CONNECT_TIME, task.cancel, context=contextvars.Context())
        try:
            await asyncio.wait([task])
            if task.cancelled():
                raise TimeoutError(f"no connection within {CONNECT_TIME:.0f} seconds")
            task.result()
            if self._closed:
                raise ConnectionAbortedError("the client was closed")
        except BaseException as error:
            task.cancel()
            connection.abort()
            if isinstance(error, OSError):
                raise NoAnswer(str(error) or type(error).__name__) from error
            raise
        finally:
            timer.cancel()
        return connection


def _happy_eyeballs_options(host: str, loop: asyncio.AbstractEventLoop) -> dict[str, Any]:
    """Returns the options with which a connection soon tries the next address of a host name."""
    is_host_name = ":" not in host and not host.replace(".", "").isdigit()  # neither IPv6 nor IPv4
    if is_host_name and isinstance(loop, asyncio.BaseEventLoop):  # uvloop does not have this option
        return {"happy_eyeballs_delay": _NEXT_ADDRESS_TIME}
    return {}


def _head_of(request: Request, address: httpx.URL) -> h11.Request:
    headers = [(b"Host", address.netloc), *request.headers]
    if request.is_duplex:
        headers.append((b"Transfer-Encoding", b"chunked"))
    elif request.body or request.method != "GET":
        headers.append((b"Content-Length", b"%d" % len(request.body)))
    try:
        target = address.raw_path.rstrip(b"/") + request.path.encode()
        return h11.Request(method=request.method, target=target, headers=headers)
    except h11.LocalProtocolError:
        raise InvalidRequest from None
