"""Finds the tool calls to which the tool results in a request to a model belong, and has the results stored.

The model calls `weather(city="Oslo")`, and `track_reply` records that call. The library runs a plain function, of which
runlog sees nothing. But its next request to the model contains the result "rain". `store_results` pairs that result
with the tracked call, and copies it into the conversation.

Providers repeat or omit ids, so a call also has a *fingerprint*: a text of its name and arguments. A *silent* request
or reply is kept out of the conversation, like one inside a tool.
"""

import json
from typing import NamedTuple

from ..._steps._execution import Execution
from .._api_format import ApiFormat
from .._earlier_replies import earlier_replies
from .._reply_record import StoredReply, stored_calls_in
from .._request_recognition import ModelRequest, api_format_named, digest
from ._earlier_tool_calls import EarlierCalls
from ._tool_argument_similarity import fingerprint_of
from ._tool_result_matching import TrackedCall, match_new_result, match_old_result
from ._tool_result_storing import store_result
from ._tool_results_in_requests import SentResult

_REPLY_OF_EARLIER_RUN = ""  # as the `reply_id` of a tracked call


class _CallKey(NamedTuple):
    reply_id: str | None
    call_id: str
    fingerprint: str


class ResultPairing:
    """The tool calls of one run. Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._calls: dict[_CallKey, TrackedCall] = {}
        self._untracked_replies = earlier_replies(execution.journal)  # for `_track_calls_of_earlier_hosts`

    def track_reply(self, request: ModelRequest, results_in_request: list[SentResult], stored: StoredReply) -> None:
        """Tracks the tool calls of the reply to a request. The library is about to receive that reply."""
        position = position_of(results_in_request)
        for call in _calls_in(stored, request.new_reader()):
            tracked = self._track(call)
            tracked.request_position = position  # so that the results in this request are not paired with the call
            # The library has got the call on this host. That is not so for the calls inside skipped steps.
            tracked.is_delivered = True

    async def store_results(self, results: list[SentResult], *, is_silent: bool) -> None:
        """Stores those tool results of a request that the conversation lacks."""
        if not results:
            return
        self._track_calls_of_earlier_hosts()
        await self._track_calls_of_earlier_runs()
        position = position_of(results)
        unpaired_provider_ids = {call.provider_id for call in self._calls.values() if not call.is_paired}
        for sent in results:
            if sent.is_after_last_reply:
                call = match_new_result(self._calls.values(), sent, position, is_silent=is_silent)
            elif sent.id in unpaired_provider_ids:
                call = match_old_result(self._calls.values(), sent)
            else:
                continue
            # A silent request, such as that of a guardrail, can contain a dummy result for a tool call that has not
            # run yet. So it may give results only to silent tool calls.
            if call and (call.is_silent or not is_silent):
                await store_result(self._execution, call, sent)

    def _track(self, call: TrackedCall) -> TrackedCall:
        """Tracks a tool call unless it is known already, and returns the tracked object."""
        return self._calls.setdefault(_CallKey(call.reply_id, call.id, call.fingerprint), call)

    def _track_calls_of_earlier_hosts(self) -> None:
        """Adds the calls that `track_reply` never gets, because their replies are inside steps that this host skips.

        It does nothing until the replay is over, because the agent may not have reached some of the replies yet.
        """
        if not self._untracked_replies or self._execution.scopes.is_replaying():
            return
        for stored in self._untracked_replies:
            if "background" in stored and not stored["background"].get("hasEnded"):
                continue  # the provider had only queued the request, so there is no reply
            api_format = api_format_named(stored["format"])
            for call in _calls_in(stored, api_format(request={})):
                is_in_conversation = bool(call.reply_id)
                call.is_paired = is_in_conversation and bool(self._execution.has_result_by_call_id.get(call.id))
                self._track(call)
        self._untracked_replies = []

    async def _track_calls_of_earlier_runs(self) -> None:
        """Adds the open tool calls of earlier runs, if this run resumes an interrupt.

        Any other run does not execute those tool calls, so its requests have only placeholders for their results.
        """
        if self._execution.journal.resumes_interrupts:
            for call in await self._execution.singleton(EarlierCalls).all():
                tracked = TrackedCall(
                    id=call.id,
                    provider_id=None,
                    name=call.name,
                    fingerprint=fingerprint_of(call.name, call.arguments),
                    reply_id=_REPLY_OF_EARLIER_RUN,
                    earlier=call,
                )
                self._track(tracked)


def position_of(results: list[SentResult]) -> str | None:
    """Identifies how far a conversation has advanced, by a hash of the number of its tool results and the last one."""
    return digest(json.dumps([len(results), results[-1].result])) if results else None


def _calls_in(stored: StoredReply, parser: ApiFormat) -> list[TrackedCall]:
    return [
        TrackedCall(
            id=log_id,
            provider_id=call.id,
            name=call.name,
            fingerprint=fingerprint_of(call.name, call.arguments),
            reply_id=stored.get("messageId"),
            # `askedAt` is the stored `position_of` the request that has got this reply.
            request_position=stored.get("askedAt"),
        )
        for log_id, call in stored_calls_in(parser, stored)
    ]
