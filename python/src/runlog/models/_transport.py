"""The HTTP transport for httpx and httpx2 that makes each request to a model a step.

Model SDKs accept a custom httpx client, so a transport sees all their requests. Inside a run, it hands each model
request to `respond`, which returns a stored reply or calls back to send the request. Other requests pass through.
The asynchronous and the synchronous handler do the same. Both packages have the same interface, so the class of a
request selects the package.
"""

import asyncio
import contextlib
import copy
import json
import sys
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

from .._api_types import JsonObject
from .._deprecated import deprecated
from .._durations import timeout_of
from .._errors import RunlogError, StepFailed, describe
from .._events import parse_object
from .._option_names import flag_of, with_checked_methods
from .._retry import Backoff, Retry
from .._run import Run
from .._runtime._threads import context_of_caller, in_thread
from .._runtime._user_functions import in_loop
from ._background_responses import BackgroundResponses, is_unfinished
from ._calling_run import wait_for
from ._failures import ModelError, SdkResponse, no_reply_error, response_for_error
from ._http_clients import HttpClients
from ._model_call import Exchange, Settings, respond, run_for_request
from ._request_recognition import (
    ModelRequest,
    is_unsupported_bedrock_call,
    may_call_model,
    model_request,
    retrieval,
    retrieved_id,
)
from ._signed_thinking import EarlierThinking

_RETRY: Retry = {"attempts": 5, "delay": 0.5}

_AnyTransport: Any = object  # type checkers must accept it as each of the four kinds of transports


@deprecated("Use transport_for(run). Behind a shared queue, DurableTransport can give one user the reply of another.")
@with_checked_methods
class DurableTransport(_AnyTransport):  # type: ignore[misc]
    """Makes each request to a model a step. Create it with `transport_for`.

    It reads Chat Completions, Responses, Anthropic Messages and Gemini. Readers see text and reasoning at once. The SDK
    gets the reply when it is stored. Other requests, and requests outside a run, pass through. If a provider repeats
    the id of a call in a conversation, the SDK gets a new one, which later histories have, too.

    It serves the clients of httpx and httpx2. Inside a run, a synchronous client must be called in a thread.
    """

    def __init__(
        self,
        transport: Any = None,
        *,
        retry: Retry | None = None,
        timeout: float | timedelta | None = None,
        silent: bool = False,
        store_instructions: bool = False,
    ) -> None:
        """Creates a transport that takes the run from the caller's context. `transport_for` describes the options."""
        can_send = hasattr(transport, "handle_request") or hasattr(transport, "handle_async_request")
        if transport is not None and not can_send:
            raise TypeError(f"DurableTransport takes a transport of httpx or httpx2, not {type(transport).__name__}")
        # A dict overrides single fields of the default. Any other form of the option replaces the default.
        given = Backoff.of(_RETRY | retry if isinstance(retry, dict) else retry or _RETRY)
        backoff = Backoff(given.attempts, given.delay, given.when or _is_transient)
        stores = flag_of(store_instructions, "store_instructions")
        self._settings = Settings(backoff, timeout_of(timeout), silent, stores)
        self._clients = HttpClients(transport)
        self._owns_clients = True  # whether `close` closes the clients. `transport_for` turns this off

    async def handle_async_request(self, request: Any) -> Any:
        """An asynchronous client calls this."""
        client = await self._clients.get_async(_package_of(request))
        try:
            run = may_call_model(request) and run_for_request()
            request, parsed = _read(run, request, await request.aread()) if run else (request, None)
        except RunlogError as error:
            return error_response(request, error)
        if not run or not parsed:
            return await client.send(request, stream=True)
        if _is_plain_poll(run, request, parsed):
            polled = await client.send(request)
            if not _has_end(parsed, polled):
                return polled
        caller = asyncio.get_running_loop()  # the connections belong to it

        async def send(exchange: Exchange) -> JsonObject:
            with _as_model_errors(request, exchange):
                response = await client.send(request, stream=True, follow_redirects=True)
                async with contextlib.aclosing(response), contextlib.aclosing(response.aiter_bytes()) as pieces:
                    reader = exchange.receive(response.status_code, response.headers)
                    while reader.wants_more and (piece := await anext(pieces, None)) is not None:
                        reader.feed(piece)
            return reader.stored()

        try:
            # `respond` runs in the host's event loop (`_on_host`). `in_loop` takes the sending back to the caller's
            # loop.
            work = respond(
                run, parsed, self._settings, lambda one: in_loop(caller, self._clients.call_outside_run(send, one))
            )
            return _response(request, await run._on_host(work))
        except (StepFailed, RunlogError) as error:
            return error_response(request, error)

    def handle_request(self, request: Any) -> Any:
        """A synchronous client calls this."""
        client = self._clients.get(_package_of(request), "Client")
        try:
            run = may_call_model(request) and run_for_request()
            request, parsed = _read(run, request, request.read()) if run else (request, None)
        except RunlogError as error:
            return error_response(request, error)
        if not run or not parsed:
            return client.send(request, stream=True)
        if _is_plain_poll(run, request, parsed):
            polled = client.send(request)
            if not _has_end(parsed, polled):
                return polled

        def send(exchange: Exchange) -> JsonObject:
            with _as_model_errors(request, exchange):
                response = client.send(request, stream=True, follow_redirects=True)
                with contextlib.closing(response):
                    reader, pieces = exchange.receive(response.status_code, response.headers), response.iter_bytes()
                    while reader.wants_more and (piece := next(pieces, None)) is not None:
                        # A cancel cannot reach a thread. So stop reading if the attempt has already ended.
                        if exchange.attempt.returned:
                            raise asyncio.CancelledError
                        reader.feed(piece)
            return reader.stored()

        try:
            work = respond(run, parsed, self._settings, lambda exchange: in_thread(lambda: send(exchange)))
            return _response(request, wait_for(run, work, "A synchronous client", "Use an asynchronous one"))
        except (StepFailed, RunlogError) as error:
            return error_response(request, error)

    def close(self) -> None:
        """Closes the connections of synchronous clients."""
        for client in self._clients.remove("Client") if self._owns_clients else ():
            client.close()

    async def aclose(self) -> None:
        """Closes the connections of asynchronous clients."""
        for client in self._clients.remove("AsyncClient") if self._owns_clients else ():
            await client.aclose()

    def __deepcopy__(self, _: object) -> "DurableTransport":
        """A copy belongs to the same run, and shares the connections."""
        return copy.copy(self)

    def __enter__(self) -> "DurableTransport":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> "DurableTransport":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


