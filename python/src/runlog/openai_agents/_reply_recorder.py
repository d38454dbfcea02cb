"""Writes a model's reply as AG-UI events: its text and reasoning while they stream, and the rest when it is complete.

The SDK describes a reply as a list of output items: reasoning, messages, function calls and others. The events keep
less than the items do. So they also carry a "layout" in their metadata: the list of the items without their texts, from
which a later run rebuilds the exact items for its prompt.
"""

from typing import Any

from .._api_types import JsonObject
from .._lease._live_message import LiveMessage
from .._step import Attempt
from .._steps._execution import Execution
from .._tool_call_ids import id_metadata, logged_id
from ._reply_layout import IN_TRANSCRIPT, METADATA, layout_of, text_in
from ._stopped_reply import keep_hosted_calls

_TEXT_DELTAS = ("response.output_text.delta", "response.refusal.delta")
_REASONING_DELTAS = ("response.reasoning_summary_text.delta", "response.reasoning_text.delta")


class ReplyRecorder:
    """The events of one attempt at a model call: one assistant message, and one message for each reasoning item."""

    def __init__(self, attempt: Attempt, execution: Execution) -> None:
        self._attempt, self._run_id = attempt, execution.held_run.run_id
        # The index of each reasoning item among the reasoning messages, by its index in the reply's output.
        self._reasoning_indexes: dict[object, int] = {}
        # For each reasoning message, the index of the summary part that was streamed last.
        self._last_summary_parts: dict[int, int] = {}
        self._streamed: set[str] = set()  # the ids of the messages that have got deltas
        self._text_deltas: list[str] = []

    def stream(self, event: Any) -> None:
        """Publishes text and reasoning as they arrive."""
        if event.type in _TEXT_DELTAS:
            self._write(self._attempt.text, event.delta)
            self._text_deltas.append(event.delta)
        elif event.type == "response.output_item.added" and event.item.type == "reasoning":
            self._attempt.reasoning(self._reasoning_index(event.output_index)).start()
        elif event.type in _REASONING_DELTAS:
            index = self._reasoning_index(getattr(event, "output_index", 0))
            part = getattr(event, "summary_index", 0)
            # A reasoning summary has several parts. An empty line separates them in the one message.
            separator = "\n\n" if self._last_summary_parts.get(index, part) != part else ""
            self._last_summary_parts[index] = part
            self._write(self._attempt.reasoning(index), separator + event.delta)

    def finish(self, value: JsonObject) -> None:
        """Adds the events of the complete reply to the step."""
        items = value["output"]
        # Code that ignores the layout sends a reasoning item to the provider again if its message has metadata. The
        # provider rejects it without the item that followed it. So keep metadata only if the transcript has all items.
        keeps_metadata = all(item["type"] in IN_TRANSCRIPT for item in items)
        for index, item in enumerate(_of_type("reasoning", items)):
            self._finish_reasoning(self._attempt.reasoning(index), item, keeps_metadata)
        if messages := _of_type("message", items):
            self._finish_text(messages)

        calls = _of_type("function_call", items)
        layout = layout_of(value, self._run_id)
        # The layout goes on the text message. If the reply has tool calls and no text, it goes on the first tool call.
        if items and (self._attempt.text.started or not calls):
            self._add_layout_to_text(layout)
            layout = {}
        for index, call in enumerate(calls):
            self._add_tool_call(call, layout if index == 0 else {})

    def stop(self, finished_items: list[JsonObject]) -> None:
        """Ends a reply whose run was cancelled."""
        keep_hosted_calls(self._attempt, finished_items, "".join(self._text_deltas))

    def _add_layout_to_text(self, layout: JsonObject) -> None:
        self._attempt.text.start()
        self._attempt.end_metadata.setdefault(self._attempt.text.id, {}).update(layout)

    def _reasoning_index(self, output_index: object) -> int:
        """Returns the index of a reasoning item's message. A new item gets the next index."""
        return self._reasoning_indexes.setdefault(output_index, len(self._reasoning_indexes))

    def _finish_text(self, messages: list[JsonObject]) -> None:
        """Joins all message items into the one assistant message."""
        self._write_unless_streamed(self._attempt.text, text_in(messages))
        self._attempt.end_metadata[self._attempt.text.id] = _metadata(messages[0], "id", "phase", "provider_data")

    def _add_tool_call(self, item: JsonObject, layout: JsonObject) -> None:
        metadata = _metadata(item, "id", "namespace", "provider_data") | layout | id_metadata(item["call_id"])
        self._attempt.call(logged_id(item["call_id"]), item["name"], item["arguments"], metadata)

    def _finish_reasoning(self, message: LiveMessage, item: JsonObject, keeps_metadata: bool) -> None:
        parts = item.get("summary") or item.get("content") or ()
        message.start()
        self._write_unless_streamed(message, "\n\n".join(part["text"] for part in parts))
        if keeps_metadata:
            self._attempt.end_metadata[message.id] = _metadata(item, "id", "summary", "content", "provider_data")
        if signature := item.get("encrypted_content"):
            event = {"subtype": "message", "entityId": message.id, "encryptedValue": signature}
            self._attempt.events.append({"type": "REASONING_ENCRYPTED_VALUE", **event})

    def _write(self, message: LiveMessage, delta: str) -> None:
        self._streamed.add(message.id)
        message.write(delta)

    def _write_unless_streamed(self, message: LiveMessage, text: str) -> None:
        if message.id not in self._streamed:
            message.write(text)


def _of_type(item_type: str, items: list[JsonObject]) -> list[JsonObject]:
    return [item for item in items if item["type"] == item_type]


def _metadata(item: JsonObject, *names: str) -> JsonObject:
    """Returns event metadata with those of an item's named fields that are set."""
    kept = {name: item[name] for name in names if item.get(name) is not None}
    return {METADATA: kept} if kept else {}
