"""One HTTP/1.1 connection of the pool in `_connections.py`.

asyncio delivers the bytes of the socket, and h11 parses them. h11 is the protocol library inside httpx. Without httpx
around it, it needs a fraction of the CPU.
"""

import asyncio
import contextvars
import time
from contextlib import suppress

import h11

from ._http import NoAnswer, Silence

_MAX_UNREAD_BYTES = 1 << 18  # above this, the socket is not read until the receiver needs more data


class HttpConnection(asyncio.Protocol):
    """One connection, which carries one request at a time."""

    def __init__(self, open: set["HttpConnection"]) -> None:
        """The connection is in the set `open` for as long as it can get a request."""
        self.node, self.is_movable = "", False
        """From its latest `Request`: the node's URL, and whether to abort it if another request finds it silent."""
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

    async def send(self, head: h11.Request, body: bytes, read_timeout: float, *, is_duplex: bool) -> h11.Response:
        """Sends a request, and returns the status and the headers of its response. See `Request.is_duplex`."""
        assert self._socket is not None
        self._read_timeout = read_timeout
        parts: list[h11.Event] = [head, h11.Data(body)] if body else [head]
        if not is_duplex:
            parts.append(h11.EndOfMessage())
        self._socket.write(b"".join([self._http.send(part) or b"" for part in parts]))
        while True:
            event = await self._next_event()
            if isinstance(event, h11.Response):  # anything before it is an informational response (1xx)
                return event

    def write(self, data: bytes) -> None:
        """See `Response.write`. On a broken connection it does nothing, because `next_chunk` reports that."""
        assert self._socket is not None
        if self in self._open:
            self._socket.write(self._http.send(h11.Data(data) if data else h11.EndOfMessage()) or b"")

    async def next_chunk(self) -> bytes:
        """Returns the next part of the response's body, which is empty at the end."""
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
                raise NoAnswer(self._describe_failure(error)) from self._failure or error
            if event is h11.PAUSED or isinstance(event, h11.ConnectionClosed):
                raise NoAnswer("the connection was closed")
            if event is not h11.NEED_DATA:
                return event
            await self._wait_for_data()

    def _describe_failure(self, error: h11.RemoteProtocolError) -> str:
        """h11 reports a broken connection as a protocol error. The socket's own error says more, if it has one."""
        if self._failure:
            return str(self._failure) or type(self._failure).__name__
        if self not in self._open:
            return "the connection was closed"
        return str(error) or type(error).__name__

    async def _wait_for_data(self) -> None:
        """Raises Silence after the read timeout."""
        self._resume_reading()
        self._arrival = self.loop.create_future()
        # With an empty context, the timer keeps no reference to the caller's context variables.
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
