"""Reads requests and replies of OpenAI's Responses API. `ApiFormat` describes the methods.

A reply is a list of output items, such as messages, reasoning and tool calls. The last event of a stream repeats the
whole reply, so only that event is stored. The events before it serve to show the output to the run's readers early.
"""

from collections.abc import Iterator
from typing import Any

from ..._api_types import JsonObject
from ..._events import as_text, object_in, to_text
from ..._usage._provider_reports import responses_report
from .._api_format import ApiFormat, ConversationEntry, ModelMessage, SentCall, ToolCall, ToolResult, UserMessage
from .._stream_compaction import DeltaPatterns
from ._built_in_tools_and_sources import ReplyExtra
from ._openai_responses_stream_generation import ARGUMENT_FIELD_BY_ITEM_TYPE, generate_events
from ._openai_responses_tools_and_sources import extras_in, is_built_in_tool_call
from ._provider_json import id_in, objects_in, text_of, texts_of

_COMPLETED_EVENT = "response.completed"
_LAST_EVENTS = (_COMPLETED_EVENT, "response.incomplete")
_TEXT_DELTA_EVENTS = ("response.output_text.delta", "response.refusal.delta")
_REASONING_DELTA_EVENTS = ("response.reasoning_summary_text.delta", "response.reasoning_text.delta")


