"""Converts a model's reply between three forms: the SDK's objects, the value of its step, and AG-UI events.

The SDK describes a reply as a list of output items: reasoning, messages, function calls and others. The step stores
`{"id", "model", "output", "usage"}`, with those items as JSON in `output`.

The events keep less than the items do. So they also carry a "layout" in their metadata: the list of the items without
their texts, from which a later run rebuilds the exact items for its prompt.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from agents import Model, ModelResponse, Usage
from agents.items import TResponseOutputItem, TResponseStreamEvent
from openai.types.responses import Response, ResponseCompletedEvent, ResponseOutputItemDoneEvent, ResponseUsage
from openai.types.responses.response_usage import InputTokensDetails, OutputTokensDetails

from .._api_types import JsonObject
from .._call_ids import id_metadata, logged_id
from .._events import without_none
from .._lease._live_message import LiveMessage
from .._step import Attempt
from .._steps._execution import Execution
from ._reply_layout import IN_TRANSCRIPT, METADATA, layout_of

_KEY_CHARS_IN_ID = 24  # how much of the step's idempotency key goes into a generated tool call id
_USAGE = ("input_tokens", "input_tokens_details", "output_tokens", "output_tokens_details", "total_tokens")
_TEXT_DELTAS = ("response.output_text.delta", "response.refusal.delta")
_REASONING_DELTAS = ("response.reasoning_summary_text.delta", "response.reasoning_text.delta")


class ReplyEvents:
    """The events of one attempt at a model call: one assistant message, and one message for each reasoning item."""

    def __init__(self, attempt: Attempt, execution: Execution) -> None:
        self._attempt, self._run_id = attempt, execution.held_run.run_id
        # The index of each reasoning item among the reasoning messages, by its index in the reply's output.
        self._reasoning_indexes: dict[object, int] = {}
        # For each reasoning message, the index of the summary part that was streamed last.
        self._last_summary_parts: dict[int, int] = {}
        self._streamed: set[str] = set()  # the ids of the messages that have got deltas

    def stream(self, event: Any) -> None:
        """Publishes text and reasoning as they arrive."""
        if event.type in _TEXT_DELTAS:
            self._write(self._attempt.text, event.delta)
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
        # A provider rejects a reasoning item without the item that followed it. If the transcript cannot hold all
        # items, omit the metadata from which code without the layout would rebuild the reasoning item.
        keeps_metadata = all(item["type"] in IN_TRANSCRIPT for item in items)
        for index, item in enumerate(item for item in items if item["type"] == "reasoning"):
            self._finish_reasoning(self._attempt.reasoning(index), item, keeps_metadata)
        if messages := [item for item in items if item["type"] == "message"]:
            self._finish_text(messages)

        calls = [item for item in items if item["type"] == "function_call"]
        layout = layout_of(items, value.get("results"), self._run_id)
        # The layout goes on the text message. If the reply has tool calls and no text, it goes on the first tool call.
        is_layout_on_text = bool(items) and (self._attempt.text.started or not calls)
        if is_layout_on_text:
            self._attempt.text.start()
            # `end_metadata` has the metadata for each message's END event, which is stored with the step record.
            self._attempt.end_metadata.setdefault(self._attempt.text.id, {}).update(layout)
        for index, item in enumerate(calls):
            has_layout = index == 0 and not is_layout_on_text
            self._add_tool_call(item, layout if has_layout else {})

    def _reasoning_index(self, output_index: object) -> int:
        """Returns the index of a reasoning item's message. A new item gets the next index."""
        return self._reasoning_indexes.setdefault(output_index, len(self._reasoning_indexes))

    def _finish_text(self, messages: list[JsonObject]) -> None:
        """Joins all message items into the one assistant message."""
        parts = [part for item in messages for part in item.get("content") or ()]
        text = "".join(part.get("text") or part.get("refusal") or "" for part in parts)
        self._write_unless_streamed(self._attempt.text, text)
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


def reply_value(id: str | None, model: str, output: Sequence[TResponseOutputItem], usage: Any) -> JsonObject:
    """Returns the value of a model call's step."""
    items = [{**item.model_dump(mode="json", exclude_unset=True), "type": item.type} for item in output]
    return {"id": id, "model": model, "output": items, "usage": tokens_of(usage)}


