"""Runs one HTTP request to a model as a step, whose value is the reply.

A library has run the tool `weather`, and sends its result "rain" to the model, which replies with a call of `order`:

1. "rain" is copied into the conversation, unless the tool's own step has stored it.
2. The step fetches and stores the reply. If an earlier host has finished the step, nothing is sent.
3. The call of `order` is registered, so that its tool and its result can find it.

`execution.singleton(SomeClass)` returns the run's only instance of that class.
"""

import asyncio
from dataclasses import dataclass

from .._errors import RunlogError, StepFailed
from .._records._failures import failed_steps_in
from .._rejected_attachments import prompt_mark_of
from .._retry import Backoff
from .._run import Run
from .._step import Attempt, Step
from .._steps._execution import Execution
from .._steps._function_step import StepOptions, run_step
from ._built_in_tool_events import ExtraEvents
from ._calling_run import ADVICE
from ._failures import SdkResponse
from ._providers._anthropic import AnthropicFormat
from ._providers._stale_thinking import EarlierThinking
from ._providers._thinking_digests import setup_digest_of
from ._reply_fetcher import Send, fetch_reply
from ._reply_rebuilding import response_of
from ._reply_record import StoredReply, calls_in
from ._request_recognition import ModelRequest
from ._scope_state import ScopeStates
from ._tools._copied_results import CopiedResults
from ._tools._skipped_call_check import SkippedCallCheck
from ._tools._tool_call_registration import register_tool_calls
from ._tools._tool_result_pairing import ResultPairing, position_of
from ._tools._tool_results_in_requests import SentResult, results_in

_REJECTION_DELAY = 0.02  # seconds before `run_ended`. A loop that catches it must not block the host


@dataclass(frozen=True)
class Settings:
    """The options of a transport."""

    backoff: Backoff
    timeout: float | None
    is_silent: bool
    """Whether replies are only stored in their steps, and kept out of the conversation."""
    stores_instructions: bool
    may_repeat: frozenset[str]
    """The tools that are not durable, and that a new host may run again."""


async def respond(run: Run, request: ModelRequest, settings: Settings, send: Send) -> SdkResponse:
    """Returns the response to a request, from a stored step or a new one. Call this in the host's event loop."""
    if _has_agent_returned(run._execution):  # the worker of a shared queue can outlive the run that started it
        await asyncio.sleep(_REJECTION_DELAY)
        raise RunlogError("run_ended", f"this request belongs to a run that has ended. {ADVICE}")
    return await _ModelCall(run._execution, request, settings, send).respond()


def _has_agent_returned(execution: Execution) -> bool:
    # That is the only reason for which new steps are rejected with a RunlogError. The others cause a CancelledError.
    return isinstance(execution.open_steps.rejection(outer=None), RunlogError)


class _ModelCall:
    """One request, in the scope of the code that sends it."""

    def __init__(self, execution: Execution, request: ModelRequest, settings: Settings, send: Send) -> None:
        self._execution, self._request, self._settings, self._send = execution, request, settings, send
        self._scopes = execution.singleton(ScopeStates)
        self._scope = self._scopes.current()
        self._extra_events = execution.singleton(ExtraEvents)  # for built-in tools, sources and files in replies
        self._tool_results: list[SentResult] = []  # those in the request
        self._copied_results = execution.singleton(CopiedResults)
        self._attempted_step: str | None = None  # the step's full name, unless this host only replays its outcome
        if request.polled_response:
            # The request has no prompt. It polls for a reply that OpenAI computes in the background, and is silent if
            # the request with the prompt was.
            self._is_silent = request.polled_response["isSilent"]
        else:
            self._is_silent = settings.is_silent or self._scopes.is_in_tool()

    async def respond(self) -> SdkResponse:
        await self._store_tool_results()
        stored = await self._perform_step()
        if "messageId" in stored:  # the reply is in the conversation
            await self._guard_tool_calls(stored)
        await register_tool_calls(self._execution, self._request, self._tool_results, stored, is_silent=self._is_silent)
        return response_of(self._request, stored)

    async def _guard_tool_calls(self, stored: StoredReply) -> None:
        """Has the run fail if a tool of a replayed reply would run twice, or if one of the last reply never runs."""
        if self._attempted_step:
            self._execution.singleton(SkippedCallCheck).last_reply = (self._attempted_step, stored)
        else:
            calls = calls_in(self._request, stored)
            await self._copied_results.check_calls(calls, self._request.body, self._settings.may_repeat)

    async def _store_tool_results(self) -> None:
        scope, request = self._scope, self._request
        # Stop expecting the tool calls that the request mentions: they have a result, even if no tool has run.
        scope.expected_calls = [call for call in scope.expected_calls if f'"{call.id}"' not in request.text]
        pairing = self._execution.singleton(ResultPairing)
        self._tool_results = results_in(request.new_reader().conversation())
        # A tool that sends the conversation to a model fills in dummy results for the open tool calls. Skip those.
        if not self._scopes.is_in_tool():
            await pairing.store_results(self._tool_results, is_silent=self._is_silent)

    async def _perform_step(self) -> StoredReply:
        """Returns the reply, from the provider or from the step record of an earlier host."""
        # Anthropic's thinking is valid only with the same "setup": the system prompt and the tools.
        setup = setup_digest_of(self._request.body) if self._request.api_format is AnthropicFormat else None

        async def call_model(step: Step) -> StoredReply:
            stored = await self._run_attempt(attempt=step._work)
            return stored | {"signedWith": setup} if setup else stored

        options = StepOptions(backoff=self._settings.backoff, timeout=self._settings.timeout)
        try:
            stored: StoredReply = await run_step(self._execution, await self._step_name(), call_model, options)
        except StepFailed as failure:
            if not self._is_silent:  # the run fails if nothing follows this call
                self._execution.add_note({"failedCall": failed_steps_in(failure)[0]})
            raise
        if stored.get("signedWith") != setup:
            # The reply is replayed, and the setup has changed since. So later requests must omit the reply's thinking.
            self._execution.singleton(EarlierThinking).mark_stale(stored)
        # Large extra events do not fit into the append of the step record, so they follow it now.
        await self._extra_events.write_deferred(self._request, stored)
        return stored

    async def _step_name(self) -> str:
        """Returns the name of the recorded step that fits the request, or a new name. If it diverges, the run fails."""
        try:
            return await self._scope.model_step_names.name_for(self._request.digests)
        except RunlogError as error:
            raise self._execution.fail(error) from None

    async def _run_attempt(self, attempt: Attempt) -> StoredReply:
        request, self._attempted_step = self._request, attempt.name
        attempt.is_model_call = True  # so that requests inside it get no steps of their own
        # The program runs some built-in tools itself, such as a shell. Their results come with the next request.
        await self._extra_events.store_results_in(request.body)
        if not request.polled_response:
            self._record_prompt(attempt)
        reply = await fetch_reply(self._execution, request, attempt, self._send, is_silent=self._is_silent)
        stored = reply | attempt.prompt_mark  # the fields that `_record_prompt` has set
        is_in_conversation = "messageId" in stored
        if is_in_conversation:
            self._execution.singleton(SkippedCallCheck).note_open_calls(attempt, stored)
        if self._tool_results and is_in_conversation and calls_in(request, stored):
            # This tells a later host that "rain" is older than the call of `order`, and so cannot be its result.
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
