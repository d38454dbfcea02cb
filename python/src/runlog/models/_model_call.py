"""Runs one HTTP request to a model as a step, whose value is the reply.

`respond` does three things:
1. It stores the tool results in the request that the conversation lacks.
2. It gets the reply, from the provider or from the step record of an earlier host.
3. It registers the reply's tool calls, so that a durable tool can find the tool call for which it runs.

A "silent" reply is stored, but kept out of the conversation. A "retrieval" is a request that polls for a response
which OpenAI computes in the background. Only the first retrieval that finds it finished counts as a new reply.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

from .._api_types import JsonObject
from .._call_ids import logged_id, without_suffix
from .._errors import RunlogError
from .._rejected_attachments import prompt_mark_of
from .._retry import Backoff
from .._run import Run
from .._runtime._threads import context_of_caller
from .._step import Attempt, Step
from .._steps._execution import Execution
from .._steps._function_step import StepOptions, perform
from .._steps._scope import current_framework
from ._anthropic import Anthropic
from ._background_responses import BackgroundResponses
from ._built_in_tool_events import ExtraEvents
from ._calling_run import ADVICE, run_of_caller
from ._calls_of_earlier_runs import EarlierCall, EarlierCalls
from ._failures import SdkResponse
from ._live_events import LiveEvents
from ._reply_record import ResponseReader, StoredReply, calls_in, response_of
from ._request_recognition import BackgroundResponse, ModelRequest
from ._scope_state import ExpectedCall, Scopes
from ._signed_thinking import EarlierThinking, setup_of
from ._tool_call_matching import let_equal_calls_begin
from ._tool_result_pairing import ResultPairing, position_of
from ._tool_results_in_requests import results_in
from ._unused_transport_warning import TransportUse
from ._wire import Call, objects_in

_REJECTION_DELAY = 0.02  # seconds before `run_ended`. A loop that catches it must not block the host


@dataclass(frozen=True)
class Settings:
    """The options of a transport."""

    backoff: Backoff
    timeout: float | None
    is_silent: bool
    stores_instructions: bool


@dataclass
class Exchange:
    """One attempt, as the code that sends the request sees it."""

    request: ModelRequest
    attempt: Attempt
    live_events: LiveEvents
    reader: ResponseReader | None = None

    @property
    def is_new_reply(self) -> bool:
        """Whether a reply has come that is published and counted."""
        return bool(self.reader and self.reader.is_new_reply)

    def receive(self, status: int, headers: Mapping[str, str]) -> ResponseReader:
        """Takes the status and the headers of the provider's response, and returns the reader for its body."""
        self.reader = ResponseReader(self.request, status, headers, self.live_events)
        return self.reader


Send = Callable[[Exchange], Awaitable[StoredReply]]
"""Sends the request, and returns what `ResponseReader.stored` does."""


def run_for_request() -> Run | None:
    """Returns the run to which the caller's request belongs, or None if it passes through."""
    if not (run := run_of_caller()):
        return None
    run._execution.shared(TransportUse).has_request = True
    context = context_of_caller()
    around = context.run(list, run._execution.scopes.enclosing())
    if current_framework in context or any(one.is_model_call for one in around):
        return None  # an adapter or another transport stores the reply, and counts its tokens
    return run


async def respond(run: Run, request: ModelRequest, settings: Settings, send: Send) -> SdkResponse:
    """Returns the response to a request, from a stored step or a new one. Call this in the host's event loop."""
    execution = run._execution
    if isinstance(execution.open_steps.rejection(None), RunlogError):  # a worker can outlive its run
        await asyncio.sleep(_REJECTION_DELAY)
        raise RunlogError("run_ended", f"this request belongs to a run that has ended. {ADVICE}")
    scopes = execution.shared(Scopes)
    scope, extras = scopes.current(), execution.shared(ExtraEvents)
    is_silent = _is_silent(request, settings, scopes)
    # Stop expecting the tool calls that the request mentions: they have a result, even if no tool has run.
    scope.calls = [call for call in scope.calls if f'"{call.id}"' not in request.text]
    pairing, results = execution.shared(ResultPairing), results_in(request.wire(request.body).inputs())
    # A tool that sends the conversation to a model must fill in dummy results for open tool calls. Do not store those.
    if not scopes.is_in_tool():
        await pairing.store_results(results, is_silent=is_silent)
    # Anthropic's thinking is valid only with the same "setup": the system prompt and the tools.
    setup = setup_of(request.body) if request.wire is Anthropic else None

    async def call_model(step: Step) -> StoredReply:
        attempt = step._work
        attempt.is_model_call = True
        await _store_results(execution, await extras.results_in(request.body))
        prompt = request.body.get("messages") or request.body.get("input") or request.body.get("contents")
        if not request.retrieves:
            attempt.prompt_mark = prompt_mark_of(execution, prompt, request.model) or {"textOnly": True}
        if settings.stores_instructions and not request.retrieves:
            execution.store_instructions(attempt.name, {"model": request.model, **request.body})
        stored = await _fetch_reply(execution, request, attempt, send, is_silent=is_silent) | attempt.prompt_mark
        if results and "messageId" in stored and calls_in(request, stored):
            stored["askedAt"] = position_of(results)
        return stored | {"signedWith": setup} if setup else stored

    try:
        name = await scope.names.name_for(request.digests)
    except RunlogError as error:
        raise execution.fail(error) from None
    stored = await perform(execution, name, call_model, StepOptions(backoff=settings.backoff, timeout=settings.timeout))
    if stored.get("signedWith") != setup:
        execution.shared(EarlierThinking).expect_stale(stored)
    await extras.finish(request, stored)
    is_new_reply = stored["background"].get("hasEnded") if "background" in stored else not request.retrieves
    if is_new_reply and (calls := {str(call.id): call for call in calls_in(request, stored)}):
        scopes.call_ids.update(calls)
        pairing.expect(request.wire(request.body), stored, position_of(results))
        await let_equal_calls_begin(scopes, calls.values())
        _expect_tool_calls(scopes, request, stored, calls, is_silent=is_silent)
    return response_of(request, stored)


