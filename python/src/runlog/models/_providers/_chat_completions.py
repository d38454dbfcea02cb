"""Reads requests and replies of OpenAI's Chat Completions API, which many other providers copy.

`ApiFormat` describes the methods. A streamed reply is a series of chunks, each with a small delta. They are merged into
one chunk for the step record. A reply has a list of alternative "choices", and only the first is in the conversation.
"""

from collections.abc import Iterator
from typing import Any

from ..._api_types import JsonObject
from ..._usage._provider_reports import chat_report
from .._api_format import ApiFormat, ConversationEntry, ModelMessage, ToolCall, ToolResult, UserMessage
from .._stream_compaction import DeltaPatterns
from ._built_in_tools_and_sources import ReplyExtra
from ._chat_completions_delta_merging import MergedChoice
from ._chat_completions_stream_generation import generate_chunks
from ._chat_completions_tool_calls import has_cut_off_arguments, sent_call_of, tool_call_of
from ._chat_completions_tools_and_sources import extras_in
from ._provider_json import id_in, objects_in, overlay, text_of, texts_of, without


class ChatCompletionsFormat(ApiFormat):
    """One request to Chat Completions, and its reply."""

    name = "chat"
    provider = "openai"
    end_marker = "[DONE]"
    # Which fields of a frame count as deltas that can be merged. Each pattern matches a path without list indexes.
    delta_patterns = DeltaPatterns(
        # Log probabilities, text, refusal, reasoning and tool arguments.
        concatenated_fields=r"^\.choices\.(logprobs\.\w+|delta\.(content((\.thinking)?\.text)?|refusal"
        r"|reasoning(_content|_text|_details\.(text|summary))?|tool_calls\.(function\.arguments|custom\.input)))$",
        output_fields=r"^\.choices\.(?!\w*(finish_reason|filter_results))",
        latest_value_fields=r"^\.(obfuscation|p|created|usage)$",
        index_fields=r"^\.choices(\.delta\.tool_calls)?\.index$",
    )

    def __post_init__(self) -> None:
        self._top_level_fields: JsonObject = {}  # such as `id`, `model` and `usage`
        self._choices: dict[int, MergedChoice] = {}

    def conversation(self) -> Iterator[ConversationEntry]:
        for message in objects_in(self.request["messages"]):
            if message.get("role") == "user":
                yield UserMessage(texts_of(message.get("content")))
            elif message.get("role") in ("tool", "function"):
                yield ToolResult(id_in(message, "tool_call_id"), message.get("content"))
            elif message.get("role") == "assistant":
                yield ModelMessage([sent_call_of(call) for call in objects_in(message.get("tool_calls"))])

    def error_in(self, frame: JsonObject) -> Any:
        if error := frame.get("error"):
            return error
        for choice in objects_in(frame.get("choices")):
            if choice.get("finish_reason") == "error":
                return choice.get("error") or "the reply has failed"
        return None

    def read_frame(self, frame: JsonObject) -> None:
        # `obfuscation` is OpenAI's random padding.
        overlay(self._top_level_fields, without(frame, "choices", "obfuscation"))
        for choice in objects_in(frame.get("choices")):
            index = choice.get("index") or 0
            delta = choice.get("delta") or {}
            merged = self._choices.setdefault(index, MergedChoice(index))
            if index == 0:
                self._publish(delta, is_after_text=any(texts_of(merged.message.get("content"))))
            merged.add(choice, delta)

    def read_body(self, body: JsonObject) -> None:
        """Reads a reply without a stream, by converting it to a single chunk."""
        choices = []
        for index, choice in enumerate(objects_in([*body["choices"]])):
            message = choice.get("message") or {}  # a content filter can leave it out
            calls = [call | {"index": number} for number, call in enumerate(objects_in(message.get("tool_calls")))]
            choices.append({"index": index, "delta": message | {"tool_calls": calls}})
        self.read_frame(body | {"choices": choices})

    def is_complete(self) -> bool:
        """Returns whether the stream has delivered the whole reply.

        There are three signs of an end: a `finish_reason` in each choice, the marker `[DONE]`, and the usage. One alone
        is not enough: some servers send no `finish_reason`, and a gateway can add `[DONE]` to half a reply. So two are
        needed. The usage counts as present if the request has not asked for it. Without a `finish_reason`, the
        arguments of the tool calls must be whole, too.
        """
        choices = self._choices.values()
        has_end_marker = self.is_over  # `_reply_reading.py` sets it when `[DONE]` arrives
        has_requested_usage = bool(self._top_level_fields.get("usage")) or not self._requests_usage_chunk()
        if all(choice.has_ended() for choice in choices):
            return bool(choices) and (has_requested_usage or has_end_marker)
        is_cut_off = any(has_cut_off_arguments(choice.tool_calls) for choice in choices)
        return has_requested_usage and has_end_marker and not is_cut_off

    def merged_frames(self) -> list[JsonObject]:
        return [self._top_level_fields | {"choices": [choice.to_json() for choice in self._sorted_choices()]}]

    def generate_stream(self, merged_frames: list[JsonObject]) -> Iterator[JsonObject]:
        return generate_chunks(merged_frames[0], wants_usage_chunk=self._requests_usage_chunk())

    def tool_calls(self) -> list[ToolCall]:
        if 0 not in self._choices:
            return []
        return [tool_call_of(call) for call in self._choices[0].tool_calls]

    def extras(self) -> Iterator[ReplyExtra]:
        choices = [{"message": choice.message} for choice in self._sorted_choices()]
        return extras_in(self._top_level_fields | {"choices": choices}, self.request)

    def usage_reports(self) -> list[JsonObject]:
        return [chat_report(self._top_level_fields)]

    def read_counts_of_failure(self, frame: JsonObject) -> None:
        overlay(self._top_level_fields, without(frame, "choices"))

    def _sorted_choices(self) -> list[MergedChoice]:
        return [choice for _, choice in sorted(self._choices.items())]

    def _requests_usage_chunk(self) -> bool:
        """Returns whether the request asks for a last chunk that has only the usage."""
        return any(options.get("include_usage") for options in objects_in(self.request.get("stream_options")))

    def _publish(self, delta: JsonObject, *, is_after_text: bool) -> None:
        """Sends a delta to the run's readers. Reasoning that follows the text gets a message of its own."""
        self.live_events.reasoning(_reasoning_in(delta), part=is_after_text)
        for tool in objects_in(delta.get("executed_tools")):
            self.live_events.reserve_tool_position(tool.get("index"))
        audio_transcript = (delta.get("audio") or {}).get("transcript")
        for text in (*texts_of(delta.get("content")), delta.get("refusal"), audio_transcript):
            self.live_events.text(text)


def _reasoning_in(delta: JsonObject) -> object:
    """Returns the reasoning text of a delta. Each provider has its own field for it."""
    for name in ("reasoning_content", "reasoning", "reasoning_text"):
        if delta.get(name):
            return delta[name]
    details = [detail.get("text") or detail.get("summary") for detail in objects_in(delta.get("reasoning_details"))]
    mistral_thinking = [text_of(part.get("thinking")) for part in objects_in(delta.get("content"))]
    return text_of(details) or text_of(mistral_thinking)
