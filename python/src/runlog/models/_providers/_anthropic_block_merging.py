"""Merges the streamed events of one content block of Anthropic for the step record, and splits them again.

A block has a start event, many deltas and a stop event. They become one "merged block", in which the deltas of the same
type are concatenated:

    {"index": 0, "content_block": {"type": "text", "text": ""}, "deltas": [{"type": "text_delta", "text": "Hello"}]}
"""

import contextlib
import json
from collections.abc import Iterator

from ..._api_types import JsonObject
from ._provider_json import without, without_none

_TEXT_FIELD_BY_DELTA_TYPE = {"text_delta": "text", "thinking_delta": "thinking", "input_json_delta": "partial_json"}


def new_merged_block(index: int, content_block: JsonObject) -> JsonObject:
    """Returns the merged block for a start event."""
    return {"index": index, "content_block": content_block, "deltas": []}


def add_delta(merged_block: JsonObject, delta: JsonObject) -> None:
    """Adds a delta to a merged block."""
    if text_field := _TEXT_FIELD_BY_DELTA_TYPE.get(delta["type"]):
        if delta.get(text_field) is None:
            return
        for earlier in merged_block["deltas"]:
            if earlier["type"] == delta["type"]:
                earlier[text_field] += delta[text_field]
                return
    merged_block["deltas"].append({**delta})


def finished_block(merged_block: JsonObject) -> JsonObject:
    """Returns the block as a reply without a stream would have it."""
    block = {**merged_block["content_block"]}
    for delta in merged_block["deltas"]:
        text_field = _TEXT_FIELD_BY_DELTA_TYPE.get(delta["type"])
        if text_field == "partial_json":
            with contextlib.suppress(ValueError):  # the input is empty or cut off
                block["input"] = json.loads(delta[text_field])
        elif text_field:
            block[text_field] = (block.get(text_field) or "") + delta[text_field]
        elif delta.get("citation"):
            block["citations"] = [*(block.get("citations") or ()), delta["citation"]]
        else:  # any other delta, such as the signature of a thinking block, sets fields of the block
            block |= without_none(without(delta, "type"))
    return block


def generate_events(merged_frames: list[JsonObject]) -> Iterator[JsonObject]:
    """Yields the events of a stored stream, which is a list of merged blocks and unchanged events."""
    for frame in merged_frames:
        if "deltas" not in frame:
            yield frame
            continue
        index = frame["index"]
        yield {"type": "content_block_start", "index": index, "content_block": frame["content_block"]}
        for delta in frame["deltas"]:
            yield {"type": "content_block_delta", "index": index, "delta": delta}
        yield {"type": "content_block_stop", "index": index}
