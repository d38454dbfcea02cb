"""Reads requests and replies in the format of Anthropic's Messages API.

A streamed reply has a start event, many deltas and a stop event for each content block. For the step record, these
become one entry `{"index", "content_block", "deltas"}`, in which deltas of the same type are concatenated. All other

The class implements `WireFormat` (`_wire.py`). It sends text and reasoning to the run's readers through `live_events`.
`live_events.tool()` only reserves the position of a built-in tool call, whose events are written later.
events are stored as they are, except `ping`. `replay` turns the entries into events again.
"""

import contextlib
import json
from collections.abc import Iterator

from .._api_types import JsonObject
from .._events import to_text
from ._built_in_tools_and_citations import is_built_in_block
from ._live_events import SIGNED_AFTER, SIGNED_WITH
from ._signed_thinking import digest_of, setup_of
from ._stream_compaction import DeltaPatterns
from ._wire import (
    BrokenStream,
    Call,
    Input,
    Result,
    SentCall,
    SentReply,
    WireFormat,
    id_in,
    objects_in,
    sum_of,
    texts_of,
    update,
)

# The types of deltas that are concatenated, each with the field that has its text.
_JOINED = {"text_delta": "text", "thinking_delta": "thinking", "input_json_delta": "partial_json"}


class Anthropic(WireFormat):
    """Keeps the events of a stream, but each block as one entry with its `deltas`."""

    name, provider, has_event_names = "anthropic", "anthropic", True
    # These patterns let `_stream_compaction.py` merge consecutive events. They match the paths of an event's fields.
    # `grows` has the texts that the next event continues. `model_output` has all fields with output of the model: an
    # event with an unknown field there is not merged.
    deltas = DeltaPatterns(grows=r"^\.delta\.(text|thinking|partial_json)$", model_output=r"^\.delta\.")

    def __post_init__(self) -> None:
        self._entries: list[JsonObject] = []  # what is stored: the blocks and all other events, in their order
        self._blocks: dict[int, JsonObject] = {}  # those of `_entries` that are blocks, by their index
        self._message: JsonObject = {}  # the message of the start event, or the whole reply without a stream
        self._usage: JsonObject = {}

    def continued(self) -> list[str]:
        """Returns the id of the reply that the request continues, if the provider keeps the conversation.

        The id goes into the name of the request's step, because the request itself then lacks the earlier messages.
        """
        return [str(thread.get("previous_message_id")) for thread in objects_in(self.request.get("thread"))]

    def inputs(self) -> Iterator[Input]:
        for message in objects_in(self.request["messages"]):
            blocks = objects_in(message.get("content"))
            results = [block for block in blocks if block.get("type") == "tool_result"]
            for block in results:
                yield Result(id_in(block, "tool_use_id"), block.get("content"), bool(block.get("is_error")))
            if message.get("role") == "assistant":
                uses = [block for block in blocks if block.get("type") == "tool_use"]
                yield SentReply([SentCall(id_in(use, "id"), use.get("name"), use.get("input")) for use in uses])
            # Tool results also have the role "user". Such a message is not one that the user has written.
            if message.get("role") == "user" and not results:
                yield texts_of(message.get("content"))

    def read_frame(self, frame: JsonObject) -> None:
        match frame.get("type"):
            case "ping" | "content_block_stop":  # a ping has no content, and `replay` adds the stop events again
                pass
            case "content_block_start":
                index, block = frame["index"], frame["content_block"]
                self._blocks[index] = {"index": index, "content_block": block, "deltas": []}
                self._entries.append(self._blocks[index])
                self._publish(index, block)
            case "content_block_delta":
                if frame["index"] not in self._blocks:
                    raise BrokenStream("a block has no start")
                _add(self._blocks[frame["index"]]["deltas"], frame["delta"])
                self._publish(frame["index"], frame["delta"])
            case "message_start":
                if self._message:
                    raise BrokenStream("the stream begins a second message")
                self._entries.append(frame)
                # The message already has content if code that the provider runs calls a tool.
                self.read_body({"content": []} | frame["message"])
            case kind:
                self._entries.append(frame)
                # `message_delta` has the final token counts.
                self._usage |= {name: count for name, count in (frame.get("usage") or {}).items() if count is not None}
                self.is_over |= kind == "message_stop"

    def read_body(self, body: JsonObject) -> None:
        self._message = body
        update(self._usage, body.get("usage") or {})
        for index, block in enumerate(body["content"] or ()):
            self._publish(index, block)

    def is_complete(self) -> bool:
        return self.is_over and bool(self._message)

    def joined(self) -> list[JsonObject]:
        """Returns the form of the stream that the step record stores."""
        return self._entries

    def replay(self, joined: list[JsonObject]) -> Iterator[JsonObject]:
        for entry in joined:
            if "deltas" not in entry:
                yield entry
                continue
            index = entry["index"]
            yield {"type": "content_block_start", "index": index, "content_block": entry["content_block"]}
            yield from ({"type": "content_block_delta", "index": index, "delta": delta} for delta in entry["deltas"])
            yield {"type": "content_block_stop", "index": index}

    def calls(self) -> list[Call]:
        # Pair each block with its deltas. The blocks of the message itself are complete, and have none.
        blocks: list[tuple[JsonObject, list[JsonObject]]] = [(block, []) for block in self._message["content"] or ()]
        blocks += [(entry["content_block"], entry["deltas"]) for entry in self._blocks.values()]
        return [_call_of(block, deltas) for block, deltas in blocks if block.get("type") == "tool_use"]

    def body(self) -> JsonObject:
        return {"content": [*(self._message["content"] or ()), *content_of([*self._blocks.values()])]}

    def tokens(self) -> list[JsonObject]:
        """Returns the usage of each model pass in the reply.

        Compaction and advisors are extra passes in `iterations`.
        """
        passes = [self._tokens_of(usage) for usage in objects_in(self._usage.get("iterations")) or [self._usage]]
        passes[-1]["reasoningTokens"] = (self._usage.get("output_tokens_details") or {}).get("thinking_tokens")
        return passes

    def _tokens_of(self, usage: JsonObject) -> JsonObject:
        read, written = usage.get("cache_read_input_tokens"), usage.get("cache_creation_input_tokens")
        return {
            "model": usage.get("model") or self._message.get("model"),
            "inputTokens": sum_of(usage.get("input_tokens"), read, written),
            "outputTokens": usage.get("output_tokens"),
            "cachedInputTokens": read,
            "cacheWriteInputTokens": written,
        }

    def _publish(self, index: int, part: JsonObject) -> None:
        """Publishes a content block or a delta to readers."""
        kind = part.get("type")
        if kind in ("text", "text_delta"):
            self.live_events.text(part.get("text"))
        elif is_built_in_block(part):
            self.live_events.tool()
        elif kind in ("thinking", "thinking_delta", "signature_delta", "redacted_thinking"):
            self.live_events.reasoning(part.get("thinking"), index)
            if signature := part.get("signature") or part.get("data"):
                self.live_events.signature(
                    signature, index, lambda: self._digests_for(index), is_redacted=bool(part.get("data"))
                )

    def _digests_for(self, index: int) -> JsonObject:
        """Returns the digests of what Anthropic has signed together with a thinking block."""
        before = self.body()["content"][:index]
        messages = [*objects_in(self.request["messages"]), {"role": "assistant", "content": before}]
        return {SIGNED_AFTER: digest_of(messages), SIGNED_WITH: setup_of(self.request)}


