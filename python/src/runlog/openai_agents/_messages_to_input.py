"""Converts the conversation in the log (AG-UI messages) to the input items of the OpenAI Agents SDK.

A reply that this adapter has stored has a "layout" in its metadata: the list of its original items, without their
texts. With it, the exact items are rebuilt. Other replies are converted to plain items.

`own_metadata` returns this adapter's part of the metadata of a message or a call. It has the fields of the original
item for which AG-UI has no field, such as `id` and `phase`.
"""

import json
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from .._api_types import JsonObject
from .._prompt_sanitizing import MISSING_RESULT, readable_messages, source_of
from .._tool_call_ids import provider_id
from ._private_api import FAKE_RESPONSES_ID
from ._reply_codec import as_input
from ._reply_from_layout import items_of
from ._reply_layout import in_order, layout_in, own_metadata
from ._tool_output_codec import for_the_model


def input_items(
    messages: list[JsonObject], stored: Mapping[str, JsonObject] | None = None, *, reasoning_ids: bool = True
) -> list[Any]:
    """Converts AG-UI messages. Each call gets a result.

    `stored` has the items to which layouts refer, and which only step records contain. `reasoning_ids` is False if the
    SDK's `reasoning_item_id_policy` is "omit".
    """
    results = {message["toolCallId"]: message for message in messages if message["role"] == "tool"}
    reasoning = _reasoning_by_reply_id(messages)
    items: list[JsonObject] = []
    last_results = slice(0)  # where the tool results of the previous reply are in `items`
    for message in readable_messages(messages):
        if message["role"] in ("system", "developer", "user"):
            items.append({"role": message["role"], "content": _content(message.get("content") or "")})
        elif message["role"] == "assistant":
            # This reply's layout knows in which order the model got the results of the previous reply.
            items[last_results] = in_order(items[last_results], layout_in(message))
            items += _reply_items(message, reasoning[message["id"]], stored or {})
            reply_end = len(items)
            items += _results_of_calls(message, results)
            last_results = slice(reply_end, len(items))
    if not reasoning_ids:
        _remove_reasoning_ids(items)
    return items


def result_items(messages: list[JsonObject]) -> dict[str, JsonObject]:
    """Returns the results among the items of a conversation, by the ids of their calls."""
    return {item["call_id"]: item for item in input_items(messages) if item.get("type") == "function_call_output"}


def _reasoning_by_reply_id(messages: list[JsonObject]) -> defaultdict[str, list[JsonObject]]:
    """Groups the reasoning messages, whose ids are `REPLY_ID-reasoning-NUMBER`."""
    reasoning: defaultdict[str, list[JsonObject]] = defaultdict(list)
    for message in messages:
        if message["role"] == "reasoning":
            reply_id, _, _ = message["id"].rpartition("-reasoning-")
            reasoning[reply_id].append(message)
    return reasoning


def _remove_reasoning_ids(items: list[JsonObject]) -> None:
    for item in items:
        if item.get("type") == "reasoning":
            item.pop("id", None)


def _reply_items(reply: JsonObject, reasoning: list[JsonObject], stored: Mapping[str, JsonObject]) -> list[JsonObject]:
    exact_items = items_of(reply, reasoning, stored)
    return _plain_items(reply, reasoning) if exact_items is None else as_input(exact_items)


def _plain_items(reply: JsonObject, reasoning: list[JsonObject]) -> list[JsonObject]:
    """Converts a reply without a layout.

    OpenAI accepts the id of an item only together with its reasoning, and reasoning only with the item's id.
    """
    text, calls = reply.get("content"), reply.get("toolCalls") or ()
    items = [_reasoning_item(message) for message in reasoning if own_metadata(message) and (text or calls)]
    has_reasoning = bool(items)
    if text:
        items.append(_text_item(text, own_metadata(reply), has_reasoning))
    return items + [_call_item(call, has_reasoning) for call in calls]


def _reasoning_item(message: JsonObject) -> JsonObject:
    signature = {"encrypted_content": message["encryptedValue"]} if message.get("encryptedValue") else {}
    return {"summary": [], **own_metadata(message), **signature, "type": "reasoning"}


def _text_item(text: str, metadata: JsonObject, has_reasoning: bool) -> JsonObject:
    # With Chat Completions, only a full item stays in one message with the tool calls.
    is_from_chat_completions = metadata.get("id") == FAKE_RESPONSES_ID
    if metadata and (has_reasoning or is_from_chat_completions):
        content = [{"type": "output_text", "text": text, "annotations": []}]
        return {**metadata, "type": "message", "role": "assistant", "status": "completed", "content": content}
    item = {"role": "assistant", "content": text}
    if "phase" in metadata:
        item["phase"] = metadata["phase"]
    return item


def _call_item(call: JsonObject, has_reasoning: bool) -> JsonObject:
    metadata = {field: value for field, value in own_metadata(call).items() if has_reasoning or field != "id"}
    name, arguments = call["function"]["name"], call["function"]["arguments"] or "{}"
    return metadata | {"type": "function_call", "call_id": provider_id(call), "name": name, "arguments": arguments}


def _results_of_calls(reply: JsonObject, results: Mapping[str, JsonObject]) -> list[JsonObject]:
    return [_result_item(provider_id(call), results.get(call["id"])) for call in reply.get("toolCalls") or ()]


def _result_item(call_id: str, result: JsonObject | None) -> JsonObject:
    """Converts a tool's result. Its metadata says whether the stored text is content parts, other JSON, or plain."""
    output: Any = MISSING_RESULT
    if result and own_metadata(result).get("parts"):
        output = [{**part, "type": f"input_{part['type']}"} for part in json.loads(result["content"])]
    elif result and own_metadata(result).get("json"):
        output = for_the_model(json.loads(result["content"]))
    elif result:
        output = _content(result["content"])
    return {"type": "function_call_output", "call_id": call_id, "output": output}


def _content(content: str | list[JsonObject]) -> str | list[JsonObject]:
    return content if isinstance(content, str) else [_part(part) for part in content]


def _part(part: JsonObject) -> JsonObject:
    """Converts a content part of AG-UI: a text, an image or another file."""
    if part.get("type") == "text":
        return {"type": "input_text", "text": part["text"]}
    kind, source = source_of(part)
    value = source["value"]
    if source["type"] == "data":
        value = f"data:{source.get('mimeType', 'application/octet-stream')};base64,{value}"
    if kind == "image":
        field = "file_id" if source["type"] == "file" else "image_url"
        return {"type": "input_image", "detail": "auto", field: value}
    if source["type"] == "data":
        name = part.get("filename") or (part.get("metadata") or {}).get("filename") or kind
        return {"type": "input_file", "file_data": value, "filename": name}
    field = "file_id" if source["type"] == "file" else "file_url"
    return {"type": "input_file", field: value}
