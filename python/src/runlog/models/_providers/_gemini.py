"""Reads requests and replies of `generateContent` in Google's Gemini API and in Vertex AI.

`ApiFormat` describes the methods. A streamed reply is a series of partial responses, which are merged into one for the
step record. A reply has a list of alternative "candidates", and only the first is in the conversation.
"""

import json
from collections.abc import Iterator

from ..._api_types import JsonObject
from ..._events import object_in, to_text
from ..._usage._provider_reports import gemini_report
from .._api_format import ApiFormat, ConversationEntry, ModelMessage, SentCall, ToolCall, ToolResult, UserMessage
from .._stream_compaction import DeltaPatterns
from ._built_in_tools_and_sources import ReplyExtra
from ._gemini_stream import generate_chunks, merge_candidate, parts_of
from ._gemini_tools_and_sources import extras_in, is_built_in_tool_call
from ._provider_json import id_in, objects_in, overlay, texts_of, without


class GeminiFormat(ApiFormat):
    """One request to Gemini, and its reply."""

    name = "gemini"
    provider = "google"
    # Which fields of a frame count as deltas that can be merged. Each pattern matches a path without list indexes.
    delta_patterns = DeltaPatterns(
        concatenated_fields=r"^\.candidates\.content\.parts\.text$",
        output_fields=r"^\.candidates\.(?!safetyRatings)",
        latest_value_fields=r"^\.(usageMetadata|createTime)$",
        index_fields=r"^\.candidates\.index$",
    )

    def __post_init__(self) -> None:
        self._top_level_fields: JsonObject = {}  # such as `usageMetadata`
        self._candidates: dict[int, JsonObject] = {}
        self._text_count = 0
        self._usage: JsonObject = {}  # of all frames, because the last one can lack a count

    def conversation(self) -> Iterator[ConversationEntry]:
        for message in objects_in(self.request["contents"]):
            if message.get("role") == "model":
                calls = _part_fields(message, "functionCall", "function_call")
                yield ModelMessage([SentCall(id_in(call, "id"), call.get("name"), call.get("args")) for call in calls])
            results = _part_fields(message, "functionResponse", "function_response")
            yield from map(_tool_result_of, results)
            if message.get("role") != "model" and not results:
                yield UserMessage(texts_of(objects_in(message.get("parts"))))

    def read_frame(self, frame: JsonObject) -> None:
        overlay(self._top_level_fields, without(frame, "candidates"))
        overlay(self._usage, object_in(frame, "usageMetadata"))
        for candidate in frame.get("candidates") or ():
            index = candidate.get("index") or 0
            merge_candidate(self._candidates.setdefault(index, {}), candidate)
            if index == 0:
                for part in parts_of(candidate):
                    self._publish(part)

    def read_body(self, body: JsonObject) -> None:
        if not body.keys() & {"candidates", "promptFeedback", "usageMetadata"}:
            raise KeyError("candidates")  # the caller reports this as a body that is not in Gemini's format
        self.read_frame(body)

    def is_complete(self) -> bool:
        # The response to a blocked prompt has no candidates.
        if (self._top_level_fields.get("promptFeedback") or {}).get("blockReason"):
            return True
        candidates = self._candidates.values()
        return bool(candidates) and all(candidate.get("finishReason") for candidate in candidates)

    def merged_frames(self) -> list[JsonObject]:
        return [self._merged_response()]

    def generate_stream(self, merged_frames: list[JsonObject]) -> Iterator[JsonObject]:
        [response] = merged_frames
        return generate_chunks(response)

    def tool_calls(self) -> list[ToolCall]:
        calls = objects_in([part.get("functionCall") for part in parts_of(self._candidates.get(0, {}))])
        return [ToolCall(call.get("id"), call.get("name", ""), to_text(call.get("args") or {})) for call in calls]

    def extras(self) -> Iterator[ReplyExtra]:
        return extras_in(self._merged_response())

    def usage_reports(self) -> list[JsonObject]:
        return [gemini_report(self._merged_response() | {"usageMetadata": self._usage})]

    def _merged_response(self) -> JsonObject:
        candidates = [candidate for _, candidate in sorted(self._candidates.items())]
        return self._top_level_fields | ({"candidates": candidates} if candidates else {})

    def _publish(self, part: JsonObject) -> None:
        """Sends a part to the run's readers. Reasoning that follows a text gets a message of its own."""
        if is_built_in_tool_call(part):
            # Gemini has run this tool itself. Its events come with the step record, so only its position is noted now.
            self.live_events.reserve_tool_position()
        elif part.get("thought"):
            self.live_events.reasoning(part.get("text"), part=self._text_count)
        elif part.get("text"):
            self._text_count += 1
            self.live_events.text(part["text"])


def _tool_result_of(function_response: JsonObject) -> ToolResult:
    """By Google's convention, a response has its value in `output` or `result`, and a failure in `error`.

    Pydantic AI uses `return_value`.
    """
    value = function_response.get("response")
    has_failed = isinstance(value, dict) and bool(value.get("error"))
    if isinstance(value, dict) and len(value) == 1:
        value = value.get("output", value.get("result", value.get("return_value", value)))
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    content = [text, *objects_in(function_response.get("parts"))]
    return ToolResult(id_in(function_response, "id"), content, has_failed, function_response.get("name"))


def _part_fields(message: JsonObject, name: str, snake_case_name: str) -> list[JsonObject]:
    """Returns one field of each part that has it. A request can spell the field in either way."""
    return objects_in([part.get(name, part.get(snake_case_name)) for part in objects_in(message.get("parts"))])
