"""Runs one HTTP request to a model as a step, whose value is the reply.

`respond` does three things:
1. It stores the tool results in the request that the conversation lacks.
2. It gets the reply, from the provider or from the step record of an earlier host.
3. It registers the reply's tool calls, so that a durable tool can find the tool call for which it runs.

A "silent" reply is stored, but kept out of the conversation. A "retrieval" is a request that polls for a response
which OpenAI computes in the background. Only the first retrieval that finds it finished counts as a new reply.

`execution.singleton(SomeClass)` returns the run's only instance of that class.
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
from ._tool_results_in_requests import SentResult, results_in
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
    # This turns off the warning that no request has used the run's transport.
    run._execution.singleton(TransportUse).has_request = True
    context = context_of_caller()
    # `enclosing` is a generator that reads context variables, so it must be consumed in the caller's context.
    enclosing_attempts = context.run(list, run._execution.scopes.enclosing())
    if current_framework in context or any(attempt.is_model_call for attempt in enclosing_attempts):
        return None  # an adapter or another transport stores the reply, and counts its tokens
    return run


async def respond(run: Run, request: ModelRequest, settings: Settings, send: Send) -> SdkResponse:
    """Returns the response to a request, from a stored step or a new one. Call this in the host's event loop."""
    execution = run._execution
    await _reject_if_ended(execution)
    scopes = execution.singleton(Scopes)
    scope = scopes.current()
    built_in_tools = execution.singleton(ExtraEvents)
    is_silent = _is_silent(request, settings, scopes)
    results = await _store_tool_results(execution, request, is_silent=is_silent)
    # Anthropic's thinking is valid only with the same "setup": the system prompt and the tools.
    setup = setup_of(request.body) if request.wire is Anthropic else None

    async def call_model(step: Step) -> StoredReply:
        # `_work` is the attempt behind the step. With `is_model_call`, requests inside it get no steps of their own.
        attempt = step._work
        attempt.is_model_call = True
        await _store_built_in_results(execution, await built_in_tools.results_in(request.body))
        if not request.retrieves:  # a retrieval has no prompt
            _describe_prompt(execution, request, settings, attempt)
        reply = await _fetch_reply(execution, request, attempt, send, is_silent=is_silent)
        stored = reply | attempt.prompt_mark
        is_published = "messageId" in stored
        if results and is_published and calls_in(request, stored):
            # Store how far the conversation had advanced. A later host then knows that the tool results in this
            # request are older than the reply's tool calls, and so cannot belong to them.
            stored["askedAt"] = position_of(results)
        return stored | {"signedWith": setup} if setup else stored

    # Get the reply. If an earlier host has stored the step, `perform` returns its value and skips `call_model`.
    try:
        # The name comes from hashes of the request, so a new host finds the stored reply to the same request.
        name = await scope.names.name_for(request.digests)
    except RunlogError as error:
        raise execution.fail(error) from None
    stored = await perform(execution, name, call_model, StepOptions(backoff=settings.backoff, timeout=settings.timeout))
    if stored.get("signedWith") != setup:
        # The reply is replayed, and the setup has changed since. So later requests must omit the reply's thinking.
        execution.singleton(EarlierThinking).expect_stale(stored)
    # This writes the events of built-in tools that did not fit into the step's append.
    await built_in_tools.finish(request, stored)

    await _register_tool_calls(execution, request, stored, results, is_silent=is_silent)
    return response_of(request, stored)


async def _reject_if_ended(execution: Execution) -> None:
    """Raises `run_ended` if the run has ended. The worker of a shared queue can outlive the run that started it."""
    reason_against_new_steps = execution.open_steps.rejection(None)
    if isinstance(reason_against_new_steps, RunlogError):
        await asyncio.sleep(_REJECTION_DELAY)
        raise RunlogError("run_ended", f"this request belongs to a run that has ended. {ADVICE}")


async def _store_tool_results(execution: Execution, request: ModelRequest, *, is_silent: bool) -> list[SentResult]:
    """Stores the tool results of a request that the conversation lacks. Returns all tool results of the request."""
    scopes = execution.singleton(Scopes)
    scope = scopes.current()
    # Stop expecting the tool calls that the request mentions: they have a result, even if no tool has run.
    scope.calls = [call for call in scope.calls if f'"{call.id}"' not in request.text]
    pairing = execution.singleton(ResultPairing)
    results = results_in(request.wire(request.body).inputs())
    # A tool that sends the conversation to a model must fill in dummy results for open tool calls. Do not store those.
    if not scopes.is_in_tool():
        await pairing.store_results(results, is_silent=is_silent)
    return results


def _describe_prompt(execution: Execution, request: ModelRequest, settings: Settings, attempt: Attempt) -> None:
    """Records the attachments of the prompt and, if the option is set, its instructions."""
    prompt = request.body.get("messages") or request.body.get("input") or request.body.get("contents")
    # The "mark" names the attachments in the step record. Later runs read it to find those that the model rejects.
    attempt.prompt_mark = prompt_mark_of(execution, prompt, request.model) or {"textOnly": True}
    if settings.stores_instructions:
        execution.store_instructions(attempt.name, {"model": request.model, **request.body})


