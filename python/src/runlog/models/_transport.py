"""The HTTP transport for httpx and httpx2 that makes each request to a model a step.

Model SDKs accept a custom httpx client, so a transport sees all their requests. Inside a run, it hands each model
request to `respond`, which returns a stored reply or calls back to send the request. Other requests pass through.
The asynchronous and the synchronous handler do the same.
"""

import asyncio
import copy
from collections.abc import Awaitable, Collection
from datetime import timedelta
from typing import Any

from .._durations import timeout_of
from .._errors import RunlogError, StepFailed
from .._option_names import flag_of
from .._records._failures import mark_failed_response
from .._retry import Backoff, Retry
from .._runtime._threads import in_loop, in_thread
from .._step import Attempt
from .._usage._hooked_calls import take_hooked_calls
from ._calling_run import attempt_that_counts_request, run_for_model_request, wait_for
from ._counted_pass_through import pass_through_async, pass_through_blocking
from ._embeddings import counting_embeddings, steps_around_embeddings
from ._failures import ModelError, SdkResponse, response_for_error
from ._httpx_client_cache import HttpxClientCache, package_of
from ._model_call import Settings, respond
from ._polls_inside_steps import is_finished, is_poll_without_step
from ._reply_fetcher import Exchange
from ._reply_record import StoredReply
from ._request_preparation import prepare_request
from ._request_recognition import may_call_model
from ._request_sending import send_async, send_blocking

_DEFAULT_RETRY: Retry = {"attempts": 5, "delay": 0.5}
_shared_clients = HttpxClientCache()

_AnyTransport: Any = object  # with a base of the type Any, type checkers accept the class as any kind of transport


class DurableTransport(_AnyTransport):  # type: ignore[misc]
    """Makes each request to a model a step. Create it with `transport_for`.

    It reads Chat Completions, Responses, Anthropic Messages and Gemini. Readers see text and reasoning at once. The SDK
    gets the reply when it is stored. Other requests, and requests outside a run, pass through. If a provider repeats
    the id of a call in a conversation, the SDK gets a new one, which later histories have, too.

    It serves the clients of httpx and httpx2. Inside a run, a synchronous client must be called in a thread.
    """

    def __init__(
        self,
        transport: Any,
        *,
        retry: Retry | None,
        timeout: float | timedelta | None,
        silent: bool,
        store_instructions: bool,
        may_repeat: Collection[str],
    ) -> None:
        """`transport_for` describes the options, and binds the result to a run."""
        can_send = hasattr(transport, "handle_request") or hasattr(transport, "handle_async_request")
        if transport is not None and not can_send:
            raise TypeError(f"transport_for takes a transport of httpx or httpx2, not {type(transport).__name__}")
        backoff = _backoff_of(retry)
        stores_instructions = flag_of(store_instructions, "store_instructions")
        self._settings = Settings(backoff, timeout_of(timeout), silent, stores_instructions, _names_in(may_repeat))
        self._clients = _shared_clients if transport is None else HttpxClientCache(transport)

    async def handle_async_request(self, request: Any) -> Any:
        """An asynchronous client calls this."""
        client = await self._clients.get_async(package_of(request))
        if attempts := steps_around_embeddings(request):
            with counting_embeddings(attempts, await request.aread()) as count:
                return count(await client.send(request))
        parsed = None  # stays None if the request is no model call
        try:
            run = run_for_model_request() if may_call_model(request) else None
            if run:
                # The returned request can lack thinking blocks that Anthropic would reject.
                request, parsed = prepare_request(run, request, await request.aread())
        except RunlogError as error:
            return error_response(request, error)
        if not run or not parsed:
            return await pass_through_async(client, request, None if run else _counting_attempt(request))
        take_hooked_calls()
        # Inside another step, a poll for an OpenAI background response is first sent without a step. Otherwise a retry
        # would replay "in_progress" forever. A poll that finds the response finished is repeated below as a step.
        if is_poll_without_step(run, request, parsed):
            response = await client.send(request)
            if not is_finished(parsed, response):
                return response

        # The step runs in the host's event loop, but the connections belong to the caller's loop.
        callers_loop = asyncio.get_running_loop()

        def send(exchange: Exchange) -> Awaitable[StoredReply]:
            return in_loop(callers_loop, self._clients.call_outside_run(send_async, client, request, exchange))

        try:
            return _httpx_response(request, await run._in_host_loop(respond(run, parsed, self._settings, send)))
        except (StepFailed, RunlogError) as error:
            return error_response(request, error)

    def handle_request(self, request: Any) -> Any:
        """A synchronous client calls this."""
        client = self._clients.get(package_of(request), "Client")
        if attempts := steps_around_embeddings(request):
            with counting_embeddings(attempts, request.read()) as count:
                return count(client.send(request))
        parsed = None
        try:
            run = run_for_model_request() if may_call_model(request) else None
            if run:
                request, parsed = prepare_request(run, request, request.read())
        except RunlogError as error:
            return error_response(request, error)
        if not run or not parsed:
            return pass_through_blocking(client, request, None if run else _counting_attempt(request))
        take_hooked_calls()
        if is_poll_without_step(run, request, parsed):
            response = client.send(request)
            if not is_finished(parsed, response):
                return response

        def send(exchange: Exchange) -> Awaitable[StoredReply]:
            return in_thread(lambda: send_blocking(client, request, exchange))

        try:
            work = respond(run, parsed, self._settings, send)
            return _httpx_response(request, wait_for(run, work, "A synchronous client", "Use an asynchronous one"))
        except (StepFailed, RunlogError) as error:
            return error_response(request, error)

    def close(self) -> None:
        """Does nothing, because other transports share the connections."""

    async def aclose(self) -> None:
        """Does nothing, as `close`."""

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
    response = _httpx_response(request, response_for_error(error))
    mark_failed_response(response, error)
    return response


def _counting_attempt(request: Any) -> Attempt | None:
    return attempt_that_counts_request() if may_call_model(request) else None


def _httpx_response(request: Any, response: SdkResponse) -> Any:
    http = package_of(request)
    return http.Response(response.status, headers=response.headers, stream=http.ByteStream(response.content))


def _names_in(may_repeat: Collection[str]) -> frozenset[str]:
    is_collection = isinstance(may_repeat, Collection) and not isinstance(may_repeat, str)
    if not is_collection or not all(isinstance(name, str) for name in may_repeat):
        raise TypeError(f"may_repeat must be a list with names of tools, not {may_repeat!r}")
    return frozenset(may_repeat)


def _backoff_of(retry: Retry | None) -> Backoff:
    """A dict overrides single fields of the default. Any other form of the option replaces the default."""
    if isinstance(retry, dict):
        retry = _DEFAULT_RETRY | retry
    given = Backoff.of(retry or _DEFAULT_RETRY)
    return Backoff(given.attempts, given.delay, given.when or _is_transient)


def _is_transient(error: Exception) -> bool:
    return error.is_transient if isinstance(error, ModelError) else isinstance(error, TimeoutError)
