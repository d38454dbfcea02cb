"""Tracks the tool calls of a run, and pairs them with the tool results in later requests to a model.

Normally the step of a durable tool writes its result to the conversation. A tool that is not durable has no step, and
a durable tool cannot always identify its tool call. But the library sends each result to the model in a later request,
from which it can be copied. A model call is "silent" if it is kept out of the conversation, like one inside a tool.

A tool call has two ids: `id` in the conversation, and `sent_id` from the provider, which can be missing. So results are
also matched by the call's *fingerprint*, a text of its name and arguments. A call `is_paired` once its result is found.
"""

import json

from .._steps._execution import Execution
from ._api_format import ApiFormat
from ._earlier_tool_calls import EarlierCalls
from ._reply_record import StoredReply, stored_calls_in
from ._request_recognition import api_format_named, digest
from ._step_names import earlier_replies
from ._tool_argument_similarity import fingerprint_of
from ._tool_result_matching import TrackedCall, match_new_result, match_old_result
from ._tool_result_storing import store_result
from ._tool_results_in_requests import SentResult


class ResultPairing:
    """The tool calls of one run. Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._calls: dict[tuple[str | None, str, str], TrackedCall] = {}  # by reply id, id and fingerprint
        # The stored replies of earlier hosts, until `_track_calls_of_skipped_steps` adds their calls to `_calls`.
        self._untracked_replies = earlier_replies(execution.journal)

    def expect(self, new_reader: ApiFormat, stored: StoredReply, request_position: str | None) -> None:
        """Registers the tool calls of a stored reply that the library is about to receive.

        `new_reader` is a fresh parser for the reply's format. `request_position` says how far the conversation was in
        the request that has got this reply. It is a hash of that request's tool results (see `position_of`).
        """
        for call in _calls_in(new_reader, stored):
            tracked = self._track(call)
            tracked.request_position = request_position
            tracked.is_delivered = True  # `match_new_result` prefers the calls that the library has received

    async def store_results(self, results: list[SentResult], *, is_silent: bool) -> None:
        """Stores those tool results of a request that the conversation lacks."""
        if not results:
            return
        self._track_calls_of_skipped_steps()
        await self._track_calls_of_earlier_runs()
        position = position_of(results)
        # The provider's ids of the tool calls whose results have not been found yet.
        open_ids = {call.sent_id for call in self._calls.values() if not call.is_paired}
        for sent in results:
            if sent.is_after_last_reply:
                call = match_new_result(self._calls.values(), sent, position, is_silent=is_silent)
            elif sent.id in open_ids:
                call = match_old_result(self._calls.values(), sent)
            else:
                continue
            # A silent request, such as that of a guardrail, can contain a dummy result for a tool call that has not
            # run yet. So it may give results only to silent tool calls.
            if call and (call.is_silent or not is_silent):
                await store_result(self._execution, call, sent)

    def _track(self, call: TrackedCall) -> TrackedCall:
        """Registers a tool call unless it is known already, and returns the registered object."""
        return self._calls.setdefault((call.reply_id, call.id, call.fingerprint), call)

    def _track_calls_of_skipped_steps(self) -> None:
        """Registers the tool calls of the replies that earlier hosts have stored.

        This host never sees a reply inside a finished step, because it skips that step. The method does nothing until
        the replay is over, because the agent may not have reached some of the replies yet.
        """
        if not self._untracked_replies or self._execution.scopes.is_replaying():
            return
        for stored in self._untracked_replies:
            if "background" in stored and not stored["background"].get("hasEnded"):
                continue  # the provider had only queued the request, so there is no reply
            api_format = api_format_named(stored["format"])
            for call in _calls_in(api_format(request={}), stored):
                # A silent reply has no `reply_id`, and the conversation has no results for its tool calls.
                call.is_paired = bool(call.reply_id and self._execution.has_result_by_call_id.get(call.id))
                self._track(call)
        self._untracked_replies = []

    async def _track_calls_of_earlier_runs(self) -> None:
        """Registers the open tool calls of earlier runs, if this run resumes an interrupt.

        Any other run does not execute those tool calls, so its requests have only placeholders for their results.
        """
        if self._execution.journal.has_decisions:
            for call in await self._execution.singleton(EarlierCalls).all():
                fingerprint = fingerprint_of(call.name, call.arguments)
                # The empty `reply_id` stands for a reply of an earlier run. None would mean a silent reply.
                self._track(TrackedCall(call.id, None, call.name, fingerprint, reply_id="", earlier=call))


def position_of(results: list[SentResult]) -> str | None:
    """Identifies how far a conversation has advanced, by a hash of the number of its tool results and the last one."""
    return digest(json.dumps([len(results), results[-1].result])) if results else None


def _calls_in(new_reader: ApiFormat, stored: StoredReply) -> list[TrackedCall]:
    return [
        TrackedCall(
            id=log_id,
            sent_id=call.id,
            name=call.name,
            fingerprint=fingerprint_of(call.name, call.arguments),
            reply_id=stored.get("messageId"),
            request_position=stored.get("askedAt"),
        )
        for log_id, call in stored_calls_in(new_reader, stored)
    ]
