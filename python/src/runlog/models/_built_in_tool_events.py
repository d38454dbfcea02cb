"""Writes the "extras" of a model's reply to the log: calls of the provider's built-in tools, sources and files.

Small extras go into the same append as the step record. An append has room for only one large event, and that is the
step record. So pictures and other large extras are deferred: each follows in an append of its own. The step record
lists their positions in `late.places`, so that the next host can write those that are missing after a crash.
"""

import re
from contextlib import suppress
from typing import Any, TypedDict

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import as_text, call_events, result_event, to_text
from .._step import Attempt
from .._steps._execution import Execution
from ._earlier_replies import earlier_replies
from ._live_events import LiveEvents
from ._providers._built_in_tools_and_sources import ReplyExtra
from ._providers._provider_json import objects_in
from ._reply_record import StoredReply, calls_in, extras_of
from ._request_recognition import ModelRequest
from ._scope_state import ScopeStates
from ._tools._earlier_tool_calls import EarlierCalls
from ._tools._unique_tool_call_ids import new_call_id

_MAX_CHARACTERS, _MAX_EVENTS = 100_000, 300  # of the extras that share the append of the record
# The types of Responses items with the result of a built-in tool, such as `shell_call_output`.
_RESULT_TYPE = re.compile("(?<!function_call)(?<!custom_tool_call)_(output|response)$")
_VALID_CALL_ID = re.compile("[!-~]{1,200}")  # printable ASCII
_BUILT_IN_METADATA = {"providerTool": True}


class _Position(TypedDict, total=False):
    """Where an extra is in its reply, and where it goes in the conversation."""

    at: int
    """Its index among the reply's extras."""
    callId: str
    """The id of its tool call in the log. Sources and files have none."""
    messageId: str
    """Its message. A result whose tool call is in an earlier reply has none."""


