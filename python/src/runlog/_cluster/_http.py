"""The interface `Transport` for single HTTP requests, and its implementation for proxies.

httpx sends the requests that go through a proxy, and `Connections` sends all others.
"""

import asyncio
import functools
import ipaddress
import ssl
import urllib.request
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol
from urllib.parse import urlsplit

import httpx

CONNECT_TIME = 3.0  # the timeout for opening a connection, in seconds
MAX_IDLE_CONNECTIONS = 64

Headers = Sequence[tuple[bytes, bytes]]


class NoAnswer(Exception):
    """A request got no response: the connection could not be made, was silent for too long, or broke."""


class Silence(NoAnswer):
    """Nothing has arrived within the read timeout."""


class InvalidRequest(Exception):
    """HTTP cannot express the request, so it was not sent."""


class Request(NamedTuple):
    """What is sent to a node."""

    method: str
    node: str
    path: str
    headers: Headers
    body: bytes
    read_timeout: float
    """The longest wait for the next part of the response."""
    is_movable: bool = False
    """Whether the request would wait long at a silent node, as a long poll does.

    It is aborted as soon as another request finds the node silent, so that it can move to another one.
    """
    is_duplex: bool = False
    """Whether `body` is only the first part, and `Response.write` sends the rest. Only `Connections` can do that."""


@dataclass
class Response:
    """A response whose body is still arriving. Its receiver must close it."""

    node: str
    status: int
    headers: Headers
    next_chunk: Callable[[], Awaitable[bytes]]
    """Returns the next part of the body, which is empty at the end. It can raise NoAnswer."""
    close: Callable[[], Awaitable[None]]
    write: Callable[[bytes], None] | None = None
    """Sends the next part of the body of a duplex request. An empty part ends the body."""

    @property
    def is_success(self) -> bool:
        """Whether the status is 2xx."""
        return 200 <= self.status < 300

    @property
    def has_events(self) -> bool:
        """Whether it is a stream of server-sent events."""
        return self.is_success and self.header(b"content-type").startswith("text/event-stream")

    def header(self, name: bytes) -> str:
        """Returns the value of a header, or an empty string. `name` must be in lower case."""
        return next((value.decode("latin-1") for key, value in self.headers if key.lower() == name), "")

    async def read(self) -> bytes:
        """Returns the rest of the body."""
        chunks = []
        while chunk := await self.next_chunk():
            chunks.append(chunk)
        return b"".join(chunks)

    async def lines(self) -> AsyncIterator[bytes]:
        """Yields each whole line of the body, without its end."""
        async for lines in self.line_groups():
            for line in lines:
                yield line

    async def line_groups(self) -> AsyncIterator[list[bytes]]:
        """Like `lines`, but yields the lines that have arrived together as one list."""
        partial_line = bytearray()
        while chunk := await self.next_chunk():
            *lines, rest = chunk.split(b"\n")
            if lines:
                lines[0] = bytes(partial_line) + lines[0]
                partial_line.clear()
                yield [line.removesuffix(b"\r") for line in lines]
            partial_line += rest


class Transport(Protocol):
    """Sends single requests. It must not limit its connections, because tails wait long and would delay appends."""

    async def send(self, request: Request) -> Response:
        """Returns as soon as the headers of the response have arrived. It raises NoAnswer or InvalidRequest."""

    async def abandon(self, node: str, *, only_movable: bool = False) -> None:
        """Aborts the connections to a node, and maybe others. Their requests raise NoAnswer."""

    async def close(self) -> None:
        """Closes all connections."""


class ProxyTransport:
    """A transport that follows the proxy settings of the environment."""

    def __init__(self, tls_context: ssl.SSLContext) -> None:
        limits = httpx.Limits(max_keepalive_connections=MAX_IDLE_CONNECTIONS)
        self._new_client = functools.partial(httpx.AsyncClient, verify=tls_context, limits=limits)
        self._by_loop: dict[asyncio.AbstractEventLoop, dict[bool, httpx.AsyncClient]] = {}

    @property
    def _clients(self) -> dict[bool, httpx.AsyncClient]:
        """The clients of the caller's event loop, because a connection works only in its own loop.

        The key is `Request.is_movable`, so that `abandon` can close the client of the movable requests alone.
        """
        if (loop := asyncio.get_running_loop()) not in self._by_loop:
            for other in self._by_loop.copy():
                if other.is_closed():  # the garbage collector closes its sockets
                    self._by_loop.pop(other, None)
            self._by_loop[loop] = {is_movable: self._new_client() for is_movable in (False, True)}
        return self._by_loop[loop]

    async def send(self, request: Request) -> Response:
        """See `Transport`."""
        method, node, path, headers, body, read_timeout, is_movable, is_duplex = request
        assert not is_duplex  # httpx reads the response only after it has sent the whole body
        http, timeout = self._clients[is_movable], httpx.Timeout(read_timeout, connect=CONNECT_TIME)
        try:
            built = http.build_request(method, node + path, content=body, headers=headers, timeout=timeout)
            response = await http.send(built, stream=True)
        except httpx.LocalProtocolError:
            raise InvalidRequest from None
        except httpx.RequestError as error:
            raise _transport_error(error) from error
        chunks = response.aiter_bytes()

        async def next_chunk() -> bytes:
            try:
                return await anext(chunks, b"")
            except httpx.RequestError as error:
                raise _transport_error(error) from error

        return Response(node, response.status_code, response.headers.raw, next_chunk, response.aclose)

    async def abandon(self, node: str, *, only_movable: bool = False) -> None:
        """See `Transport`."""
        for is_movable in (True,) if only_movable else (True, False):
            if not (old := self._clients[is_movable]).is_closed:
                self._clients[is_movable] = self._new_client()
                await old.aclose()

    async def close(self) -> None:
        """See `Transport`."""
        for is_movable in (True, False):
            await self._clients[is_movable].aclose()


def _transport_error(error: httpx.RequestError) -> NoAnswer:
    kind = Silence if isinstance(error, httpx.ReadTimeout) else NoAnswer
    return kind(str(error) or type(error).__name__)


def needs_proxy(nodes: Sequence[str]) -> bool:
    """Returns whether the environment names a proxy for one of the nodes."""
    if all(map(_is_loopback, nodes)):  # a proxy cannot reach this machine's loopback
        return False
    proxies = urllib.request.getproxies()
    return any(
        (proxies.get(parts.scheme) or proxies.get("all")) and not urllib.request.proxy_bypass(parts.netloc)
        for parts in map(urlsplit, nodes)
    )


def _is_loopback(url: str) -> bool:
    host = urlsplit(url).hostname or ""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
