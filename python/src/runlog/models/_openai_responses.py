"""Reads requests and replies in the format of OpenAI's Responses API.

The last event of a stream repeats the whole reply, as a list of output items. So `Responses` stores only that event,
and `replay` rebuilds the earlier events from it.

The class implements `WireFormat` (`_wire.py`). It sends text and reasoning to the run's readers through `live_events`,
where a different second argument begins a new message. `live_events.tool()` only reserves the position of a built-in
tool call, whose events are written later.
"""

from collections.abc import Iterator
from typing import Any

from .._api_types import JsonObject
from .._events import as_text, to_text
from ._built_in_tools_and_citations import is_built_in_item
from ._stream_compaction import DeltaPatterns
from ._wire import (
    Call,
    Input,
    Result,
    SentCall,
    SentReply,
    WireFormat,
    id_in,
    objects_in,
    openai_tokens,
    text_of,
    texts_of,
)

_ENDS = ("response.completed", "response.incomplete")
_ARGUMENTS = {"function_call": "arguments", "custom_tool_call": "input"}  # by the type of an item
_TEXTS = {  # by the type of a part: its field with the text, and the events that stream it
    "output_text": ("text", "response.output_text"),
    "refusal": ("refusal", "response.refusal"),
    "reasoning_text": ("text", "response.reasoning_text"),
    "summary_text": ("text", "response.reasoning_summary_text"),
}
_PART_EVENTS = {"summary": "response.reasoning_summary_part", "content": "response.content_part"}


class Responses(WireFormat):
    """Keeps the last event of a stream, because it has the whole reply."""

    name, provider, has_event_names = "responses", "openai", True
    # These patterns let `_stream_compaction.py` merge consecutive events. The first three match the paths of fields.
    # - `grows`: what the next event continues.
    # - `model_output`: all fields with output of the model. An event with an unknown field there is not merged.
    # - `counts`: bookkeeping and random padding. A merged event keeps the newest value.
    # - `types`: the types of the events that can be merged at all.
    deltas = DeltaPatterns(
        grows=r"^\.(delta|logprobs)$",
        model_output=r"^\.(?!item_id$|\w+_index$)",
        counts=r"^\.(obfuscation|sequence_number)$",
        types=r"(text|refusal|arguments|input|code|command|diff)\.delta$",
    )
    # The response repeats these fields of the request. The step record omits them, and each host fills them in again
    # from its own request.
    echoes = (
        *("instructions", "tools", "tool_choice", "text", "prompt", "input"),
        *("metadata", "user", "safety_identifier", "prompt_cache_key"),
    )

    def __post_init__(self) -> None:
        self._end = ""  # the type of the last event
        self._response: JsonObject = {}  # the newest `response` object of any event
        # An item's index is its position in the reply's output.
        self._items: dict[int, JsonObject] = {}  # the finished items, by their index
        self._indexes: dict[str, int] = {}  # indexes by item id, for servers whose events have no index
        self._published_types: dict[int, object] = {}  # the type of each item that readers have got, by its index

    def continued(self) -> list[str]:
        """Returns the id of the response that the request continues, if the provider keeps the conversation.

        The id goes into the name of the request's step, because the request itself then lacks the earlier messages.
        """
        return texts_of(self.request.get("previous_response_id"))

    def inputs(self) -> Iterator[Input]:
        if isinstance(input := self.request.get("input"), str):
            yield [input]
        for item in objects_in(input):
            if item.get("role") == "user":
                yield texts_of(item.get("content"))
            elif str(item.get("type")).endswith("_output"):
                yield Result(id_in(item, "call_id"), item.get("output"))
            elif field := _ARGUMENTS.get(str(item.get("type"))):
                yield SentReply([SentCall(id_in(item, "call_id"), item.get("name"), item.get(field))])
            elif item.get("role") == "assistant":
                yield SentReply([])

    def read_frame(self, frame: JsonObject) -> None:
        kind = frame.get("type")
        index = frame.get("output_index")
        if index is None:  # llama.cpp sends none
            id = frame.get("item_id") or (frame.get("item") or {}).get("id")
            index = self._indexes.setdefault(id, len(self._indexes)) if id else 0
        self._response = frame.get("response") or self._response
        if kind in ("response.output_text.delta", "response.refusal.delta"):
            self._published_types[index] = "message"
            self.live_events.text(frame.get("delta"), index)
        elif kind in ("response.reasoning_summary_text.delta", "response.reasoning_text.delta"):
            self._published_types[index] = "reasoning"
            self.live_events.reasoning(frame.get("delta"), (index, frame.get("summary_index")))
        elif kind == "response.output_item.done":
            self._items[index] = frame["item"]
            self._publish(index, frame["item"])
        elif is_built_in_item(frame.get("item") or {}):
            self._publish(index, frame["item"])
        elif kind in _ENDS:
            self._read_end(kind)

    def _read_end(self, kind: str) -> None:
        """Handles the last event of a stream, whose `response` is the whole reply."""
        self._end = kind
        self.is_over = True
        # Some servers leave the output of this event empty. Then use the items that were streamed.
        if not self._response.get("output") and (self._items or self._response.get("usage")):
            self._response = self._response | {"output": [item for _, item in sorted(self._items.items())]}
        # Publish the items that were not streamed. Compare them by type, because some gateways change the indexes.
        streamed = [*self._published_types.values()]
        first_unused_index = max(self._published_types, default=0) + 1
        for index, item in enumerate(self._response["output"], first_unused_index):
            if item.get("type") not in streamed:
                self._publish(index, item)

    def read_body(self, body: JsonObject) -> None:
        self.read_frame({"type": _ENDS[0], "response": body})

    def joined(self) -> list[JsonObject]:
        """Returns the form of the stream that the step record stores: only its last event."""
        return [{"type": self._end, "response": self._response}]

    def replay(self, joined: list[JsonObject]) -> Iterator[JsonObject]:
        response = joined[0]["response"]
        begun = response | {"status": "in_progress", "output": [], "usage": None, "incomplete_details": None}
        frames = [{"type": kind, "response": begun} for kind in ("response.created", "response.in_progress")]
        for index, item in enumerate(response["output"]):
            frames += (frame | {"output_index": index} for frame in _frames_of_item(item))
        for number, frame in enumerate([*frames, joined[0]]):
            yield frame | {"sequence_number": number}

    def calls(self) -> list[Call]:
        return [_call_of(item) for item in self._response["output"] if item.get("type") in _ARGUMENTS]

    def body(self) -> JsonObject:
        return self._response

    def tokens(self) -> list[JsonObject]:
        return openai_tokens(self._response, "input", "output")

    def error_in(self, frame: JsonObject) -> Any:
        if frame.get("type") == "response.failed":
            return (frame.get("response") or {}).get("error") or "the response has failed"
        return frame.get("error") or (frame if frame.get("type") == "error" else None)

    def _publish(self, index: int, item: JsonObject) -> None:
        """Sends a whole item to readers, unless they have got it already, for example as deltas."""
        if index in self._published_types:
            return
        self._published_types[index] = item.get("type")
        if item.get("type") == "message":
            for part in item.get("content") or ():
                self.live_events.text(part.get("text") or part.get("refusal"), index)
        elif item.get("type") == "reasoning":
            for at, text in enumerate([*texts_of(item.get("summary")), text_of(item.get("content"))]):
                self.live_events.reasoning(text, (index, at))
        elif is_built_in_item(item):
            self.live_events.tool()


