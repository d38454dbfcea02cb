"""Gives a call the result that a later request has for it, unless the step of a tool stores one.

That is the only result of a tool that is not durable, or that cannot tell to which call it belongs.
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
from ._pending_tool_calls import EarlierCall, EarlierCalls
from ._reply_record import sent_calls_in
from ._request import digest, wire_named
from ._step_names import earlier_replies
from ._tool_call_matching import durable_names
from ._tool_results import SentResult, content_of
from ._wire import WireFormat, key_of, objects_in

_MADE_UP = "It may have taken effect all the same: check before making it again."
"""Part of each text that a node puts into a history instead of a result."""


@dataclass
class _Call:
    """A tool call that can get its result from a request."""

    id: str
    """The id in the conversation. `sent_id` is that of the provider."""
    sent_id: str | None
    name: str
    key: str
    reply: str | None
    """The message id of the call's reply. None if readers do not see that reply."""
    request_position: str | None = None
    """The position of the request that has got this call. Another request there cannot have its result."""
    earlier: EarlierCall | None = None
    is_delivered: bool = False
    """Whether the library has got it on this host."""
    is_paired: bool = False
    """Whether a request has had its result."""

    def has_id(self, id: str | None) -> bool:
        if id and self.earlier:
            return logged_id(id) in (self.id, without_suffix(self.id))
        return bool(id) and id == self.sent_id


def position_of(results: list[SentResult]) -> str | None:
    """Returns a digest of how far a request with these results has come."""
    return digest(json.dumps([len(results), results[-1].result])) if results else None