class ResponsesFormat(ApiFormat):
    """One request to the Responses API, and its reply."""

    name = "responses"
    provider = "openai"
    has_event_names = True
    # Which events of a stream are deltas that can be merged. The patterns for fields match paths such as `.delta`.
    delta_patterns = DeltaPatterns(
        concatenated_fields=r"^\.(delta|logprobs)$",
        output_fields=r"^\.(?!item_id$|\w+_index$)",
        latest_value_fields=r"^\.(obfuscation|sequence_number)$",
        event_types=r"(text|refusal|arguments|input|code|command|diff)\.delta$",
    )
    # The fields of a request that its reply repeats. The step record omits them.
    echoed_fields = (
        *("instructions", "tools", "tool_choice", "text", "prompt", "input"),
        *("metadata", "user", "safety_identifier", "prompt_cache_key"),
    )

    def __post_init__(self) -> None:
        self._last_event_type = ""
        self._latest_response: JsonObject = {}
        self._index_by_item_id: dict[str, int] = {}
        self._finished_item_by_index: dict[int, JsonObject] = {}
        self._published_type_by_index: dict[int, object] = {}

    def conversation(self) -> Iterator[ConversationEntry]:
        input = self.request.get("input")
        if isinstance(input, str):
            yield UserMessage([input])
        for item in objects_in(input):
            item_type = str(item.get("type"))
            if item.get("role") == "user":
                yield UserMessage(texts_of(item.get("content")))
            elif item_type.endswith("_output"):
                yield ToolResult(id_in(item, "call_id"), item.get("output"))
            elif item_type in ARGUMENT_FIELD_BY_ITEM_TYPE:  # the call of a function or a custom tool
                arguments = item.get(ARGUMENT_FIELD_BY_ITEM_TYPE[item_type])
                yield ModelMessage([SentCall(id_in(item, "call_id"), item.get("name"), arguments)])
            elif item.get("role") == "assistant":
                yield ModelMessage([])

    def previous_reply_ids(self) -> list[str]:
        return texts_of(self.request.get("previous_response_id"))

    def error_in(self, frame: JsonObject) -> Any:
        if frame.get("type") == "response.failed":
            return (frame.get("response") or {}).get("error") or "the response has failed"
        return frame.get("error") or (frame if frame.get("type") == "error" else None)

    def read_frame(self, frame: JsonObject) -> None:
        event_type = frame.get("type")
        index = self._item_index_of(frame)
        self._latest_response = frame.get("response") or self._latest_response
        if event_type in _TEXT_DELTA_EVENTS:
            self._published_type_by_index[index] = "message"
            self.live_events.text(frame.get("delta"), part=index)
        elif event_type in _REASONING_DELTA_EVENTS:
            self._published_type_by_index[index] = "reasoning"
            self.live_events.reasoning(frame.get("delta"), part=(index, frame.get("summary_index")))
        elif event_type == "response.output_item.done":
            self._finished_item_by_index[index] = frame["item"]
            self._publish_item_once(index, frame["item"])
        elif is_built_in_tool_call(frame.get("item") or {}):
            self._publish_item_once(index, frame["item"])
        elif event_type in _LAST_EVENTS:
            self._last_event_type = event_type
            self.is_over = True
            self._fill_in_missing_output()
            self._publish_unstreamed_items()

    def read_body(self, body: JsonObject) -> None:
        self.read_frame({"type": _COMPLETED_EVENT, "response": body})

    def merged_frames(self) -> list[JsonObject]:
        return [{"type": self._last_event_type, "response": self._latest_response}]

    def generate_stream(self, merged_frames: list[JsonObject]) -> Iterator[JsonObject]:
        return generate_events(last_event=merged_frames[0])

    def tool_calls(self) -> list[ToolCall]:
        items = self._latest_response["output"]
        return [_tool_call_of(item) for item in items if item.get("type") in ARGUMENT_FIELD_BY_ITEM_TYPE]

    def extras(self) -> Iterator[ReplyExtra]:
        return extras_in(self._latest_response)

    def extras_so_far(self) -> Iterator[ReplyExtra]:
        return extras_in({"output": [item for _, item in sorted(self._finished_item_by_index.items())]})

    def usage_reports(self) -> list[JsonObject]:
        output = self._latest_response.get("output") or [*self._finished_item_by_index.values()]
        return [responses_report(self._latest_response | {"output": output})]

    def has_final_counts(self) -> bool:
        has_failed = self._latest_response.get("status") == "failed"
        return self.is_over or (has_failed and bool(self._latest_response.get("usage")))

    def read_counts_of_failure(self, frame: JsonObject) -> None:
        self._latest_response = self._latest_response | (object_in(frame, "response") or frame)

    def _item_index_of(self, frame: JsonObject) -> Any:
        """Returns the position in the reply of the item that an event is about."""
        if frame.get("output_index") is not None:
            return frame["output_index"]
        # llama.cpp sends no index, so number the items in the order in which their ids appear.
        item_id = frame.get("item_id") or (frame.get("item") or {}).get("id")
        if not item_id:
            return 0
        return self._index_by_item_id.setdefault(item_id, len(self._index_by_item_id))

    def _fill_in_missing_output(self) -> None:
        """Some servers leave the output of the last event empty. This puts the streamed items there.

        A response that has `usage`, but no items at all, gets an empty list.
        """
        response = self._latest_response
        if not response.get("output") and (self._finished_item_by_index or response.get("usage")):
            items = [item for _, item in sorted(self._finished_item_by_index.items())]
            self._latest_response = response | {"output": items}

    def _publish_unstreamed_items(self) -> None:
        """Publishes the items that only the last event has. It compares types, because some gateways change indexes."""
        streamed_types = [*self._published_type_by_index.values()]
        # The items get new indexes, so that `_publish_item_once` takes none of them for a streamed one.
        first_unused_index = max(self._published_type_by_index, default=0) + 1
        for index, item in enumerate(self._latest_response["output"], first_unused_index):
            if item.get("type") not in streamed_types:
                self._publish_item_once(index, item)

    def _publish_item_once(self, index: int, item: JsonObject) -> None:
        """Sends a whole item to the run's readers, unless they have got it already, for example as deltas."""
        if index in self._published_type_by_index:
            return
        self._published_type_by_index[index] = item.get("type")
        if item.get("type") == "message":
            for content in item.get("content") or ():
                self.live_events.text(content.get("text") or content.get("refusal"), part=index)
        elif item.get("type") == "reasoning":
            for text_index, text in enumerate([*texts_of(item.get("summary")), text_of(item.get("content"))]):
                self.live_events.reasoning(text, part=(index, text_index))
        elif is_built_in_tool_call(item):
            # The events of this call are written later, with the step record. This keeps its position in the text.
            self.live_events.reserve_tool_position()


def _tool_call_of(item: JsonObject) -> ToolCall:
    arguments = item.get(ARGUMENT_FIELD_BY_ITEM_TYPE[item["type"]]) or ""
    # A function's arguments are usually JSON text already. A custom tool gets free text, which `to_text` quotes.
    json_text = as_text(arguments) if item["type"] == "function_call" else to_text(arguments)
    return ToolCall(item.get("call_id"), item.get("name", ""), json_text)