async def _register_tool_calls(
    execution: Execution, request: ModelRequest, stored: StoredReply, results: list[SentResult], *, is_silent: bool
) -> None:
    """Registers a reply's tool calls, so that durable tools and the results in later requests can find them."""
    is_new_reply = stored["background"].get("hasEnded") if "background" in stored else not request.retrieves
    if not is_new_reply:
        return  # the background response is unfinished, or an earlier retrieval has registered its tool calls
    calls_by_log_id = {str(call.id): call for call in calls_in(request, stored)}
    if not calls_by_log_id:
        return
    scopes = execution.singleton(Scopes)
    scopes.call_ids.update(calls_by_log_id)
    execution.singleton(ResultPairing).expect(request.wire(request.body), stored, position_of(results))
    # If a parallel reply has an equal tool call, wait until its tool has begun, so that the two are not mixed up.
    await let_equal_calls_begin(scopes, calls_by_log_id.values())
    scopes.expect(_expected_calls(request, stored, calls_by_log_id, is_silent=is_silent))


def _expected_calls(
    request: ModelRequest, stored: StoredReply, calls_by_log_id: dict[str, Call], *, is_silent: bool
) -> list[ExpectedCall]:
    """Returns a reply's tool calls, each with its id in the log and with the provider's id, which the library sees."""
    # `callIds` overrides the provider's ids. So reading the reply without that field gives the original ids.
    sent_calls = calls_in(request, stored | {"callIds": None}) if "callIds" in stored else calls_by_log_id.values()
    now = time.monotonic()
    reply_identity = object()  # shared by the tool calls of this reply, and by no others
    return [
        ExpectedCall(log_id, sent.id, sent.name, sent.arguments, is_silent, reply_identity, now)
        for log_id, sent in zip(calls_by_log_id, sent_calls, strict=True)
    ]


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
            _record_queued_request(execution, request, stored, is_silent=is_silent)
        return stored
    if request.retrieves:
        stored["background"] = request.retrieves

    # Make the ids of the tool calls unique: first those that the SDK gets, then those in the log.
    _replace_repeated_ids(request.body, stored, attempt.step.key, await execution.singleton(EarlierCalls).all())
    _assign_log_ids(request, stored, execution.singleton(Scopes).call_ids, attempt.step.key)

    # Publish the calls of built-in tools and the other tool calls. `live_events` has published the text already.
    if is_silent:
        return stored
    execution.singleton(ExtraEvents).emit(attempt, exchange.live_events, request, stored)
    for call in calls_in(request, stored):
        attempt.call(str(call.id), call.name, call.arguments)
    return stored | origin


def _record_queued_request(
    execution: Execution, request: ModelRequest, stored: StoredReply, *, is_silent: bool
) -> None:
    """Records the id of a response that the provider has only queued, so that its retrievals are recognized."""
    background: BackgroundResponse = {
        "id": stored["body"].get("id"),
        "model": request.model,
        "isSilent": is_silent,
    }
    stored["background"] = background
    execution.singleton(BackgroundResponses).by_id[background["id"]] = background.copy()


async def _store_built_in_results(execution: Execution, results: list[JsonObject]) -> None:
    """Appends the result events of built-in tools, except for tool calls that have a result."""
    for result in results:
        has_result = execution.has_result_by_call_id.get(result["toolCallId"])
        if not has_result:
            with suppress(RunlogError):  # a parallel request has stored it, or it is too large
                await execution.commit([result])


def _replace_repeated_ids(body: JsonObject, stored: JsonObject, step_key: str, earlier: list[EarlierCall]) -> None:
    """Changes the id of a tool call in the stored reply if the prompt or the reply already uses that id.

    A history must have unique ids, so the prompts of later runs would otherwise differ from those of this one.
    Nothing changes if the provider keeps the conversation, because it then needs its own ids.
    """
    provider_keeps_conversation = any(map(body.get, ("previous_response_id", "conversation", "thread")))
    has_several_choices = body.get("n") not in (None, 1)
    if provider_keeps_conversation or has_several_choices:
        return
    used = [call.get(name) for call, name in _ids_in(body.get("messages") or body.get("input"))]
    # The open tool calls of earlier runs can still get a result, so their ids are in use even if the prompt lacks them.
    used += [without_suffix(call.id) for call in earlier]
    for index, (call, name) in enumerate(_ids_in(stored.get("body") or stored.get("frames"))):
        if call.get(name) and call[name] in used:
            call[name] = f"call_{step_key[:16]}_{index}"
            stored.pop("sent", None)  # this copy of the original stream has the old id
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
    provider_ids = [call.id for call in calls_in(request, stored)]
    ids = []
    for index, provider_id in enumerate(provider_ids):
        preferred = logged_id(provider_id) if isinstance(provider_id, str) else None  # this shortens a long id
        ids.append(preferred if preferred and preferred not in used else f"call_{step_key[:16]}_{index}")
        used.add(ids[-1])
    if ids != provider_ids:
        stored["callIds"] = ids
