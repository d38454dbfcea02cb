"""One attempt of a model call's step: sends the request, and puts the reply into the conversation.

A "silent" reply is stored, but kept out of the conversation. OpenAI can compute a response in the background, and the
program then polls for it. Only the first poll that finds it finished counts as a new reply. Such a call
stays pending until that poll, on whichever host it happens. So the id of its usage records comes from the response.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass

from .._step import Attempt
from .._steps._execution import Execution
from .._usage._entries import Requested
from .._usage._model_calls import ModelCall
from ._background_responses import BackgroundResponses
from ._built_in_tool_events import ExtraEvents
from ._live_events import LiveEvents
from ._reply_reading import ResponseReader
from ._reply_record import StoredReply, calls_in
from ._request_recognition import BackgroundResponse, ModelRequest, digest
from ._scope_state import ScopeStates
from ._tools._earlier_tool_calls import EarlierCalls
from ._tools._unique_tool_call_ids import assign_log_ids, replace_repeated_ids


@dataclass
class Exchange:
    """One HTTP request to the provider, and the reader of its response."""

    request: ModelRequest
    attempt: Attempt
    live_events: LiveEvents
    call: ModelCall
    reader: ResponseReader | None = None
    is_unsent: bool = False
    """Whether the request has failed before it could reach the provider."""

    @property
    def is_new_reply(self) -> bool:
        """Whether a reply has come that is published and counted."""
        return bool(self.reader and self.reader.is_new_reply)

    def receive(self, status: int, headers: Mapping[str, str]) -> ResponseReader:
        """Takes the status and the headers of the provider's response, and returns the reader for its body."""
        self.reader = ResponseReader(self.request, status, headers, self.live_events)
        return self.reader

    def feed(self, piece: bytes) -> None:
        """Gives the next bytes of the body to the reader, and records early counts."""
        reader = self.reader
        assert reader is not None
        reader.feed(piece)
        if reader.has_streamed_counts and not self.call.has_early_counts and not reader.has_final_counts():
            self.call.count_early(reader.usage_reports())

    def end_call(self) -> None:
        """Records the usage of the call, from what has been read of its response."""
        if self.reader and not self.reader.is_error:
            self.call.end(self.reader.usage_reports(), is_final=self.reader.has_final_counts())
        elif self.reader or self.is_unsent:
            self.call.end_as_free()
        else:  # the provider may work on the request
            self.call.end([], is_final=False)


Send = Callable[[Exchange], Awaitable[StoredReply]]
"""Sends the request, and returns the result of `ResponseReader.finish`."""


async def fetch_reply(
    execution: Execution, request: ModelRequest, attempt: Attempt, send: Send, *, is_silent: bool
) -> StoredReply:
    """Returns the value for the step record. The text of the reply is published while it arrives."""
    message_id = attempt.text.id
    exchange = Exchange(request, attempt, LiveEvents(None if is_silent else attempt), begin_call(request, attempt))
    try:
        stored = await _send_and_count_tokens(exchange, send)
    except asyncio.CancelledError:
        if execution.held_run.is_cancelled and exchange.reader and not is_silent:
            execution.singleton(ExtraEvents).keep_finished_calls(
                attempt, exchange.live_events, exchange.reader.extras_so_far()
            )
        raise
    if not exchange.is_new_reply:
        # The provider has only queued the request. Or this is a poll, and the response is unfinished or already known.
        if not request.polled_response:
            _record_queued_response(execution, request, stored, is_silent=is_silent)
            attempt.model_calls.begin(attempt.name, _requested_by(request), _id_of_call(stored["background"]))
            exchange.call.end_as_free()
        return stored
    if request.polled_response:
        stored["background"] = request.polled_response

    # Providers can repeat or omit the ids of tool calls. First correct the ids in the reply, which the provider's SDK
    # gets. Then choose ids that are unique in the log.
    replace_repeated_ids(request.body, stored, attempt.step.key, await execution.singleton(EarlierCalls).all())
    assign_log_ids(request, stored, execution.singleton(ScopeStates).used_call_ids, attempt.step.key)
    if is_silent:
        return stored
    execution.singleton(ExtraEvents).emit(attempt, exchange.live_events, request, stored)
    for call in calls_in(request, stored):
        attempt.call(str(call.id), call.name, call.arguments)
    return stored | {"model": request.model, "messageId": message_id}


def begin_call(request: ModelRequest, attempt: Attempt) -> ModelCall:
    """Begins a model call. A poll only continues the call that has queued its response."""
    if polled := request.polled_response:
        return ModelCall(attempt.model_calls, _id_of_call(polled), attempt.name, _requested_by(request))
    return attempt.model_calls.begin(attempt.name, _requested_by(request))


def _requested_by(request: ModelRequest) -> Requested:
    return Requested(request.api_format.provider, request.model, request.body)


def _id_of_call(background: BackgroundResponse) -> str:
    return f"background-{digest(str(background['id']))}"


async def _send_and_count_tokens(exchange: Exchange, send: Send) -> StoredReply:
    polled = exchange.request.polled_response
    try:
        stored = await send(exchange)
    except BaseException:
        if not polled:
            exchange.end_call()
        elif exchange.is_new_reply:
            # The reply is lost, so the next poll must count as the first that finds the response finished.
            polled["hasEnded"] = False
        raise
    if exchange.is_new_reply:
        exchange.end_call()
    return stored


def _record_queued_response(
    execution: Execution, request: ModelRequest, stored: StoredReply, *, is_silent: bool
) -> None:
    """Records the id of a response that the provider has only queued, so that the polls for it are recognized."""
    background: BackgroundResponse = {"id": stored["body"].get("id"), "model": request.model, "isSilent": is_silent}
    stored["background"] = background
    execution.singleton(BackgroundResponses).by_id[background["id"]] = background.copy()