def _expect_tool_calls(
    scopes: Scopes, request: ModelRequest, stored: StoredReply, calls: dict[str, Call], *, is_silent: bool
) -> None:
    """Registers a reply's tool calls for the durable tools. `calls` has them by their ids in the log."""
    with_provider_ids = calls_in(request, stored | {"callIds": None}) if "callIds" in stored else calls.values()
    now = time.monotonic()
    reply_identity = object()  # shared by the tool calls of this reply, and by no others
    expected = [
        ExpectedCall(id, call.id, call.name, call.arguments, is_silent, reply_identity, now)
        for id, call in zip(calls, with_provider_ids, strict=True)
    ]
    scopes.expect(expected)


def _is_silent(request: ModelRequest, settings: Settings, scopes: Scopes) -> bool:
    """Returns whether the reply stays out of the conversation. A retrieval follows the request that began it."""
    if request.retrieves:
        return request.retrieves["isSilent"]
    return settings.is_silent or scopes.is_in_tool()


async def _fetch_reply(
    execution: Execution, request: ModelRequest, attempt: Attempt, send: Send, *, is_silent: bool
) -> StoredReply:
    """Sends the request, and puts its reply into the conversation."""
    origin = {"model": request.model, "messageId": attempt.text.id}
    exchange = Exchange(request, attempt, LiveEvents(None if is_silent else attempt))
    try:
        stored = await send(exchange)
    except BaseException:
        if request.retrieves and exchange.is_new_reply:
            # The reply is lost, so the next retrieval must count as the first that finds the end.
            request.retrieves["hasEnded"] = False
        raise
    finally:  # the tokens of a reply that breaks off count, too
        for tokens in exchange.reader.tokens() if exchange.reader else ():
            attempt.count(tokens)
    if not exchange.is_new_reply:
        if not request.retrieves:
            # The provider has only queued the request. Record its id for the retrievals.
            background: BackgroundResponse = {
                "id": stored["body"].get("id"),
                "model": request.model,
                "isSilent": is_silent,
            }
            stored["background"] = background
            execution.shared(BackgroundResponses).by_id[background["id"]] = background.copy()
        return stored
    if request.retrieves:
        stored["background"] = request.retrieves
    _replace_repeated_ids(request.body, stored, attempt.step.key, await execution.shared(EarlierCalls).all())
    _assign_log_ids(request, stored, execution.shared(Scopes).call_ids, attempt.step.key)
    if is_silent:
        return stored
    execution.shared(ExtraEvents).emit(attempt, exchange.live_events, request, stored)
    for call in calls_in(request, stored):
        attempt.call(str(call.id), call.name, call.arguments)
    return stored | origin


async def _store_results(execution: Execution, results: list[JsonObject]) -> None:
    """Appends the result events of built-in tools, except for tool calls that have a result."""
    for result in results:
        if not execution.calls.get(result["toolCallId"]):
            with suppress(RunlogError):  # a parallel request has stored it, or it is too large
                await execution.commit([result])


def _replace_repeated_ids(body: JsonObject, stored: JsonObject, step_key: str, earlier: list[EarlierCall]) -> None:
    """Changes the id of a tool call in the stored reply if the prompt or the reply already uses that id.

    A history must have unique ids, so the prompts of later runs would otherwise differ from those of this one.
    Nothing changes if the provider keeps the conversation, because it then needs its own ids.
    """
    if any(map(body.get, ("previous_response_id", "conversation", "thread"))) or body.get("n") not in (None, 1):
        return
    used = [call.get(name) for call, name in _ids_in(body.get("messages") or body.get("input"))]
    used += [without_suffix(call.id) for call in earlier]  # they can still get a result, also if the prompt lacks them
    for index, (call, name) in enumerate(_ids_in(stored.get("body") or stored.get("frames"))):
        if call.get(name) and call[name] in used:
            call[name] = f"call_{step_key[:16]}_{index}"
            stored.pop("sent", None)  # the original frames have the old id
        used.append(call.get(name))


def _ids_in(value: object) -> Iterator[tuple[JsonObject, str]]:
    """Yields each tool call in the JSON of OpenAI or Anthropic, with the name of the field that has its id."""
    for one in objects_in(value if isinstance(value, list) else [value]):
        if one.get("type") in ("tool_use", "function_call", "custom_tool_call"):
            yield one, "id" if one["type"] == "tool_use" else "call_id"
        yield from ((call, "id") for call in objects_in(one.get("tool_calls")))
        for name in ("choices", "message", "delta", "response", "output", "content", "content_block"):
            yield from _ids_in(one.get(name))


def _assign_log_ids(request: ModelRequest, stored: JsonObject, used: set[str], step_key: str) -> None:
    """Gives each tool call an id that is unique in the log, and stores the ids as `callIds` if any has changed.

    Gemini sends no ids, and parallel replies can have equal ones. The SDK does not see the new ids.
    """
    given, ids = [call.id for call in calls_in(request, stored)], []
    for index, id in enumerate(given):
        short = logged_id(id) if isinstance(id, str) else None
        ids.append(short if short and short not in used else f"call_{step_key[:16]}_{index}")
        used.add(ids[-1])
    if ids != given:
        stored["callIds"] = ids
