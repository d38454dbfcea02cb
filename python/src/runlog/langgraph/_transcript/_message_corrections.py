"""Corrects messages that readers have got already, after a node has edited or removed them.

A published event cannot change, so a correction adds events. The graph and the transcript have different ids for a
reply, so the message is found by its old content. Small events can withdraw a text or a tool call, or send it again,
but only near the end of the transcript. Every other change needs a MESSAGES_SNAPSHOT with the whole transcript.
"""

import json
from collections.abc import Sequence
from typing import Any, NamedTuple

from ..._api_types import JsonObject
from ..._events import WITHDRAWN, as_text, call_events, text_start, to_bytes, withdrawal_events
from .._input._conversation_tool_results import is_same_call_id
from .._input._graph_input import is_from_subagent, writing_run_of
from .._input._user_message_content import parts_of
from ._messages_to_ag_ui import Call, VisibleMessage, result_for_readers

_MAX_SNAPSHOT_BYTES = 8 << 20
_MAX_DELTA_CHARACTERS = 100_000


class Correction(NamedTuple):
    """A message that a node has edited, or has taken back."""

    id: str
    """Its id in the graph."""
    before: VisibleMessage
    """What readers have seen of it: its role, its text and its tool calls."""
    later_duplicates: int
    """How many messages with the same content follow it. This tells equal messages apart."""
    after: VisibleMessage | None
    """None if the message was removed."""
    content: Any = None
    """The new content, in LangChain's form."""
    started_calls: frozenset[str] = frozenset()
    """The calls that a failed run has begun. They keep the arguments that their tools got."""
    is_of_subagent: bool = False
    """Whether a subagent has written the message. It is then looked for only among the subagent messages of this run,
    because a correction in an earlier run would need a snapshot.
    """


def correction_events(corrections: Sequence[Correction], transcript: list[JsonObject], run_id: str) -> list[JsonObject]:
    """Returns the events that bring the corrections into the current transcript of a run's branch."""
    edit = _Edit(transcript, run_id)
    # Find all messages first. They are found by their content, which a correction changes.
    for correction, message in [(one, _find(one, transcript, run_id)) for one in corrections]:
        if message:
            edit.apply(correction, message)
    return edit.events()


def _find(correction: Correction, transcript: list[JsonObject], run_id: str) -> JsonObject | None:
    """Returns the message of the transcript to which a correction applies.

    For example, the transcript has three replies with the text "OK". `later_duplicates=1` selects the second one.
    """
    before = correction.before
    if before.role == "user":  # only a user message has the same id in the graph and in the transcript
        return _user_message(transcript, correction.id)
    found = [
        message for message in reversed(transcript) if message["role"] == before.role and _is_same(message, before)
    ]
    if correction.is_of_subagent:
        # `writing_run_of` returns None unless this run has written the message.
        found = [message for message in found if is_from_subagent(message) and writing_run_of(message, [run_id])]
    return found[correction.later_duplicates] if correction.later_duplicates < len(found) else None


def _user_message(transcript: list[JsonObject], id: str) -> JsonObject | None:
    return next((message for message in transcript if message["role"] == "user" and message["id"] == id), None)


def _call_in(message: JsonObject, call_id: str) -> JsonObject | None:
    return next((call for call in message.get("toolCalls") or () if is_same_call_id(call["id"], call_id)), None)


def _has_text(result: Any, text: str) -> bool:
    """A result of `run.tool`, and any result in an old run, has its blocks as JSON text."""
    try:
        return text == as_text(result) or text == as_text(result_for_readers(json.loads(result)))
    except (TypeError, ValueError):
        return False


def _is_same(message: JsonObject, visible: VisibleMessage) -> bool:
    content = message.get("content") or ""
    if visible.role == "tool":
        return is_same_call_id(message["toolCallId"], visible.call_id) and _has_text(content, visible.text)
    if as_text(content) != visible.text:
        return False
    calls = message.get("toolCalls") or ()
    if not calls and not visible.calls:
        return True
    # One shared call is enough, because a correction can name a single call of a reply.
    return any(is_same_call_id(one["id"], call.id) for one in calls for call in visible.calls)


