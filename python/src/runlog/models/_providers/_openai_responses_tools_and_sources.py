"""Reads the "extras" of a reply of OpenAI's Responses API: built-in tool calls, generated images and cited sources.

Such a reply is a list of items. A built-in tool is one that the provider defines, such as web search.
"""

from collections.abc import Iterator

from ..._api_types import JsonObject
from ._built_in_tools_and_sources import ReplyExtra, cited_source, inline_file, unknown_part
from ._provider_json import objects_in, without, without_none

# All fields of a built-in tool call are its arguments, except for these two groups.
_OUTCOME_FIELDS = ("status", "output", "outputs", "result", "results", "error")
_BOOKKEEPING_FIELDS = ("id", "type", "call_id", "fingerprint")

_PROGRAM_TOOL_CALLS = ("function_call", "custom_tool_call")


def extras_in(response: JsonObject) -> Iterator[ReplyExtra]:
    """Yields the extras of all items of a reply."""
    for item in map(without_none, objects_in(response["output"])):
        kind = item.get("type")
        if is_built_in_tool_call(item):
            yield from _extras_of_tool_call(item)
        elif str(kind).endswith("_output"):
            # This item is the result of a call in another item, which has the same `call_id`.
            yield ReplyExtra(item.get("call_id"), result=without(item, *_BOOKKEEPING_FIELDS))
        elif kind == "message":
            yield from _extras_of_message(item)
        elif kind not in ("reasoning", *_PROGRAM_TOOL_CALLS):
            yield unknown_part("openai", kind)


def is_built_in_tool_call(item: JsonObject) -> bool:
    """Returns whether an item calls a built-in tool, or requests an approval for that."""
    kind = str(item.get("type"))
    if kind in _PROGRAM_TOOL_CALLS or kind.endswith("_output"):
        return False
    return bool(item.get("call_id")) or kind.endswith(("_call", "_approval_request"))


def _extras_of_message(item: JsonObject) -> Iterator[ReplyExtra]:
    for part in objects_in(item.get("content")):
        if part.keys() & {"text", "refusal"}:
            yield from map(cited_source, objects_in(part.get("annotations")))
        else:
            yield unknown_part("openai", part.get("type"))


def _extras_of_tool_call(item: JsonObject) -> list[ReplyExtra]:
    """Returns a built-in tool call with its result, and the file if the tool has generated an image."""
    kind = str(item.get("type"))
    call = _call_without_result(item, kind)
    # A `call_id` links a call to the `*_output` item with its result. Other calls contain their own result.
    has_result_in_other_item = _is_approval_request(kind) or item.get("call_id") or kind == "tool_search_call"
    if has_result_in_other_item:
        return [call]
    if kind == "image_generation_call" and item.get("result"):
        call.result = {"status": "completed"}
        return [call, inline_file(f"image/{item.get('output_format', 'png')}", item["result"])]
    call.result = {name: value for name, value in item.items() if name in _OUTCOME_FIELDS}
    call.has_failed = item.get("status") == "failed" or bool(item.get("error"))
    return [call]


def _call_without_result(item: JsonObject, kind: str) -> ReplyExtra:
    name = kind.removesuffix("_call")
    arguments = without(item, *_BOOKKEEPING_FIELDS, *_OUTCOME_FIELDS)
    # In an approval request, the fields `name` and `arguments` describe another tool call.
    if not _is_approval_request(kind):
        name = str(item.get("name") or name)
        arguments = item.get("arguments", arguments)
    return ReplyExtra(item.get("call_id") or item.get("id"), name, arguments)


def _is_approval_request(kind: str) -> bool:
    return kind.endswith("_request")
