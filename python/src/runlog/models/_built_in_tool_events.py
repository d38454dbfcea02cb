"""Writes the "extras" of a model's reply to the log: calls of the provider's built-in tools, sources and files.

Small extras go into the same append as the step record. An append has room for only one large event, and that is the
step record. So pictures and other large extras are deferred: each follows in an append of its own. The step record
lists them, so that the next host can write those that are missing after a crash.
"""

import re
from typing import Any

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import as_text, call_events, result_event, to_text
from .._step import Attempt
from .._steps._execution import Execution
from ._built_in_tools_and_citations import Extra, extras_of
from ._calls_of_earlier_runs import EarlierCalls
from ._live_events import LiveEvents
from ._reply_record import calls_in, wire_of
from ._request_recognition import ModelRequest
from ._scope_state import Scopes
from ._step_names import earlier_replies
from ._wire import objects_in

_MAX_CHARACTERS, _MAX_EVENTS = 100_000, 300  # of the extras that share the append of the record
# The types of Responses items with the result of a built-in tool, such as `shell_call_output`.
_RESULT_TYPE = re.compile("(?<!function_call)(?<!custom_tool_call)_(output|response)$")
_BUILT_IN = {"providerTool": True}


class ExtraEvents:
    """Writes the extras of one run.

    A `position` says where an extra is in its reply, and where it goes in the conversation:
    - `at`: its index among the reply's extras.
    - `messageId`: its message. A result whose tool call is in an earlier reply has none.
    - `callId`: the id of its tool call in the log. Sources and files have none.
    """

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        pairs = [pair for reply in earlier_replies(execution.journal) for pair in reply.get("openCalls", ())]
        self._open_calls = {str(sent_id): id for sent_id, id in pairs}
        """For each built-in tool call without a result, maps the provider's id to the id in the log."""

    def emit(self, attempt: Attempt, live_events: LiveEvents, request: ModelRequest, stored: JsonObject) -> None:
        """Adds the extras of a reply to its attempt.

        It lists the deferred extras in `stored["late"]`, and the tool calls without a result in `stored["openCalls"]`.
        """
        # `taken` has the ids of all tool calls of this run.
        taken = self._execution.singleton(Scopes).call_ids
        characters = count = 0
        for at, extra in enumerate(extras_of(wire_of(request, stored))):
            position: JsonObject = {"at": at}
            if extra.activity:  # a source or a file
                position["messageId"] = live_events.next_id()
            elif extra.name:  # a tool call, with or without its result
                id = extra.id
                # A usable id has 1 to 200 printable ASCII characters.
                is_valid = isinstance(id, str) and re.fullmatch("[!-~]{1,200}", id)
                if not is_valid or id in taken:
                    # The number continues after those of the reply's ordinary tool calls.
                    id = f"call_{attempt.step.key[:16]}_{len(calls_in(request, stored)) + at}"
                taken.add(id)
                # `parents` has the message in which each built-in tool call appeared while the reply was streamed.
                parent_id = live_events.parents.pop(0) if live_events.parents else attempt.text.id
                position |= {"callId": id, "messageId": parent_id}
                if extra.result is None:
                    stored.setdefault("openCalls", []).append([extra.id, id])
            else:  # only a result, whose tool call is in an earlier reply
                position["callId"] = self._open_calls.get(str(extra.id), str(extra.id))

            events = _events_of(extra, position)
            characters += len(to_text(events))
            count += len(events)
            # Also defer a result whose tool call is elsewhere. The log may reject it, which must not lose the reply.
            if characters > _MAX_CHARACTERS or count > _MAX_EVENTS or "messageId" not in position:
                deferred = stored.setdefault("late", {"runId": self._execution.held_run.run_id, "places": []})
                deferred["places"].append(position)
            else:
                attempt.events += events

    async def finish(self, request: ModelRequest, stored: JsonObject) -> None:
        """Writes the deferred extras that the log lacks. Each host calls this before the SDK gets the reply."""
        self._open_calls |= {str(sent_id): id for sent_id, id in stored.get("openCalls", ())}
        held_run = self._execution.held_run
        published = self._execution.journal.published_keys  # the keys that any host has appended as `shown`
        # There is nothing to write if no extra was deferred, or if the step was stored by another run.
        # A read-only host, which only checks a replay, writes nothing either.
        if stored.get("late", {}).get("runId") != held_run.run_id or held_run.is_read_only:
            return
        extras = extras_of(wire_of(request, stored))
        for position in stored["late"]["places"]:
            if (key := f"{stored['messageId']} {position['at']}") not in published:
                published.add(key)
                try:
                    await self._execution.commit(_events_of(extras[position["at"]], position), {"shown": key})
                except RunlogError as error:
                    # The log can reject an extra. The SDK still gets the reply.
                    if error.code not in ("invalid_event", "too_large"):
                        raise

    async def results_in(self, request: JsonObject) -> list[JsonObject]:
        """Returns result events for the built-in tools that the program runs itself, such as a shell.

        The results are in a request to the Responses API. A tool call of an earlier run counts only if the provider
        keeps the conversation. Otherwise the request has just a placeholder from the history.
        """
        items = [one for one in objects_in(request.get("input")) if _RESULT_TYPE.search(str(one.get("type")))]
        newest = {str(item.get("call_id") or item.get("approval_request_id")): item for item in items}
        if items and (request.get("previous_response_id") or request.get("conversation")):
            earlier = await self._execution.singleton(EarlierCalls).all()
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
    """Returns a copy without encrypted fields and base64 data, which stay only in the step record."""
    if isinstance(value, list):
        return [*map(_readable, value)]
    if not isinstance(value, dict):
        return value
    data = "data" if value.get("type") == "base64" else None
    return {name: _readable(one) for name, one in value.items() if name != data and not name.startswith("encrypted_")}
