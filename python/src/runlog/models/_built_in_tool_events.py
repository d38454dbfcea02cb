"""Writes the extras of a reply into the log: the calls of built-in tools, sources and files (`_built_in_tools`).

An append has room for only one large event, and that is the record. So pictures and other large extras follow it, each
in its own append. The next host stores those that are missing.
"""

import re
from typing import Any

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import as_text, call_events, result_event, to_text
from .._step import Attempt
from .._steps._execution import Execution
from ._built_in_tools import Extra, extras_of
from ._live_events import LiveEvents
from ._pending_tool_calls import EarlierCalls
from ._reply_record import calls_in, wire_of
from ._request import ModelRequest
from ._scopes import Scopes
from ._step_names import earlier_replies
from ._wire import objects_in

_MAX_CHARACTERS, _MAX_EVENTS = 100_000, 300  # of the extras that share the append of the record
_RESULT_TYPE = re.compile("(?<!function_call)(?<!custom_tool_call)_(output|response)$")
_BUILT_IN = {"providerTool": True}


class ExtraEvents:
    """The extras of one run.

    A `position` has the index of an extra in its reply (`at`), and its `messageId` and `callId` in the conversation.
    """

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        pairs = [pair for reply in earlier_replies(execution.journal) for pair in reply.get("openCalls", ())]
        self._open_calls = {str(sent_id): id for sent_id, id in pairs}
        """The ids of the calls without a result, by those of the provider."""

    def emit(self, attempt: Attempt, live_events: LiveEvents, request: ModelRequest, stored: JsonObject) -> None:
        """Adds the extras of a reply to its attempt.

        Those that must follow the record are listed in `stored["late"]`.
        """
        taken = self._execution.shared(Scopes).call_ids
        characters = count = 0
        for at, extra in enumerate(extras_of(wire_of(request, stored))):
            position: JsonObject = {"at": at}
            if extra.activity:
                position["messageId"] = live_events.next_id()
            elif extra.name:
                id = extra.id
                is_valid = isinstance(id, str) and re.fullmatch("[!-~]{1,200}", id)
                if not is_valid or id in taken:
                    id = f"call_{attempt.step.key[:16]}_{len(calls_in(request, stored)) + at}"
                taken.add(id)
                parent_id = live_events.parents.pop(0) if live_events.parents else attempt.text.id
                position |= {"callId": id, "messageId": parent_id}
                if extra.result is None:
                    stored.setdefault("openCalls", []).append([extra.id, id])
            else:
                position["callId"] = self._open_calls.get(str(extra.id), str(extra.id))
            events = _events_of(extra, position)
            characters, count = characters + len(to_text(events)), count + len(events)
            # The log can reject a result without its call. The reply must not be lost because of that.
            if characters > _MAX_CHARACTERS or count > _MAX_EVENTS or "messageId" not in position:
                deferred = stored.setdefault("late", {"runId": self._execution.held_run.run_id, "places": []})
                deferred["places"].append(position)
            else:
                attempt.events += events

    async def finish(self, request: ModelRequest, stored: JsonObject) -> None:
        """Stores the extras that follow the record of a reply. Each host calls it before the SDK gets that reply."""
        self._open_calls |= {str(sent_id): id for sent_id, id in stored.get("openCalls", ())}
        held_run, published = self._execution.held_run, self._execution.journal.published_keys
        if stored.get("late", {}).get("runId") != held_run.run_id or held_run.is_read_only:
            return
        extras = extras_of(wire_of(request, stored))
        for position in stored["late"]["places"]:
            if (key := f"{stored['messageId']} {position['at']}") not in published:
                published.add(key)
                try:
                    await self._execution.commit(_events_of(extras[position["at"]], position), {"shown": key})
                except RunlogError as error:
                    if error.code not in ("invalid_event", "too_large"):
                        raise

    async def results_in(self, request: JsonObject) -> list[JsonObject]:
        """Returns the events for the results that a request of Responses gives to built-in tools, such as a shell.

        A call of an earlier run counts only if the provider keeps the conversation. A history has a made-up result.
        """
        items = [one for one in objects_in(request.get("input")) if _RESULT_TYPE.search(str(one.get("type")))]
        newest = {str(item.get("call_id") or item.get("approval_request_id")): item for item in items}
        if items and (request.get("previous_response_id") or request.get("conversation")):
            earlier = await self._execution.shared(EarlierCalls).all()
            self._open_calls |= {call.id: call.id for call in earlier if call.id in newest}
        with_result = [sent_id for sent_id in newest if sent_id in self._open_calls]
        return [result_event(self._open_calls.pop(id), to_text(newest[id]), _BUILT_IN) for id in with_result]


def _events_of(extra: Extra, position: JsonObject) -> list[JsonObject]:
    if content := extra.activity:
        snapshot = {"messageId": position["messageId"], "activityType": content["type"], "content": content}
        return [{"type": "ACTIVITY_SNAPSHOT", **snapshot}]
    id, events = position["callId"], []
    if extra.name:
        metadata = _BUILT_IN | ({"providerCallId": extra.id} if extra.id and extra.id != id else {})
        events = call_events(position["messageId"], id, extra.name, extra.arguments or {}, metadata)
    if extra.result is not None:
        failure = {"failed": True} if extra.has_failed else {}
        events.append(result_event(id, as_text(_readable(extra.result)), _BUILT_IN | failure))
    return events


def _readable(value: Any) -> Any:
    """Leaves out what only the provider can read. The record has it."""
    if isinstance(value, list):
        return [*map(_readable, value)]
    if not isinstance(value, dict):
        return value
    data = "data" if value.get("type") == "base64" else None
    return {name: _readable(one) for name, one in value.items() if name != data and not name.startswith("encrypted_")}
