"""Stores the results of tool calls that no step has stored, by copying them from the next model request.

Normally the step of a durable tool writes its result to the conversation. A tool that is not durable has no step, and
a durable tool cannot always identify its tool call. But the library sends each result to the model in a later request.
This module finds the tool call of such a result ("pairs" the two), and stores the result.

Ids are not enough for that: providers repeat or omit them, and libraries invent or drop them. So tool calls are also
compared by their fingerprint, which is the tool's name with its arguments. A reply or a request is "silent" if it is
kept out of the conversation, like a model call inside a tool.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass

from .._api_types import JsonObject
from .._call_ids import logged_id, without_suffix
from .._errors import RunlogError
from .._events import result_event
from .._lease._run_writer import REJECTIONS
from .._steps._execution import Execution
from .._steps._scope import escape
from .._warnings import warn_once
from ._calls_of_earlier_runs import EarlierCall, EarlierCalls
from ._reply_record import sent_calls_in
from ._request_recognition import digest, wire_named
from ._step_names import earlier_replies
from ._tool_call_matching import durable_names
from ._tool_results_in_requests import SentResult, content_of
from ._wire import WireFormat, key_of, objects_in

_PLACEHOLDER_TEXT = "It may have taken effect all the same: check before making it again."
"""When a node builds a prompt, it fills each missing tool result with a placeholder that contains this sentence."""


@dataclass
class _Call:
    """A tool call that can get its result from a request."""

    id: str
    """The id of the tool call in the conversation."""
    sent_id: str | None
    """The id that the provider gave the tool call, if any."""
    name: str
    fingerprint: str
    reply_id: str | None
    """The id of the assistant message with the tool call.

    None for a silent reply, and "" for an earlier run's reply.
    """
    request_position: str | None = None
    """`position_of` the request whose reply has the tool call. A repeat of that request cannot contain the result."""
    earlier: EarlierCall | None = None
    """Set if the tool call was made in an earlier run."""
    is_delivered: bool = False
    """Whether the library has received the tool call on this host. False if this host skipped the model step."""
    is_paired: bool = False
    """Whether the result of the tool call has been found."""

    def has_id(self, id: str | None) -> bool:
        """Returns whether an id in a request refers to this tool call."""
        if id and self.earlier:
            return logged_id(id) in (self.id, without_suffix(self.id))
        return bool(id) and id == self.sent_id


def position_of(results: list[SentResult]) -> str | None:
    """Identifies how far a conversation has advanced, by a hash of the number of its tool results and the last one."""
    return digest(json.dumps([len(results), results[-1].result])) if results else None


class ResultPairing:
    """Tracks the tool calls of one run, and pairs results with them. Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._calls: dict[tuple[str | None, str, str], _Call] = {}  # by reply id, id and fingerprint
        self._earlier_replies = earlier_replies(execution.journal)

    def expect(self, wire: WireFormat, stored: JsonObject, request_position: str | None) -> None:
        """Registers the tool calls of a stored reply that the library is about to receive."""
        for call in _calls_in(wire, stored):
            known = self._add(call)
            known.request_position = request_position
            known.is_delivered = True

    async def store_results(self, results: list[SentResult], *, is_silent: bool) -> None:
        """Stores those tool results of a request that the conversation lacks."""
        if not results:
            return
        self._add_calls_of_skipped_steps()
        await self._add_calls_of_earlier_runs()
        position = position_of(results)
        open_ids = {call.sent_id for call in self._calls.values() if not call.is_paired}
        for sent in results:
            if sent.is_newest:  # no reply follows it in the request
                call = self._match_new_result(sent, position, is_silent)
            elif sent.id in open_ids:
                call = self._match_old_result(sent)
            else:
                continue
            # A silent request, such as that of a guardrail, can contain a dummy result for a tool call that has not
            # run yet. So it may give results only to the tool calls of silent replies.
            if call and (call.reply_id is None or not is_silent):
                await self._pair(call, sent)

    def _add(self, call: _Call) -> _Call:
        """Registers a tool call unless it is known already, and returns the registered object."""
        return self._calls.setdefault((call.reply_id, call.id, call.fingerprint), call)

    def _add_calls_of_skipped_steps(self) -> None:
        """Registers the tool calls of the replies that earlier hosts have stored.

        This host never sees a reply inside a finished step, because it skips that step. The method does nothing until
        the replay is over, because the agent may not have reached some of the replies yet.
        """
        if not self._earlier_replies or self._execution.scopes.is_replaying():
            return
        for stored in self._earlier_replies:
            if "background" in stored and not stored["background"].get("hasEnded"):
                continue  # the provider had only queued the request, so there is no reply
            for call in _calls_in(wire_named(stored["format"])({}), stored):
                # `execution.has_result_by_call_id` says for each published tool call whether it has a result.
                call.is_paired = bool(call.reply_id and self._execution.has_result_by_call_id.get(call.id))
                self._add(call)
        self._earlier_replies = []

    async def _add_calls_of_earlier_runs(self) -> None:
        """Registers the open tool calls of earlier runs, if this run resumes an interrupt.

        Any other run does not execute those tool calls, so its requests have only placeholders for their results.
        """
        if self._execution.journal.has_decisions:
            for call in await self._execution.singleton(EarlierCalls).all():
                fingerprint = key_of(call.name, call.arguments)
                self._add(_Call(call.id, None, call.name, fingerprint, reply_id="", earlier=call))

    def _match_old_result(self, sent: SentResult) -> _Call | None:
        """Returns the tool call for a result that the model has already replied to. The match must be unique."""
        id, fingerprint = sent.id, sent.key
        calls = [call for call in self._calls.values() if call.has_id(id) and fingerprint in (None, call.fingerprint)]
        return calls[0] if len(calls) == 1 and not calls[0].is_paired else None

    def _match_new_result(self, sent: SentResult, position: str | None, is_silent: bool) -> _Call | None:
        """Returns the tool call for a result at the end of a request, or None if calls of several replies match."""
        id, fingerprint = sent.id, sent.key

        def is_candidate(call: _Call) -> bool:
            both_have_ids = bool(id and call.sent_id)
            return call.has_id(id) or (call.fingerprint == fingerprint and not both_have_ids)

        calls = [call for call in self._calls.values() if is_candidate(call)]
        # Narrow the candidates by the strongest evidence first: the id, the fingerprint, and then whether the reply
        # is silent like the request.
        calls = _preferring(calls, lambda call: call.has_id(id))
        calls = _preferring(calls, lambda call: call.fingerprint == fingerprint)
        calls = _preferring(calls, lambda call: (call.reply_id is None) == is_silent)
        # Drop the tool calls that have their result, and those that the model made only after it saw this result.
        calls = [call for call in calls if not call.is_paired and call.request_position != position]
        # The library can have run only the tool calls that it has received.
        calls = _preferring(calls, lambda call: call.is_delivered)
        return calls[0] if len({call.reply_id for call in calls}) == 1 else None

    async def _pair(self, call: _Call, sent: SentResult) -> None:
        """Stores a result for its call, unless an interrupt is open or a step will give the result."""
        execution = self._execution
        content = content_of(sent.result)
        if call.earlier and self._is_from_history({call.id, sent.id or call.id}, content):
            return
        call.is_paired = True
        is_silent = call.reply_id is None  # then the conversation has no tool call that could get the result
        if is_silent or self._has_open_interrupt(call) or self._has_working_step(call):
            return

        is_denied = bool(call.earlier and call.earlier.interrupt_state in ("denied", "cancelled"))
        # `published_keys` has this key if any host has copied the result from a request.
        result_key = f"result {call.id}"
        has_result = execution.has_result_by_call_id.get(call.id)
        # A read-only host only checks a replay, and writes nothing.
        if not has_result and not execution.held_run.is_read_only:
            metadata = None
            if is_denied:
                metadata = {"denied": True}
            elif sent.result.has_failed:
                metadata = {"failed": True}
            execution.journal.published_keys.add(result_key)
            await self._store(result_event(call.id, content, metadata), result_key)

        # Warn if the tool ran without a step. A durable tool also gets here if the program has declined to run the
        # tool call. That needs no warning.
        is_durable = call.name in durable_names or call.id in execution.begun_calls
        if result_key in execution.journal.published_keys and not is_denied and not is_durable:
            advice = "Outside a step, it runs again after a crash. Wrap it in durable_tool or run.tool"
            warn_once("the tool %s is not durable. %s", call.name, advice, about=call.name)

    async def _store(self, result: JsonObject, key: str) -> None:
        """Appends a result event.

        The field `shown` tells later hosts that the result came from a request, not a step.
        """
        try:
            await self._execution.commit([result], {"shown": key})
        except RunlogError as error:
            # If the log rejects the event, the tool call stays as it is, and the model request still goes out.
            if error.code not in REJECTIONS:
                raise
            if error.code == "too_large":
                warn_once("the result of a tool is too large for the conversation, so its call has none")

    def _is_from_history(self, ids: set[str], content: object) -> bool:
        """Returns whether a result only repeats what `history_for` supplied: a placeholder or an old denial."""
        messages = objects_in(self._execution.branch["messages"])
        known = [one.get("content") for one in messages if one.get("toolCallId") in ids]
        return _PLACEHOLDER_TEXT in str(content) or content in known

    def _has_open_interrupt(self, call: _Call) -> bool:
        """Returns whether the tool call has an interrupt that this run does not decide on, or has just raised."""
        if call.earlier and call.earlier.interrupt_state in ("pending", "expired", "closed"):
            return True
        raised = (note["interrupt"] for note in self._execution.notes if "interrupt" in note)
        call_ids = (interrupt.get("toolCallId") for interrupt in raised)
        return any(id and (id == call.id or call.has_id(id)) for id in call_ids)

    def _has_working_step(self, call: _Call) -> bool:
        """Returns whether a tool's step will store the result. A step that the library has cancelled will not."""
        execution = self._execution
        step = f"/tool:{escape(call.id)}#"  # a part of the step's full name, which is `SCOPE/tool:ID#NUMBER`
        has_result = execution.has_result_by_call_id.get(call.id)
        if has_result:
            return False
        # The step began in an earlier run, or code on this host is waiting for it (`callers` has the open steps).
        if (call.earlier and call.earlier.has_begun) or any(step in f"/{name}" for name in execution.tasks_around_step):
            return True
        # The step began on an earlier host, and this host has yet to continue it.
        begun = (name for name in execution.journal.attempt_counts if step in f"/{name}")
        return call.id not in execution.begun_calls and any(name not in execution.journal.cancelled for name in begun)


def _calls_in(wire: WireFormat, stored: JsonObject) -> list[_Call]:
    """Returns the tool calls of a stored reply."""
    reply_id = stored.get("messageId")  # a silent reply has none
    request_position = stored.get("askedAt")
    return [
        _Call(id, call.id, call.name, key_of(call.name, call.arguments), reply_id, request_position)
        for id, call in sent_calls_in(wire, stored)
    ]


def _preferring(calls: list[_Call], is_better: Callable[[_Call], bool]) -> list[_Call]:
    """Returns the better calls, or all if there are none."""
    return [*filter(is_better, calls)] or calls