def _add(deltas: list[JsonObject], delta: JsonObject) -> None:
    """Adds a delta to those of a block. It joins texts of the same type."""
    field = _JOINED.get(delta["type"])
    if field and delta.get(field) is None:
        return
    if field and (same := next((one for one in deltas if one["type"] == delta["type"]), None)):
        same[field] += delta[field]
    else:
        deltas.append({**delta})


def content_of(entries: list[JsonObject]) -> list[JsonObject]:
    """Returns the blocks of a stored stream."""
    whole = [block for entry in entries for block in (entry.get("message") or {}).get("content") or ()]
    return whole + [_block_of(entry["content_block"], entry["deltas"]) for entry in entries if "deltas" in entry]


def _block_of(begun: JsonObject, deltas: list[JsonObject]) -> JsonObject:
    """Applies deltas to a copy of the block with which they began."""
    block = {**begun}
    for delta in deltas:
        if (field := _JOINED.get(delta["type"])) == "partial_json":
            with contextlib.suppress(ValueError):  # the input is empty or cut off
                block["input"] = json.loads(delta[field])
        elif field:
            block[field] = (block.get(field) or "") + delta[field]
        elif delta.get("citation"):
            block["citations"] = [*(block.get("citations") or ()), delta["citation"]]
        else:
            block |= {name: value for name, value in delta.items() if name != "type" and value is not None}
    return block


def _call_of(block: JsonObject, deltas: list[JsonObject]) -> Call:
    streamed = "".join(delta.get("partial_json", "") for delta in deltas)
    # `Call.arguments` is JSON text. Without streamed pieces, `to_text` serializes the block's input.
    return Call(block.get("id"), block.get("name", ""), streamed or to_text(block.get("input") or {}))