class _Edit:
    """Changes a transcript, and collects the events with the same effect.

    Each correction changes `_transcript`, and adds small events if they can express the change. If they cannot, it sets
    `_needs_snapshot`. `events` then returns, in this order: the small events, a snapshot of `_transcript` if one is
    needed, and the events of added tool calls.

    For example, a guardrail rewrites the last reply of this run. Small events withdraw the old text, and send the new
    one. If the guardrail rewrites a user message, that needs a snapshot.
    """

    def __init__(self, transcript: list[JsonObject], run_id: str) -> None:
        self._transcript, self._run_id = [*transcript], run_id
        self._events: list[JsonObject] = []
        self._new_calls: list[JsonObject] = []  # the events of added calls. A snapshot lacks them, so they come last
        self._changed: set[str] = set()  # the ids of the corrected messages
        self._needs_snapshot = False

    def apply(self, correction: Correction, message: JsonObject) -> None:
        """Applies a correction to its message. Only a reply can be changed without a snapshot."""
        self._changed.add(message["id"])
        after = correction.after
        if message["role"] == "assistant":
            self._set_calls(message, correction)
            self._set_text(message, after.text if after else "")
            if not (message.get("content") or message.get("toolCalls")):
                self._remove(message)
        elif after is None:
            self._needs_snapshot |= self._remove(message)
        else:
            is_user = message["role"] == "user"
            content = (
                parts_of(correction.content, message.get("content"))
                if is_user
                else result_for_readers(correction.content)
            )
            self._needs_snapshot |= content != message.get("content")
            message["content"] = content

    def events(self) -> list[JsonObject]:
        if not self._needs_snapshot:
            return self._events + self._new_calls
        messages = self._transcript
        if len(to_bytes(messages)) > _MAX_SNAPSHOT_BYTES:
            # Send placeholders for the unchanged messages. For this metadata, the server keeps the stored message.
            mark = {"role": "user", "content": "", "metadata": {"runlog.envelope": 1}}
            messages = [one if one["id"] in self._changed else {"id": one["id"], **mark} for one in messages]
        return [*self._events, {"type": "MESSAGES_SNAPSHOT", "messages": messages}, *self._new_calls]

    def _set_calls(self, message: JsonObject, correction: Correction) -> None:
        """Edits, removes and adds the tool calls of a reply."""
        after = correction.after.calls if correction.after else ()
        old_ids = [call.id for call in correction.before.calls]
        new_by_id = {call.id: call for call in after}
        for id in old_ids:
            if id in correction.started_calls:
                continue  # its tool has begun, so readers keep the arguments that the tool has got
            if found := _call_in(message, id):
                self._set_call(message, found, id, new_by_id.get(id))
        for call in after:
            if call.id not in old_ids:
                self._new_calls += call.events(message["id"])
        if not message.get("toolCalls"):
            message.pop("toolCalls", None)

    def _set_call(self, message: JsonObject, found: JsonObject, graph_id: str, call: Call | None) -> None:
        """Changes `found`, a tool call in the transcript, to `call`. For None, it removes the call and its results."""
        function = call and {"name": call.name, "arguments": call.arguments}
        if function == found["function"]:
            return
        results = [one for one in self._transcript if one.get("toolCallId") == found["id"]]
        if results:  # after a result, TOOL_CALL_START would add a call instead of replacing it
            self._needs_snapshot = True
        elif call:
            self._events += call.events(message["id"])
        else:  # to withdraw a call, start it again, and end it with the mark
            start, _, end = call_events(message["id"], graph_id, found["function"]["name"], "", None)
            self._events += [start, {**end, "metadata": WITHDRAWN}]

        # Make the same change in the transcript, in case a snapshot is needed.
        if function:
            found["function"] = function
        else:
            message["toolCalls"].remove(found)
            for result in results:
                self._remove(result)

    def _set_text(self, message: JsonObject, text: str) -> None:
        """Replaces the text of a reply. Without a snapshot, that works only in this run and at the same position."""
        if text == (message.get("content") or ""):
            return
        had_text = bool(message.get("content"))
        message["content"] = text
        is_of_this_run = message["id"].startswith(f"{self._run_id}-")  # a reply's id begins with that of its run
        # A withdrawn message without tool calls vanishes, so its new text would appear at the end of the transcript.
        keeps_position = not text or message.get("toolCalls") or message is self._transcript[-1]
        if not is_of_this_run or not keeps_position or len(text) > _MAX_DELTA_CHARACTERS:
            self._needs_snapshot = True
            return
        id_field = {"messageId": message["id"]}
        if had_text:
            self._events += withdrawal_events(message["id"])
        if text:
            content = {"type": "TEXT_MESSAGE_CONTENT", **id_field, "delta": text}
            self._events += [text_start(message["id"]), content, {"type": "TEXT_MESSAGE_END", **id_field}]

    def _remove(self, message: JsonObject) -> bool:
        """Removes a message, and returns whether the transcript still had it."""
        count = len(self._transcript)
        self._transcript = [one for one in self._transcript if one is not message]
        return len(self._transcript) < count