class ResultPairing:
    """The calls to which the requests of one run can give results. Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._calls: dict[tuple[str | None, str, str], _Call] = {}  # by reply, id and key
        self._skipped = earlier_replies(execution.journal)

    def expect(self, wire: WireFormat, stored: JsonObject, request_position: str | None) -> None:
        """Takes the calls of a reply that the library gets."""
        for call in _calls_in(wire, stored):
            known = self._add(call)
            known.request_position, known.is_delivered = request_position, True

    async def store_results(self, results: list[SentResult], *, is_silent: bool) -> None:
        """Stores those results of a request that the conversation lacks."""
        if not results:
            return
        self._add_skipped()
        await self._add_earlier()
        position = position_of(results)
        open_ids = {call.sent_id for call in self._calls.values() if not call.is_paired}
        for sent in results:
            call = self._call_of(sent, position, is_silent) if sent.is_newest or sent.id in open_ids else None
            if call and (call.reply is None or not is_silent):  # a guard can judge a call with a made-up result
                await self._pair(call, sent)

    def _add(self, call: _Call) -> _Call:
        """Returns the call as it was first added."""
        return self._calls.setdefault((call.reply, call.id, call.key), call)

    def _add_skipped(self) -> None:
        """Adds the calls from the steps that this host has skipped. During a replay, some still lie ahead."""
        if not self._skipped or self._execution.scopes.is_replaying():
            return
        for stored in self._skipped:
            is_queued = "background" in stored and not stored["background"].get("hasEnded")
            for call in () if is_queued else _calls_in(wire_named(stored["format"])({}), stored):
                call.is_paired = bool(call.reply and self._execution.calls.get(call.id))
                self._add(call)
        self._skipped = []

    async def _add_earlier(self) -> None:
        """Only a run with a decision continues the calls of earlier runs. Other runs send made-up results for them."""
        if self._execution.journal.has_decisions:
            for call in await self._execution.shared(EarlierCalls).all():
                self._add(_Call(call.id, None, call.name, key_of(call.name, call.arguments), "", earlier=call))

    def _call_of(self, sent: SentResult, position: str | None, is_silent: bool) -> _Call | None:
        """Returns the call of a result, or None if the result is old or fits the calls of several replies.

        Providers repeat ids, or give none.
        """
        id, key = sent.id, sent.key
        if not sent.is_newest:
            calls = [call for call in self._calls.values() if call.has_id(id) and key in (None, call.key)]
            return calls[0] if len(calls) == 1 and not calls[0].is_paired else None
        calls = [
            call
            for call in self._calls.values()
            if call.has_id(id) or (call.key == key and not (id and call.sent_id))  # libraries invent and drop ids
        ]
        calls = _preferring(calls, lambda call: call.has_id(id))
        calls = _preferring(calls, lambda call: call.key == key)
        calls = _preferring(calls, lambda call: (call.reply is None) == is_silent)
        calls = [call for call in calls if not call.is_paired and call.request_position != position]
        calls = _preferring(calls, lambda call: call.is_delivered)
        return calls[0] if len({call.reply for call in calls}) == 1 else None

    async def _pair(self, call: _Call, sent: SentResult) -> None:
        """Stores a result for its call, unless an interrupt is open or a step will give the result."""
        execution, content = self._execution, content_of(sent.result)
        if call.earlier and self._is_from_history({call.id, sent.id or call.id}, content):
            return
        call.is_paired = True
        if call.reply is None or self._has_open_interrupt(call) or self._has_working_step(call):
            return
        is_denied = bool(call.earlier and call.earlier.interrupt_state in ("denied", "cancelled"))
        key = f"result {call.id}"
        if not execution.calls.get(call.id) and not execution.held_run.is_read_only:
            metadata = None
            if is_denied:
                metadata = {"denied": True}
            elif sent.result.has_failed:
                metadata = {"failed": True}
            execution.journal.published_keys.add(key)
            await self._store(result_event(call.id, content, metadata), key)
        is_durable = call.name in durable_names or call.id in execution.begun_calls  # the program has declined the call
        if key in execution.journal.published_keys and not is_denied and not is_durable:
            advice = "Outside a step, it runs again after a crash. Wrap it in durable_tool or run.tool"
            warn_once("the tool %s is not durable. %s", call.name, advice, about=call.name)

    async def _store(self, result: JsonObject, key: str) -> None:
        """The record tells a later host that no step has given this result."""
        try:
            await self._execution.commit([result], {"shown": key})
        except RunlogError as error:
            if error.code not in REJECTIONS:
                raise
            if error.code == "too_large":
                warn_once("the result of a tool is too large for the conversation, so its call has none")

    def _is_from_history(self, ids: set[str], content: object) -> bool:
        """Until the tool of an earlier call has run, a history has an old denial or a made-up result for it."""
        messages = objects_in(self._execution.branch["messages"])
        known = [one.get("content") for one in messages if one.get("toolCallId") in ids]
        return _MADE_UP in str(content) or content in known

    def _has_open_interrupt(self, call: _Call) -> bool:
        if call.earlier and call.earlier.interrupt_state in ("pending", "expired", "closed"):
            return True
        named = (note["interrupt"].get("toolCallId") for note in self._execution.notes if "interrupt" in note)
        return any(id and (id == call.id or call.has_id(id)) for id in named)

    def _has_working_step(self, call: _Call) -> bool:
        """Returns whether the step of a tool will give the result. One that the library has cancelled will not."""
        execution, step = self._execution, f"/tool:{escape(call.id)}#"
        if execution.calls.get(call.id):
            return False
        if (call.earlier and call.earlier.has_begun) or any(step in f"/{name}" for name in execution.callers):
            return True
        begun = (name for name in execution.journal.begun if step in f"/{name}")
        return call.id not in execution.begun_calls and any(name not in execution.journal.cancelled for name in begun)


def _calls_in(wire: WireFormat, stored: JsonObject) -> list[_Call]:
    reply, request_position = stored.get("messageId"), stored.get("askedAt")
    return [
        _Call(id, call.id, call.name, key_of(call.name, call.arguments), reply, request_position)
        for id, call in sent_calls_in(wire, stored)
    ]


def _preferring(calls: list[_Call], is_better: Callable[[_Call], bool]) -> list[_Call]:
    """Returns the better calls, or all if there are none."""
    return [*filter(is_better, calls)] or calls
