"""Counts the usage of a model request that gets no step of its own, because it is sent inside a graph.

The program gets the provider's response as it arrives. A reader sees the same bytes, and publishes nothing.
"""

import functools
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from .._breaks import has_reached_no_model
from .._step import Attempt
from .._usage._hooked_calls import take_hooked_calls
from ._failures import ModelError
from ._httpx_client_cache import package_of
from ._live_events import LiveEvents
from ._reply_fetcher import Exchange, begin_call
from ._request_preparation import HEADERS_ABOUT_BODY
from ._request_recognition import model_request


async def pass_through_async(client: Any, request: Any, attempt: Attempt | None) -> Any:
    """Sends a request with an `AsyncClient`. With an attempt, a call of a model counts in it."""
    parsed = model_request(request, await request.aread()) if attempt else None
    if not attempt or not parsed:
        return await client.send(request, stream=True)
    take_hooked_calls()
    exchange = Exchange(parsed, attempt, LiveEvents(), begin_call(parsed, attempt))
    with _ending_call_on_error(exchange):
        return _counted(request, await client.send(request, stream=True), exchange)


def pass_through_blocking(client: Any, request: Any, attempt: Attempt | None) -> Any:
    """Like `pass_through_async`, with a `Client`."""
    parsed = model_request(request, request.read()) if attempt else None
    if not attempt or not parsed:
        return client.send(request, stream=True)
    take_hooked_calls()
    exchange = Exchange(parsed, attempt, LiveEvents(), begin_call(parsed, attempt))
    with _ending_call_on_error(exchange):
        return _counted(request, client.send(request, stream=True), exchange)


@contextmanager
def _ending_call_on_error(exchange: Exchange) -> Iterator[None]:
    try:
        yield
    except BaseException as error:
        exchange.is_unsent = has_reached_no_model(error)
        exchange.end_call()
        raise


def _counted(request: Any, response: Any, exchange: Exchange) -> Any:
    """Returns a response whose body is already decompressed."""
    http = package_of(request)
    headers = [(name, value) for name, value in response.headers.multi_items() if name not in HEADERS_ABOUT_BODY]
    body = _body_class_for(http)(response, exchange)
    return http.Response(response.status_code, headers=headers, stream=body, extensions=response.extensions)


@functools.cache
def _body_class_for(http: Any) -> Any:
    """httpx and httpx2 each accept only their own classes of streams."""
    return type("CountedBody", (_CountedBody, http.AsyncByteStream, http.SyncByteStream), {})


class _CountedBody:
    """Passes the body of a response on. The call ends when the body is closed, as it is after its last byte."""

    def __init__(self, response: Any, exchange: Exchange) -> None:
        self._response, self._exchange = response, exchange
        self._reader = exchange.receive(response.status_code, response.headers)
        self._is_readable = True

    async def __aiter__(self) -> AsyncIterator[bytes]:
        async for piece in self._response.aiter_bytes():
            yield self._read(piece)

    def __iter__(self) -> Iterator[bytes]:
        return map(self._read, self._response.iter_bytes())

    async def aclose(self) -> None:
        self._end_call()
        await self._response.aclose()

    def close(self) -> None:
        self._end_call()
        self._response.close()

    def _read(self, piece: bytes) -> bytes:
        try:
            if self._is_readable and self._reader.wants_more:
                self._exchange.feed(piece)
        except ModelError:  # the provider's SDK reports it to the program
            self._is_readable = False
        return piece

    def _end_call(self) -> None:
        if self._is_readable:
            with suppress(ModelError):
                self._reader.finish()  # only this reads a body that is no stream
        self._is_readable = False
        self._exchange.end_call()