def error_response(request: Any, error: Exception) -> Any:
    """Returns a response after which an SDK does not repeat its request."""
    return _response(request, response_for_error(error))


def _package_of(request: Any) -> Any:
    names = (cls.__module__.partition(".")[0] for cls in type(request).__mro__)
    return sys.modules[next(name for name in names if name in ("httpx", "httpx2"))]


def _read(run: Run[Any], request: Any, content: bytes) -> tuple[Any, ModelRequest | None]:
    """Returns the request to send, and its parsed form if it calls a model.

    Thinking blocks that Anthropic would reject, because the system prompt or the tools have changed, are removed.
    """
    if id := retrieved_id(request):
        # The request polls for a background response. It passes through unless this run has started that response.
        background = run._execution.singleton(BackgroundResponses).by_id.get(id)
        return request, retrieval(request, background) if background else None
    http = _package_of(request)
    if encoding := request.headers.get("content-encoding"):
        content = http.Response(200, headers={"content-encoding": encoding}, content=content).content
    if not (parsed := model_request(request, content)):
        if is_unsupported_bedrock_call(request, content) and not _is_in_step(run):
            raise RunlogError(
                "bad_request",
                "the transport cannot store this API of Bedrock, so a new host would get another reply. "
                "Call it inside run.step with transport_for(step), or use Anthropic's Messages without a stream.",
            )
        return request, None

    # Remove stale thinking. A request with an AWS signature must stay as it is, because the signature covers the body.
    is_signed = request.headers.get("authorization", "").startswith("AWS4-")
    if is_signed or not (body := run._execution.singleton(EarlierThinking).without_stale(parsed.body)):
        return request, parsed
    outdated = ("content-length", "content-encoding", "transfer-encoding")
    headers = [(name, value) for name, value in request.headers.multi_items() if name not in outdated]
    content = json.dumps(body).encode()
    request = http.Request(request.method, request.url, headers=headers, content=content, extensions=request.extensions)
    return request, model_request(request, content)


def _is_plain_poll(run: Run[Any], request: Any, parsed: ModelRequest) -> bool:
    """Returns whether a poll for an OpenAI background response is first sent without a step.

    That is so inside another step, whose retries would otherwise replay the stored "in_progress" forever. If the poll
    finds the response finished, it is sent again as a step.
    """
    may_be_unfinished = (
        parsed.retrieves and not parsed.retrieves.get("hasEnded") and request.url.params.get("stream") != "true"
    )
    return bool(may_be_unfinished) and _is_in_step(run)


def _is_in_step(run: Run[Any]) -> bool:
    """Returns whether the code that sends the request runs inside a step."""
    return bool(context_of_caller().run(run._execution.scopes.attempt))


def _has_end(parsed: ModelRequest, response: Any) -> bool:
    """Returns whether a poll has found the background response finished."""
    return response.is_success and not is_unfinished(parsed.body, parse_object(response.content) or {})


def _response(request: Any, reply: SdkResponse) -> Any:
    http = _package_of(request)
    return http.Response(reply.status, headers=reply.headers, stream=http.ByteStream(reply.content))


@contextlib.contextmanager
def _as_model_errors(request: Any, exchange: Exchange) -> Iterator[None]:
    """Turns connection errors into a ModelError. It drops the original exception, which can quote an API key."""
    http = _package_of(request)
    try:
        yield
    except ModelError:
        raise
    except Exception as error:
        # A connection that breaks after the whole reply, or after an error status, has lost nothing that matters.
        if exchange.reader and exchange.reader.has_enough():
            return
        # These errors come from a wrong URL or header, so a retry would fail again.
        is_mistake = isinstance(error, http.UnsupportedProtocol | http.LocalProtocolError | http.TooManyRedirects)
        raise no_reply_error(
            exchange.request,
            f"the request to {request.url.host} has failed with {describe(error)}",
            status=504 if isinstance(error, http.TimeoutException) else 502,
            is_transient=isinstance(error, http.RequestError | OSError) and not is_mistake,
        ) from None


def _is_transient(error: Exception) -> bool:
    return error.is_transient if isinstance(error, ModelError) else isinstance(error, TimeoutError)