def _frames_of_item(item: JsonObject) -> Iterator[JsonObject]:
    """Rebuilds the events with which an output item streams."""
    kind = item.get("type", "")
    # The fields that make the item look unfinished in its first event.
    empty: JsonObject = {"status": "in_progress"} if item.get("status") else {}
    frames: list[JsonObject] = []
    if field := _ARGUMENTS.get(kind):
        empty[field] = ""
        frames += _frames_of_text(f"response.{kind}_{field}", field, item.get(field, ""))
        frames[-1]["name"] = item.get("name")
    elif kind in ("message", "reasoning"):
        for field in (field for field in _PART_EVENTS if item.get(field)):
            empty[field] = []
            for index, part in enumerate(item[field]):
                frames += (frame | {f"{field}_index": index} for frame in _frames_of_part(_PART_EVENTS[field], part))
    yield {"type": "response.output_item.added", "item": item | empty}
    yield from (frame | {"item_id": item.get("id")} for frame in frames)
    yield {"type": "response.output_item.done", "item": item}


def _frames_of_part(events: str, part: JsonObject) -> Iterator[JsonObject]:
    """Rebuilds the events of a part of an item. `events` is the prefix of their types."""
    if part.get("type") in _TEXTS:
        field, text_events = _TEXTS[part["type"]]
        lists: JsonObject = {name: [] for name in ("annotations", "logprobs") if name in part}
        yield {"type": f"{events}.added", "part": part | lists | {field: ""}}
        logprobs = {"logprobs": part.get("logprobs") or []} if part["type"] == "output_text" else {}
        delta, done = _frames_of_text(text_events, field, part.get(field, ""))
        yield delta | logprobs
        for index, annotation in enumerate(part.get("annotations") or ()):
            yield {"type": f"{text_events}.annotation.added", "annotation_index": index, "annotation": annotation}
        yield done | logprobs
    else:
        yield {"type": f"{events}.added", "part": part}
    yield {"type": f"{events}.done", "part": part}


def _frames_of_text(events: str, field: str, text: str) -> tuple[JsonObject, JsonObject]:
    return {"type": f"{events}.delta", "delta": text}, {"type": f"{events}.done", field: text}


def _call_of(item: JsonObject) -> Call:
    arguments = item.get(_ARGUMENTS[item["type"]]) or ""
    # `Call.arguments` is JSON text. The arguments of a function are usually that already, so `as_text` serializes them
    # only if they are no string. The input of a custom tool is free text, which `to_text` quotes as a JSON string.
    text = as_text(arguments) if item["type"] == "function_call" else to_text(arguments)
    return Call(item.get("call_id"), item.get("name", ""), text)
