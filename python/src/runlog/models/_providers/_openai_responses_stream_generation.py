"""Generates a whole stream of OpenAI's Responses API from its last event, which is all that a step record must store.

A reply is a list of items, and a message or a reasoning item has parts. Each item and each part is streamed as an
`added` event without content, one `delta` event with all content, and a `done` event.
"""

from collections.abc import Iterator
from typing import NamedTuple

from ..._api_types import JsonObject


class _StreamedText(NamedTuple):
    """How the events of a stream carry one kind of text."""

    field: str
    event_prefix: str

    def delta_event(self, item_or_part: JsonObject) -> JsonObject:
        return {"type": f"{self.event_prefix}.delta", "delta": item_or_part.get(self.field, "")}

    def done_event(self, item_or_part: JsonObject) -> JsonObject:
        return {"type": f"{self.event_prefix}.done", self.field: item_or_part.get(self.field, "")}


ARGUMENT_FIELD_BY_ITEM_TYPE = {"function_call": "arguments", "custom_tool_call": "input"}
_TEXT_BY_PART_TYPE = {
    "output_text": _StreamedText("text", "response.output_text"),
    "refusal": _StreamedText("refusal", "response.refusal"),
    "reasoning_text": _StreamedText("text", "response.reasoning_text"),
    "summary_text": _StreamedText("text", "response.reasoning_summary_text"),
}
_EVENT_PREFIX_BY_PART_LIST = {"summary": "response.reasoning_summary_part", "content": "response.content_part"}


def generate_events(last_event: JsonObject) -> Iterator[JsonObject]:
    """Yields all events of the stream that ends with `last_event`."""
    response = last_event["response"]
    empty_response = response | {"status": "in_progress", "output": [], "usage": None, "incomplete_details": None}
    events = [{"type": kind, "response": empty_response} for kind in ("response.created", "response.in_progress")]
    for index, item in enumerate(response["output"]):
        events += (event | {"output_index": index} for event in _events_of_item(item))
    for number, event in enumerate([*events, last_event]):
        yield event | {"sequence_number": number}


def _events_of_item(item: JsonObject) -> Iterator[JsonObject]:
    item_type = item.get("type", "")
    emptied_fields: JsonObject = {"status": "in_progress"} if item.get("status") else {}
    content_events: list[JsonObject] = []
    if argument_field := ARGUMENT_FIELD_BY_ITEM_TYPE.get(item_type):
        emptied_fields[argument_field] = ""
        arguments = _StreamedText(argument_field, f"response.{item_type}_{argument_field}")
        content_events = [arguments.delta_event(item), arguments.done_event(item) | {"name": item.get("name")}]
    elif item_type in ("message", "reasoning"):
        for list_name in _EVENT_PREFIX_BY_PART_LIST:
            if item.get(list_name):
                emptied_fields[list_name] = []
                content_events += _events_of_part_list(item, list_name)
    yield {"type": "response.output_item.added", "item": item | emptied_fields}
    yield from (event | {"item_id": item.get("id")} for event in content_events)
    yield {"type": "response.output_item.done", "item": item}


def _events_of_part_list(item: JsonObject, list_name: str) -> Iterator[JsonObject]:
    for index, part in enumerate(item[list_name]):
        for event in _events_of_part(part, _EVENT_PREFIX_BY_PART_LIST[list_name]):
            yield event | {f"{list_name}_index": index}


def _events_of_part(part: JsonObject, event_prefix: str) -> Iterator[JsonObject]:
    if text := _TEXT_BY_PART_TYPE.get(part.get("type", "")):
        emptied_lists: JsonObject = {name: [] for name in ("annotations", "logprobs") if name in part}
        yield {"type": f"{event_prefix}.added", "part": part | emptied_lists | {text.field: ""}}
        yield from _events_of_text(part, text)
    else:
        yield {"type": f"{event_prefix}.added", "part": part}
    yield {"type": f"{event_prefix}.done", "part": part}


def _events_of_text(part: JsonObject, text: _StreamedText) -> Iterator[JsonObject]:
    logprobs = {"logprobs": part.get("logprobs") or []} if part["type"] == "output_text" else {}
    yield text.delta_event(part) | logprobs
    for index, annotation in enumerate(part.get("annotations") or ()):
        yield {"type": f"{text.event_prefix}.annotation.added", "annotation_index": index, "annotation": annotation}
    yield text.done_event(part) | logprobs
