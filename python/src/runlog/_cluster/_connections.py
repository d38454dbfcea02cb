"""A pool of direct HTTP/1.1 connections to the nodes.

It uses h11, the protocol library inside httpx. Without httpx around it, h11 needs a fraction of the CPU.
"""

import asyncio
import contextvars
import ssl
import threading
import time
from collections import defaultdict
from contextlib import suppress
from typing import Any

import h11
import httpx

from ._http import CONNECT_TIME, MAX_IDLE_CONNECTIONS, InvalidRequest, NoAnswer, Request, Response, Silence

_IDLE_TIME = 5.0  # proxies and firewalls forget idle connections
_MAX_UNREAD_BYTES = 1 << 18
_NEXT_ADDRESS_TIME = 0.25  # if a name has several addresses, the first one can be silent


class Connections:
    """A `Transport` that reuses its connections."""

    def __init__(self, tls_context: ssl.SSLContext) -> None:
        self._tls_context = tls_context
        self._addresses: dict[str, httpx.URL] = {}
        self._open: set[_Connection] = set()
        self._idle: defaultdict[str, list[_Connection]] = defaultdict(list)  # by node, the newest last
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
        connection.node, connection.is_movable = request.node, request.is_movable
        try:
            response_head = await connection.send(head, request.body, request.read_timeout)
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

        return Response(request.node, response_head.status_code, response_head.headers, connection.next_chunk, close)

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

    def _take_idle(self, node: str) -> "_Connection | None":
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

    async def _connect(self, address: httpx.URL) -> "_Connection":
        """Opens a connection, or raises NoAnswer."""
        tls_context = self._tls_context if address.scheme == "https" else None
        host = address.raw_host.decode()
        port = address.port or (443 if tls_context else 80)
        loop = asyncio.get_running_loop()
        connection = _Connection(self._open)
        options: dict[str, Any] = {"ssl": tls_context}
        is_host_name = ":" not in host and not host.replace(".", "").isdigit()  # neither IPv6 nor IPv4
        if is_host_name and isinstance(loop, asyncio.BaseEventLoop):  # uvloop does not have this option
            options["happy_eyeballs_delay"] = _NEXT_ADDRESS_TIME

        async def connect() -> None:
            await loop.create_connection(lambda: connection, host, port, **options)

        # Without the caller's context, the connection does not keep a run alive.
        task = contextvars.Context().run(asyncio.create_task, connect())
        timer = loop.call_later(CONNECT_TIME, task.cancel, context=contextvars.Context())
        try:
            await asyncio.wait([task])  # before Python 3.12, wait_for can lose a cancel of the caller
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


def _head_of(request: Request, address: httpx.URL) -> h11.Request:
    headers = [(b"Host", address.netloc), *request.headers]
    if request.body or request.method != "GET":
        headers.append((b"Content-Length", b"%d" % len(request.body)))
    try:
        target = address.raw_path.rstrip(b"/") + request.path.encode()
        return h11.Request(method=request.method, target=target, headers=headers)
    except h11.LocalProtocolError:
        raise InvalidRequest from None


class _Connection(asyncio.Protocol):
    """One connection, which carries one request at a time."""

    def __init__(self, open: set["_Connection"]) -> None:
        """The connection is in the set `open` for as long as it can get a request."""
        self.node, self.is_movable = "", False
        self.idle_since = 0.0
        self.loop = asyncio.get_running_loop()
        self._open = open
        self._http = h11.Connection(h11.CLIENT, max_incomplete_event_size=100_000)
        self._socket: asyncio.Transport | None = None
        # Gets True when data arrives, and False after the read timeout.
        self._arrival: asyncio.Future[bool] | None = None
        self._read_timeout = 0.0
        self._unread_bytes = 0
        self._failure: Exception | None = None

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        self._socket = transport
        self._open.add(self)

    def data_received(self, data: bytes) -> None:
        assert self._socket is not None
        # Data without a request, such as the 408 of a proxy, is not the response to the next request.
        if self._http.our_state is h11.IDLE:
            self.abort()
            return
        self._http.receive_data(data)
        self._unread_bytes += len(data)
        if self._unread_bytes > _MAX_UNREAD_BYTES:
            self._socket.pause_reading()
        self._wake(True)

    def eof_received(self) -> None:
        self.connection_lost(None)

    def connection_lost(self, error: Exception | None) -> None:
        self._open.discard(self)
        self._failure = error
        self._http.receive_data(b"")  # tells h11 that the stream has ended
        self._wake(True)

    async def send(self, head: h11.Request, body: bytes, read_timeout: float) -> h11.Response:
        """Sends a request, and returns the status and the headers of its response."""
        assert self._socket is not None
        self._read_timeout = read_timeout
        parts = (head, h11.Data(body), h11.EndOfMessage()) if body else (head, h11.EndOfMessage())
        self._socket.write(b"".join([self._http.send(part) for part in parts]))
        while not isinstance(event := await self._next_event(), h11.Response):
            pass  # an informational response (1xx)
        return event

    async def next_chunk(self) -> bytes:
        """See `Response`."""
        event = await self._next_event() if self._http.their_state is h11.SEND_BODY else None
        return bytes(event.data) if isinstance(event, h11.Data) else b""

    def prepare_reuse(self) -> bool:
        """Prepares the connection for the next request. Returns False if it cannot be reused."""
        assert self._socket is not None
        is_done = self._http.our_state is h11.DONE and self._http.their_state is h11.DONE
        if not is_done or self not in self._open:
            return False
        # Unsent bytes of this request, or bytes after its response, would be mixed into the next exchange.
        unexpected_data, _ = self._http.trailing_data
        if self._socket.get_write_buffer_size() or unexpected_data:
            return False
        self._http.start_next_cycle()
        self._resume_reading()
        self.idle_since = time.monotonic()
        return True

    def abort(self) -> None:
        """Closes the connection at once."""
        self._open.discard(self)
        if self._socket is None:
            return
        with suppress(RuntimeError):  # the event loop has ended. Then the garbage collector closes the socket
            if self.loop is asyncio.get_running_loop():
                self._socket.abort()
            else:
                self.loop.call_soon_threadsafe(self._socket.abort)

    async def _next_event(self) -> object:
        """Returns h11's next part of the response, and waits for data if necessary. It raises NoAnswer on a failure."""
        while True:
            try:
                event = self._http.next_event()
            except h11.RemoteProtocolError as error:
                # h11 reports a broken connection as a protocol error. The socket's own error says more, if it has one.
                cause = self._failure or ("the connection was closed" if self not in self._open else error)
                raise NoAnswer(str(cause) or type(cause).__name__) from self._failure or error
            if event is h11.PAUSED or isinstance(event, h11.ConnectionClosed):
                raise NoAnswer("the connection was closed")
            if event is not h11.NEED_DATA:
                return event
            # h11 needs more data. Wait until some arrives, or until the read timeout.
            self._resume_reading()
            self._arrival = self.loop.create_future()
            timer = self.loop.call_later(self._read_timeout, self._wake, False, context=contextvars.Context())
            try:
                if not await self._arrival:
                    raise Silence(f"nothing has arrived for {self._read_timeout:.0f} seconds")
            finally:
                timer.cancel()

    def _resume_reading(self) -> None:
        if self._socket and self._unread_bytes > _MAX_UNREAD_BYTES:
            self._socket.resume_reading()
        self._unread_bytes = 0

    def _wake(self, arrived: bool) -> None:
        if self._arrival and not self._arrival.done():
            self._arrival.set_result(arrived)
