"""Converts the conversation in the log (AG-UI messages) to the input items of the OpenAI Agents SDK.

A reply that this adapter has stored has a "layout" in its metadata: the list of its original items, without their
texts. With it, the exact items are rebuilt. Other replies are converted to plain items. This module also finds the last
handoff, and makes repeated tool call ids unique.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from typing import Any

from .._api_types import JsonObject
from .._call_ids import find_call, provider_id, without_suffix
from .._cluster._history import read_branch
from .._events import has_summary
from .._prompt_sanitizing import MISSING_RESULT, readable_messages, source_of
from .._steps._execution import Execution
from ._private_api import FAKE_RESPONSES_ID
from ._reply_layout import in_order, items_of, layout_in, own_metadata
from ._reply_recorder import as_input
from ._tool_output_codec import for_the_model


def last_handoff(messages: list[JsonObject]) -> str | None:
    """Returns the name of the agent to which the last handoff has led."""
    names = (own_metadata(message).get("handoff") for message in reversed(messages) if message["role"] == "tool")
    return next(filter(None, names), None)


async def read_last_handoff(execution: Execution, messages: list[JsonObject]) -> str | None:
    """Like `last_handoff`, but it also finds a handoff that a summary covers."""
    if (name := last_handoff(messages)) or not has_summary(messages):
        return name
    whole = await read_branch(
        execution.nodes, execution.held_run.first_run_id, retry_timeout=execution.held_run.retry_timeout
    )
    return last_handoff(whole["messages"])


def after_call(messages: list[JsonObject], call_id: str) -> list[JsonObject]:
    """Returns the messages after the one with a call. The id is that of the thread's transcript."""
    call = find_call(messages, call_id)
    found = [at for at, message in enumerate(messages) if call in (message.get("toolCalls") or ())]
    return messages[found[-1] + 1 :] if found else []


def with_numbered_calls(items: list[Any]) -> list[Any]:
    """Returns a prompt in which repeated tool call ids are numbered: `a`, `a--2`, `a--3`.

    Some providers reuse an id, and the SDK would keep only the last result with it. The transcript adds its own suffix
    to such an id, but the SDK's items of the current run lack that suffix. Numbering both in the same way makes each
    prompt begin with the one before.
    """
    uses: Counter[str] = Counter()
    newest: dict[str, str] = {}  # the numbered id of the newest call with each id
    numbered: list[Any] = []
    # An input can repeat a whole item, with the same item id. The SDK drops the repeat, so it gets no new number.
    item_ids: set[str] = set()
    for item in items:
        kind, id = item.get("type"), item.get("call_id")
        if kind == "function_call" and item.get("id") not in item_ids:
            sent = without_suffix(id)
            uses[sent] += 1
            newest[id] = f"{sent}--{uses[sent]}" if uses[sent] > 1 else sent
            # Chat Completions has no item ids, so the SDK gives all its items the same placeholder.
            item_ids |= {item.get("id")} - {None, FAKE_RESPONSES_ID}
        is_of_call = kind in ("function_call", "function_call_output") and id in newest
        numbered.append(item | {"call_id": newest[id]} if is_of_call else item)
    return numbered


def input_items(
    messages: list[JsonObject], stored: Mapping[str, JsonObject] | None = None, *, reasoning_ids: bool = True
) -> list[Any]:
    """Converts AG-UI messages. Each call gets a result. `stored` has the items to which their layouts refer."""
    results = {message["toolCallId"]: message for message in messages if message["role"] == "tool"}
    reasoning: defaultdict[str, list[JsonObject]] = defaultdict(list)  # by the id of the reply
    for message in messages:
        if message["role"] == "reasoning":
            # The id of a reasoning message is `REPLY_ID-reasoning-NUMBER`.
            reasoning[message["id"].rpartition("-reasoning-")[0]].append(message)

    items: list[JsonObject] = []
    last_results = slice(0)  # where the tool results of the previous reply are in `items`
    for message in readable_messages(messages):
        if message["role"] in ("system", "developer", "user"):
            items.append({"role": message["role"], "content": _content(message.get("content") or "")})
        elif message["role"] == "assistant":
            # This reply's layout knows in which order the model got the results of the previous reply.
            items[last_results] = in_order(items[last_results], layout_in(message))
            thoughts, calls = reasoning[message["id"]], message.get("toolCalls") or ()
            exact = items_of(message, thoughts, stored or {})
            items += _plain_items(message, thoughts) if exact is None else as_input(exact)
            items += [_result_item(provider_id(call), results.get(call["id"])) for call in calls]
            last_results = slice(len(items) - len(calls), len(items))
    for item in items:
        if item.get("type") == "reasoning" and not reasoning_ids:
            item.pop("id", None)
    return items


def result_items(messages: list[JsonObject]) -> dict[str, JsonObject]:
    """Returns the results among the items of a conversation, by the ids of their calls."""
    return {item["call_id"]: item for item in input_items(messages) if item.get("type") == "function_call_output"}


def _plain_items(message: JsonObject, thoughts: list[JsonObject]) -> Iterator[JsonObject]:
    """Converts a reply without a layout.

    OpenAI accepts the id of an item only together with its reasoning, and reasoning only with the item's id.
    """
    reasoning = [one for one in thoughts if own_metadata(one) and (message.get("content") or message.get("toolCalls"))]
    for one in reasoning:
        signature = {"encrypted_content": one["encryptedValue"]} if one.get("encryptedValue") else {}
        yield {"summary": [], **own_metadata(one), **signature, "type": "reasoning"}
    if text := message.get("content"):
        own = own_metadata(message)
        # FAKE_RESPONSES_ID means Chat Completions. There, only a full item stays in one message with the tool calls.
        if own and (reasoning or own.get("id") == FAKE_RESPONSES_ID):
            content = [{"type": "output_text", "text": text, "annotations": []}]
            yield {**own, "type": "message", "role": "assistant", "status": "completed", "content": content}
        else:
            yield {"role": "assistant", "content": text} | ({"phase": own["phase"]} if "phase" in own else {})
    for call in message.get("toolCalls") or ():
        own = {name: value for name, value in own_metadata(call).items() if reasoning or name != "id"}
        name, arguments = call["function"]["name"], call["function"]["arguments"] or "{}"
        yield own | {"type": "function_call", "call_id": provider_id(call), "name": name, "arguments": arguments}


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
        return {"type": "input_image", "detail": "auto", "file_id" if source["type"] == "file" else "image_url": value}
    if source["type"] == "data":
        name = part.get("filename") or (part.get("metadata") or {}).get("filename") or kind
        return {"type": "input_file", "file_data": value, "filename": name}
    return {"type": "input_file", "file_id" if source["type"] == "file" else "file_url": value}