class ExtraEvents:
    """Writes the extras of one run. A built-in tool call is "open" until it has a result."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._open_log_id_by_provider_id: dict[str, str] = {}
        for stored in earlier_replies(execution.journal):
            self._track_open_calls(stored)

    def emit(self, attempt: Attempt, live_events: LiveEvents, request: ModelRequest, stored: StoredReply) -> None:
        """Adds the extras of a reply to its attempt. It lists those that it defers in `stored["late"]`."""
        character_count = event_count = 0
        extras = extras_of(request, stored)
        ordinary_calls = len(calls_in(request, stored)) if extras else 0
        for index, extra in enumerate(extras):
            position = self._position_of(extra, index, attempt, live_events, ordinary_calls)
            if extra.tool_name and extra.result is None:
                stored.setdefault("openCalls", []).append([extra.call_id, position["callId"]])
            events = _events_of(extra, position)
            character_count += len(to_text(events))
            event_count += len(events)
            # Also defer a result whose tool call is elsewhere. The log may reject it, which must not lose the reply.
            if character_count > _MAX_CHARACTERS or event_count > _MAX_EVENTS or "messageId" not in position:
                deferred = stored.setdefault("late", {"runId": self._execution.held_run.run_id, "places": []})
                deferred["places"].append(position)
            else:
                attempt.events += events

    def keep_finished_calls(self, attempt: Attempt, live_events: LiveEvents, extras: list[ReplyExtra]) -> None:
        """Writes the calls that have a result, in a reply whose run was cancelled. They have had their effects."""
        for index, extra in enumerate(extras):
            position = self._position_of(extra, index, attempt, live_events, ordinary_calls=0)
            if extra.result in (None, ""):  # Chat Completions has the empty text until a tool has finished
                continue
            events = _events_of(extra, position)
            if extra.is_only_result:
                # The step record with the call lacks this result. The mark makes a node put both into prompts.
                events[-1]["metadata"] |= {"runlog.ofCancelledReply": True}
            with suppress(RunlogError):  # the result is too large, so the cluster marks the call as interrupted
                for event in events:
                    self._execution.writer.add_after_stop(event)

    async def write_deferred(self, request: ModelRequest, stored: StoredReply) -> None:
        """Writes the deferred extras that the log lacks. Each host calls this before the SDK gets the reply."""
        self._track_open_calls(stored)
        held_run = self._execution.held_run
        published_keys = self._execution.journal.published_keys
        has_deferred_in_this_run = stored.get("late", {}).get("runId") == held_run.run_id
        if not has_deferred_in_this_run or held_run.is_read_only:
            return
        extras = extras_of(request, stored)
        for position in stored["late"]["places"]:
            # The record `shown` stores this key together with the events. A later host finds it in `published_keys`.
            key = f"{stored['messageId']} {position['at']}"
            if key in published_keys:
                continue
            published_keys.add(key)
            try:
                await self._execution.commit(_events_of(extras[position["at"]], position), {"shown": key})
            except RunlogError as error:
                # The log can reject an extra. The SDK still gets the reply.
                if error.code not in ("invalid_event", "too_large"):
                    raise

    async def store_results_in(self, request_body: JsonObject) -> None:
        """Stores the results of built-in tools that the program runs itself, such as a shell of the Responses API."""
        item_by_call_id = _result_items_in(request_body)
        # The result can belong to a tool call of an earlier run, so count such calls as open, too. Do that only if the
        # provider keeps the conversation. Otherwise the request has just a placeholder from the history.
        if item_by_call_id and (request_body.get("previous_response_id") or request_body.get("conversation")):
            for call in await self._execution.singleton(EarlierCalls).all():
                if call.id in item_by_call_id:
                    self._open_log_id_by_provider_id[call.id] = call.id
        for event in self._close_calls(item_by_call_id):
            if not self._execution.has_result_by_call_id.get(event["toolCallId"]):
                with suppress(RunlogError):  # a parallel request has stored it, or it is too large
                    await self._execution.commit([event])

    def _position_of(
        self, extra: ReplyExtra, index: int, attempt: Attempt, live_events: LiveEvents, ordinary_calls: int
    ) -> _Position:
        """Call this for the extras of a reply in their order. `ordinary_calls` counts its calls of the app's tools."""
        position: _Position = {"at": index}
        if extra.activity:  # a source, a file or a placeholder
            position["messageId"] = live_events.next_id()
        elif extra.tool_name:
            position["callId"] = self._assign_log_id(extra, new_call_id(attempt.step.key, ordinary_calls + index))
            # During the stream, `live_events` has reserved a parent message for each built-in call, in their order.
            position["messageId"] = live_events.parents.pop(0) if live_events.parents else attempt.text.id
        else:  # only the result of a call
            position["callId"] = self._open_log_id_by_provider_id.get(str(extra.call_id), str(extra.call_id))
        return position

    def _assign_log_id(self, call: ReplyExtra, otherwise: str) -> str:
        """Returns a unique id for a tool call, if possible that of the provider."""
        used_ids = self._execution.singleton(ScopeStates).used_call_ids
        is_valid = isinstance(call.call_id, str) and _VALID_CALL_ID.fullmatch(call.call_id)
        log_id: str = call.call_id if is_valid and call.call_id not in used_ids else otherwise
        used_ids.add(log_id)
        return log_id

    def _track_open_calls(self, stored: StoredReply) -> None:
        for provider_id, log_id in stored.get("openCalls", ()):
            self._open_log_id_by_provider_id[str(provider_id)] = log_id

    def _close_calls(self, item_by_call_id: dict[str, JsonObject]) -> list[JsonObject]:
        """Returns a result event for each open call that has an item."""
        events = []
        for provider_id, item in item_by_call_id.items():
            if provider_id in self._open_log_id_by_provider_id:
                log_id = self._open_log_id_by_provider_id.pop(provider_id)
                events.append(result_event(log_id, to_text(item), _BUILT_IN_METADATA))
        return events


def _result_items_in(request_body: JsonObject) -> dict[str, JsonObject]:
    """Returns the newest result of each built-in tool call in a request, by the provider's id of the call."""
    items = [item for item in objects_in(request_body.get("input")) if _RESULT_TYPE.search(str(item.get("type")))]
    return {str(item.get("call_id") or item.get("approval_request_id")): item for item in items}


def _events_of(extra: ReplyExtra, position: _Position) -> list[JsonObject]:
    if content := extra.activity:
        snapshot = {"messageId": position["messageId"], "activityType": content["type"], "content": content}
        return [{"type": "ACTIVITY_SNAPSHOT", **snapshot}]
    log_id = position["callId"]
    events = []
    if extra.tool_name:
        has_other_id = extra.call_id and extra.call_id != log_id
        metadata = _BUILT_IN_METADATA | ({"providerCallId": extra.call_id} if has_other_id else {})
        events = call_events(position["messageId"], log_id, extra.tool_name, extra.arguments or {}, metadata)
    if extra.result is not None:
        failure = {"failed": True} if extra.has_failed else {}
        events.append(result_event(log_id, as_text(_without_opaque_data(extra.result)), _BUILT_IN_METADATA | failure))
    return events


def _without_opaque_data(value: Any) -> Any:
    """Returns a copy without encrypted fields and base64 data, which stay only in the step record."""
    if isinstance(value, list):
        return [*map(_without_opaque_data, value)]
    if not isinstance(value, dict):
        return value
    base64_field = "data" if value.get("type") == "base64" else None
    readable_names = [name for name in value if name != base64_field and not name.startswith("encrypted_")]
    return {name: _without_opaque_data(value[name]) for name in readable_names}
