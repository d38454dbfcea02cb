"""Sends a model request to the provider with httpx or httpx2, and feeds the response to its reader.

There is an asynchronous and a blocking form. Both return the value for the step record, or raise a ModelError.
An `Exchange` holds the state of one attempt. It creates the reader when the headers of the response have arrived.
"""

import asyncio
import contextlib
from collections.abc import Iterator
from typing import Any

from .._breaks import has_reached_no_model
from .._errors import describe
from ._failures import ModelError, no_reply_error
from ._httpx_client_cache import package_of
from ._reply_fetcher import Exchange
from ._reply_record import StoredReply


async def send_async(client: Any, request: Any, exchange: Exchange) -> StoredReply:
    """Sends a request with an `AsyncClient`."""
    with _connection_errors_as_model_errors(request, exchange):
        response = await client.send(request, stream=True, follow_redirects=True)
        async with contextlib.aclosing(response), contextlib.aclosing(response.aiter_bytes()) as pieces:
            reader = exchange.receive(response.status_code, response.headers)
            while reader.wants_more:
                piece = await anext(pieces, None)
                if piece is None:
                    break
                exchange.feed(piece)
    return reader.finish()


def send_blocking(client: Any, request: Any, exchange: Exchange) -> StoredReply:
    """Sends a request with a `Client`. Call this in a thread."""
    with _connection_errors_as_model_errors(request, exchange):
        response = client.send(request, stream=True, follow_redirects=True)
        with contextlib.closing(response):
            reader = exchange.receive(response.status_code, response.headers)
            pieces = response.iter_bytes()
            while reader.wants_more:
                piece = next(pieces, None)
                if piece is None:
                    break
                # A cancel cannot reach a thread. So stop reading if the attempt has already ended.
                if exchange.attempt.returned:
                    raise asyncio.CancelledError
                exchange.feed(piece)
    return reader.finish()


@contextlib.contextmanager
def _connection_errors_as_model_errors(request: Any, exchange: Exchange) -> Iterator[None]:
    """Raises a ModelError instead of the original exception, which can quote an API key."""
    http = package_of(request)
    try:
        yield
    except ModelError:
        raise
    except Exception as error:
        # A connection that breaks after the whole reply, or after an error status, has lost nothing that matters. The
        # `return` suppresses the exception, and the caller goes on with `reader.finish()`.
        if exchange.reader and exchange.reader.has_outcome():
            return
        # These errors come from a wrong URL or header, so a retry would fail again.
        is_mistake = isinstance(error, http.UnsupportedProtocol | http.LocalProtocolError | http.TooManyRedirects)
        if not exchange.reader and (is_mistake or has_reached_no_model(error)):
            exchange.is_unsent = True
        raise no_reply_error(
            exchange.request,
            f"the request to {request.url.host} has failed with {describe(error)}",
            status=504 if isinstance(error, http.TimeoutException) else 502,
            is_transient=isinstance(error, http.RequestError | OSError) and not is_mistake,
        ) from None
