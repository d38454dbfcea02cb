"""Reads the "extras" of a reply of Anthropic's Messages API: built-in tool calls, their results and cited sources.

Such a reply is a list of content blocks. A built-in tool is one that the provider runs, such as web search.
"""

from collections.abc import Iterator

from ..._api_types import JsonObject
from ._built_in_tools_and_sources import ReplyExtra, cited_source, unknown_part
from ._provider_json import first_object_in, objects_in, without_none


def extras_in(blocks: list[JsonObject]) -> Iterator[ReplyExtra]:
    """Yields the extras of all blocks of a reply."""
    for block in map(without_none, objects_in(blocks)):
        if is_built_in_tool_call(block):
            yield ReplyExtra(block.get("id"), str(block.get("name")), block.get("input"))
        elif call_id := block.get("tool_use_id"):
            has_failed = bool(block.get("is_error") or first_object_in(block, "content").get("error_code"))
            yield ReplyExtra(call_id, result=block.get("content", ""), has_failed=has_failed)
        elif block.get("type") in ("text", "thinking", "redacted_thinking", "tool_use"):
            yield from map(cited_source, objects_in(block.get("citations")))
        else:
            yield unknown_part("anthropic", block.get("type"))


def is_built_in_tool_call(block: JsonObject) -> bool:
    """Returns whether a block has a type such as `server_tool_use`. A call of the program's tool is a `tool_use`."""
    return str(block.get("type")).endswith("_tool_use")
