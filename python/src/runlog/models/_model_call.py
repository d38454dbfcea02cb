"""Runs one HTTP request to a model as a step, whose value is the reply.

1. The tool results in the request are stored, if the conversation lacks them.
2. The step fetches the reply. If an earlier host has finished the step, nothing is sent.
3. The reply's tool calls are registered, so that a durable tool can find the tool call for which it runs.

A "silent" reply is stored, but kept out of the conversation. The "extras" of a reply are its calls of the provider's
built-in tools, its sources and its files. A tool call has two ids: the provider's, and the one in the log, which must
be unique. `execution.singleton(SomeClass)` returns the run's only instance of that class.

With `background: true`, OpenAI responds at once with the status "queued". The program then asks again and again whether
this "background response" has ended. Each such request is a "poll", and has `request.polled_response`.
"""

import asyncio
import time
from dataclasses import dataclass

from .._errors import RunlogError
from .._rejected_attachments import prompt_mark_of
from .._retry import Backoff
from .._run import Run
from .._step import Attempt, Step
from .._steps._execution import Execution
from .._steps._function_step import StepOptions, perform
from ._anthropic import AnthropicFormat
from ._api_format import ToolCall
from ._built_in_tool_events import ExtraEvents
from ._calling_run import ADVICE
from ._expected_tool_calls import ExpectedCall, let_equal_calls_begin
from ._failures import SdkResponse
from ._reply_fetcher import Send, fetch_reply
from ._reply_rebuilding import response_of
from ._reply_record import StoredReply, calls_in
from ._request_recognition import ModelRequest
from ._scope_state import ScopeStates
from ._stale_thinking import EarlierThinking, setup_digest_of
from ._tool_result_pairing import ResultPairing, position_of
from ._tool_results_in_requests import SentResult, results_in

_REJECTION_DELAY = 0.02  # seconds before `run_ended`. A loop that catches it must not block the host


@dataclass(frozen=True)
class Settings:
    """The options of a transport."""

    backoff: Backoff
    timeout: float | None
    is_silent: bool
    stores_instructions: bool


async def respond(run: Run, request: ModelRequest, settings: Settings, send: Send) -> SdkResponse:
    """Returns the response to a request, from a stored step or a new one. Call this in the host's event loop."""
    await _reject_if_ended(run._execution)
    call = _ModelCall(run._execution, request, settings, send)
    await call.store_tool_results()
    stored = await call.perform_step()
    await call.register_tool_calls(stored)
    return response_of(request, stored)


async def _reject_if_ended(execution: Execution) -> None:
    """Raises `run_ended` if the run has ended. The worker of a shared queue can outlive the run that started it."""
    # `rejection` returns a RunlogError once the agent has returned. Its argument, the outer step, is left out here.
    reason_against_new_steps = execution.open_steps.rejection(None)
    if isinstance(reason_against_new_steps, RunlogError):
        await asyncio.sleep(_REJECTION_DELAY)
        raise RunlogError("run_ended", f"this request belongs to a run that has ended. {ADVICE}")