def turn_of(decision: object) -> JsonObject:
    """Returns the optional field `turn` of a step's value, in which a model says whether the agent's turn ends."""
    turn = without_none({name: getattr(decision, name, None) for name in ("end_turn", "checkpoint_reason")})
    return {"turn": turn} if turn else {}


def ensure_call_ids(items: list[JsonObject], step_key: str, taken: set[str]) -> None:
    """Changes a reply's items so that each tool call has a unique id, which the log and the step names need.

    An exact duplicate of a tool call is removed. A tool call gets a new id if it has none, if another tool call of the
    reply has the same, or if the id is in `taken`, which has the ids of the open tool calls of earlier runs.
    """
    first_calls: dict[str, object] = {}  # the name and the arguments of the first tool call with each id
    duplicates: list[int] = []
    for at, item in enumerate(items):
        if item["type"] != "function_call":
            continue
        id, call = item.get("call_id"), (item["name"], item["arguments"])
        if not id:
            needs_new_id = True
        elif id not in first_calls:
            first_calls[id] = call
            needs_new_id = logged_id(id) in taken
        elif first_calls[id] == call:
            duplicates.append(at)
            continue
        else:
            needs_new_id = True
        if needs_new_id:
            item["call_id"] = f"call_{step_key[:_KEY_CHARS_IN_ID]}_{at}"
    for at in reversed(duplicates):
        del items[at]


def response_of(value: JsonObject) -> ModelResponse:
    """Returns the reply in the value of a step."""
    output = Response.construct(output=value["output"]).output  # like the OpenAI client, this accepts unknown fields
    return ModelResponse(output, usage_of(value["usage"]), value["id"], **value.get("turn", {}))


def as_input(items: list[JsonObject]) -> list[Any]:
    """Returns the items of a reply as the SDK gives them to the next model call."""
    return response_of({"id": None, "output": items, "usage": {}}).to_input_items()


def last_events(value: JsonObject) -> list[TResponseStreamEvent]:
    """Returns the events with which the stream of a stored reply has ended."""
    reply = response_of(value)
    usage = ResponseUsage.construct(**{name: getattr(reply.usage, name) for name in _USAGE})
    response = Response.construct(id=value["id"], model=value["model"], output=reply.output, usage=usage)
    done = [
        ResponseOutputItemDoneEvent.construct(type="response.output_item.done", item=item, output_index=index)
        for index, item in enumerate(reply.output)
    ]
    end = ResponseCompletedEvent.construct(type="response.completed", response=response)
    return [*done, Model.with_turn_decision(end, **value["turn"]) if "turn" in value else end]


def usage_of(tokens: JsonObject) -> Usage:
    """Converts recorded tokens to the usage of one request."""
    counts = Counter(tokens)
    cached: Any = {"cached_tokens": counts["cachedInputTokens"], "cache_write_tokens": counts["cacheWriteInputTokens"]}
    return Usage(
        requests=1,
        input_tokens=counts["inputTokens"],
        input_tokens_details=InputTokensDetails.construct(**cached),
        output_tokens=counts["outputTokens"],
        output_tokens_details=OutputTokensDetails(reasoning_tokens=counts["reasoningTokens"]),
        total_tokens=counts["totalTokens"],
    )


def tokens_of(usage: Any) -> JsonObject:
    """Returns the numbers that the provider has reported, with the names of AG-UI."""
    input_details, output_details = (getattr(usage, f"{side}_tokens_details", None) for side in ("input", "output"))
    tokens = {
        "inputTokens": getattr(usage, "input_tokens", None),
        "outputTokens": getattr(usage, "output_tokens", None),
        "totalTokens": getattr(usage, "total_tokens", None),
        "reasoningTokens": getattr(output_details, "reasoning_tokens", None),
        "cachedInputTokens": getattr(input_details, "cached_tokens", None),
        "cacheWriteInputTokens": getattr(input_details, "cache_write_tokens", None),
    }
    return without_none(tokens)


def _metadata(item: JsonObject, *names: str) -> JsonObject:
    """Returns event metadata with those of an item's named fields that are set."""
    kept = {name: item[name] for name in names if item.get(name) is not None}
    return {METADATA: kept} if kept else {}
