"""Reads requests and replies of Anthropic's Messages API. `ApiFormat` describes the methods.

A reply is a list of content blocks. In a stream, each block has a start event, many deltas and a stop event. For the
step record, these become one "merged block" (see `_anthropic_block_merging.py`). Other events are stored as they are.
"""

from collections.abc import Iterator

from ..._api_types import JsonObject
from ..._events import object_in, to_text
from ..._usage._provider_reports import anthropic_reports
from .._api_format import (
    ApiFormat,
    BrokenStream,
    ConversationEntry,
    ModelMessage,
    SentCall,
    ToolCall,
    ToolResult,
    UserMessage,
)
from .._live_events import SIGNED_AFTER, SIGNED_WITH
from .._stream_compaction import DeltaPatterns
from ._anthropic_block_merging import add_delta, finished_block, generate_events, new_merged_block
from ._anthropic_tools_and_sources import extras_in, is_built_in_tool_call
from ._built_in_tools_and_sources import ReplyExtra
from ._provider_json import id_in, objects_in, overlay, texts_of, without_none
from ._thinking_digests import digest_of, setup_digest_of


class AnthropicFormat(ApiFormat):
    """One request to the Messages API, and its reply."""

    name = "anthropic"
    provider = "anthropic"
    has_event_names = True
    delta_patterns = DeltaPatterns(
        concatenated_fields=r"^\.delta\.(text|thinking|partial_json)$", output_fields=r"^\.delta\."
    )

    def __post_init__(self) -> None:
        self._merged_frames: list[JsonObject] = []  # the merged blocks and the other events, in their order
        self._merged_block_by_index: dict[int, JsonObject] = {}
        self._message: JsonObject = {}  # the message of the start event, or the whole reply without a stream
        self._usage: JsonObject = {}
        self._has_final_counts = False

    def conversation(self) -> Iterator[ConversationEntry]:
        for message in objects_in(self.request["messages"]):
            results = _blocks_of_type("tool_result", message)
            for block in results:
                yield ToolResult(id_in(block, "tool_use_id"), block.get("content"), bool(block.get("is_error")))
            if message.get("role") == "assistant":
                calls = _blocks_of_type("tool_use", message)
                yield ModelMessage([SentCall(id_in(call, "id"), call.get("name"), call.get("input")) for call in calls])
            # Tool results also have the role "user". Such a message is not one that the user has written.
            if message.get("role") == "user" and not results:
                yield UserMessage(texts_of(message.get("content")))

    def previous_reply_ids(self) -> list[str]:
        # With the field `thread`, a request continues a conversation that Anthropic keeps. It is no thread of runlog.
        return [str(thread.get("previous_message_id")) for thread in objects_in(self.request.get("thread"))]

    def read_frame(self, frame: JsonObject) -> None:
        match frame.get("type"):
            case "ping" | "content_block_stop":  # a ping has no content, and stop events can be generated again
                pass
            case "content_block_start":
                index, block = frame["index"], frame["content_block"]
                self._merged_block_by_index[index] = new_merged_block(index, block)
                self._merged_frames.append(self._merged_block_by_index[index])
                self._publish(index, block)
            case "content_block_delta":
                if frame["index"] not in self._merged_block_by_index:
                    raise BrokenStream("a block has no start")
                add_delta(self._merged_block_by_index[frame["index"]], frame["delta"])
                self._publish(frame["index"], frame["delta"])
            case "message_start":
                if self._message:
                    raise BrokenStream("the stream begins a second message")
                self._merged_frames.append(frame)
                # The message already has content if code that the provider runs calls a tool.
                self.read_body({"content": []} | frame["message"])
                self._has_final_counts = bool(self._message.get("stop_reason"))
            case event_type:
                self._merged_frames.append(frame)
                counts = without_none(object_in(frame, "usage"))  # `message_delta` has the final ones
                self._usage |= counts
                self._has_final_counts |= "output_tokens" in counts
                self.is_over |= event_type == "message_stop"

    def read_body(self, body: JsonObject) -> None:
        self._message = body
        overlay(self._usage, object_in(body, "usage"))
        for index, block in enumerate(body["content"] or ()):
            self._publish(index, block)

    def is_complete(self) -> bool:
        return self.is_over and bool(self._message)

    def merged_frames(self) -> list[JsonObject]:
        return self._merged_frames

    def generate_stream(self, merged_frames: list[JsonObject]) -> Iterator[JsonObject]:
        return generate_events(merged_frames)

    def tool_calls(self) -> list[ToolCall]:
        calls = [_tool_call_of(block, []) for block in self._message["content"] or () if _is_tool_call(block)]
        for merged in self._merged_block_by_index.values():
            if _is_tool_call(merged["content_block"]):
                calls.append(_tool_call_of(merged["content_block"], merged["deltas"]))
        return calls

    def extras(self) -> Iterator[ReplyExtra]:
        return extras_in(self._blocks())

    def usage_reports(self) -> list[JsonObject]:
        return anthropic_reports(self._message | {"usage": self._usage})

    def has_final_counts(self) -> bool:
        return self._has_final_counts

    def _blocks(self) -> list[JsonObject]:
        """Returns the content blocks so far, in the form that they have without a stream."""
        return [*(self._message.get("content") or ()), *map(finished_block, self._merged_block_by_index.values())]

    def _publish(self, index: int, block_or_delta: JsonObject) -> None:
        """Sends new content to the run's readers."""
        kind = block_or_delta.get("type")
        if kind in ("text", "text_delta"):
            self.live_events.text(block_or_delta.get("text"))
        elif is_built_in_tool_call(block_or_delta):
            # The events of this call are written later, with the step record. This keeps its position in the text.
            self.live_events.reserve_tool_position()
        elif kind in ("thinking", "thinking_delta", "signature_delta", "redacted_thinking"):
            self.live_events.reasoning(block_or_delta.get("thinking"), part=index)
            redacted_data = block_or_delta.get("data")
            if signature := block_or_delta.get("signature") or redacted_data:
                self.live_events.signature(
                    signature, index, lambda: self._digests_for(index), is_redacted=bool(redacted_data)
                )

    def _digests_for(self, index: int) -> JsonObject:
        """Returns the digests of what Anthropic has signed together with a thinking block.

        Anthropic rejects the block in a prompt in which that has changed. With the digests, a later run can tell.
        """
        earlier_blocks = self._blocks()[:index]
        messages = [*objects_in(self.request["messages"]), {"role": "assistant", "content": earlier_blocks}]
        return {SIGNED_AFTER: digest_of(messages), SIGNED_WITH: setup_digest_of(self.request)}


def _blocks_of_type(block_type: str, message: JsonObject) -> list[JsonObject]:
    return [block for block in objects_in(message.get("content")) if block.get("type") == block_type]


def _is_tool_call(block: JsonObject) -> bool:
    return block.get("type") == "tool_use"


def _tool_call_of(block: JsonObject, deltas: list[JsonObject]) -> ToolCall:
    streamed_json = "".join(delta.get("partial_json", "") for delta in deltas)
    return ToolCall(block.get("id"), block.get("name", ""), streamed_json or to_text(block.get("input") or {}))