class _ModelCall:
    """One request, in the scope of the code that sends it."""

    def __init__(self, execution: Execution, request: ModelRequest, settings: Settings, send: Send) -> None:
        self._execution, self._request, self._settings, self._send = execution, request, settings, send
        self._scopes = execution.singleton(ScopeStates)
        self._scope = self._scopes.current()
        self._extra_events = execution.singleton(ExtraEvents)
        self._tool_results: list[SentResult] = []
        if request.polled_response:  # a poll is silent if the request that began its response was
            self._is_silent = request.polled_response["isSilent"]
        else:
            self._is_silent = settings.is_silent or self._scopes.is_in_tool()

    async def store_tool_results(self) -> None:
        """Stores the tool results of the request that the conversation lacks."""
        scope, request = self._scope, self._request
        # Stop expecting the tool calls that the request mentions: they have a result, even if no tool has run.
        scope.expected_calls = [call for call in scope.expected_calls if f'"{call.id}"' not in request.text]
        pairing = self._execution.singleton(ResultPairing)
        self._tool_results = results_in(request.new_reader().conversation())
        # A tool that sends the conversation to a model must fill in dummy results for the open tool calls.
        if not self._scopes.is_in_tool():
            await pairing.store_results(self._tool_results, is_silent=self._is_silent)

    async def perform_step(self) -> StoredReply:
        """Returns the reply, from the provider or from the step record of an earlier host."""
        # Anthropic's thinking is valid only with the same "setup": the system prompt and the tools.
        setup = setup_digest_of(self._request.body) if self._request.api_format is AnthropicFormat else None

        async def call_model(step: Step) -> StoredReply:
            stored = await self._run_attempt(attempt=step._work)
            return stored | {"signedWith": setup} if setup else stored

        options = StepOptions(backoff=self._settings.backoff, timeout=self._settings.timeout)
        stored: StoredReply = await perform(self._execution, await self._step_name(), call_model, options)
        if stored.get("signedWith") != setup:
            # The reply is replayed, and the setup has changed since. So later requests must omit the reply's thinking.
            self._execution.singleton(EarlierThinking).expect_stale(stored)
        # Large extras do not fit into the append of the step record, so they follow it now.
        await self._extra_events.write_deferred(self._request, stored)
        return stored

    async def register_tool_calls(self, stored: StoredReply) -> None:
        """Registers the reply's tool calls, so that durable tools and the results in later requests can find them."""
        if not self._is_new_reply(stored):
            return
        call_by_log_id = {str(call.id): call for call in calls_in(self._request, stored)}
        if not call_by_log_id:
            return
        self._scopes.used_call_ids.update(call_by_log_id)
        pairing = self._execution.singleton(ResultPairing)
        pairing.expect(self._request.new_reader(), stored, position_of(self._tool_results))
        # Parallel agents can get equal tool calls, and a tool could take the call of the wrong agent. So wait until
        # the tools of earlier equal calls have begun.
        await let_equal_calls_begin(call_by_log_id.values(), self._scopes.free_calls)
        self._scopes.expect(self._expected_calls(stored, call_by_log_id))

    async def _step_name(self) -> str:
        """The name comes from hashes of the request, so a new host finds the stored reply to the same request."""
        try:
            return await self._scope.model_step_names.name_for(self._request.digests)
        except RunlogError as error:
            raise self._execution.fail(error) from None

    async def _run_attempt(self, attempt: Attempt) -> StoredReply:
        request = self._request
        attempt.is_model_call = True  # so that requests inside it get no steps of their own
        # The program runs some built-in tools itself, such as a shell. Their results come with the next request.
        await self._extra_events.store_results_in(request.body)
        if not request.polled_response:
            self._record_prompt(attempt)
        reply = await fetch_reply(self._execution, request, attempt, self._send, is_silent=self._is_silent)
        stored = reply | attempt.prompt_mark  # the fields that `_record_prompt` has set
        is_published = "messageId" in stored  # the reply is in the conversation
        if self._tool_results and is_published and calls_in(request, stored):
            # Store how far the conversation had advanced. A later host then knows that the tool results in this
            # request are older than the reply's tool calls, and so cannot belong to them.
            stored["askedAt"] = position_of(self._tool_results)
        return stored

    def _record_prompt(self, attempt: Attempt) -> None:
        """Records the attachments of the prompt and, if the option is set, its instructions."""
        body, model = self._request.body, self._request.model
        prompt = body.get("messages") or body.get("input") or body.get("contents")
        # The "mark" names the attachments in the step record. Later runs read it to find those that the model rejects.
        attempt.prompt_mark = prompt_mark_of(self._execution, prompt, model) or {"textOnly": True}
        if self._settings.stores_instructions:
            self._execution.store_instructions(attempt.name, {"model": model, **body})

    def _is_new_reply(self, stored: StoredReply) -> bool:
        """Returns whether this step has brought the model's reply, so that its tool calls must be registered.

        Of all requests for one background response, that is only the first one that finds it ended.
        """
        if "background" in stored:
            return bool(stored["background"].get("hasEnded"))
        return not self._request.polled_response

    def _expected_calls(self, stored: StoredReply, call_by_log_id: dict[str, ToolCall]) -> list[ExpectedCall]:
        """Returns the tool calls, each with its id in the log and with the provider's id, which the library sees."""
        provider_calls = [*call_by_log_id.values()]
        if "callIds" in stored:  # the log has other ids than the provider, so read the calls again without them
            provider_calls = calls_in(self._request, stored | {"callIds": None})
        now = time.monotonic()
        reply_identity = object()  # shows which calls come from the same reply
        return [
            ExpectedCall(log_id, call.id, call.name, call.arguments, self._is_silent, reply_identity, now)
            for log_id, call in zip(call_by_log_id, provider_calls, strict=True)
        ]
