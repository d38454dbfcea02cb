"""Stores the "layout" of a model's reply, so that later prompts have the same items as without runlog.

The SDK describes a reply as a list of items. The transcript keeps their texts, tool calls and signatures, but not their
order, ids or other fields. The layout is that missing skeleton, and is stored in the metadata of the reply's events.
`layout_of` makes it, and `items_of` fills it from the transcript again. Its fields are:
- `items`: the items without what the transcript has. A text is replaced by its length. Other kinds of items, such as
  compactions and calls of hosted tools, can be large, and readers may not see them. They stay in the step record, and
  the layout has only `{"type": "stored", "id"}`.
- `run`: the run with that step record, if any item is stored there.
- `results`: the order in which the model got the previous reply's tool results, if not in the order of the calls.
"""

import asyncio
import json
from collections.abc import Iterator, Mapping
from typing import Any

from .._api_types import JsonObject
from .._call_ids import provider_id
from .._cluster._run_reads import read_events
from .._cluster._step_record_reads import read_step_records
from .._earlier_turn_records import cache_of
from .._events import to_bytes
from .._records._steps_of_earlier_resumes import with_content
from .._steps._execution import Execution

METADATA = "openai-agents"
"""The field of an event's metadata with what the provider needs to get the item back in a later run."""

LAYOUT = "openai-agents.answer"
"""The field of the metadata of a reply's message, or of its first call if it has no message."""

IN_TRANSCRIPT = ("reasoning", "message", "function_call")

_MAX_BYTES = 256_000  # of a layout, which shares an append with the step record and signatures
_OF_CALLS = ("call_id", "arguments", "provider_data")  # the transcript has these fields of a tool call
_TEXTS = {"output_text": "text", "refusal": "refusal"}


def layout_of(items: list[JsonObject], results: list[int] | None, run_id: str) -> JsonObject:
    """Returns the metadata for the items of a reply."""
    layout: JsonObject = {"items": [_entry(item) for item in items]} | ({"results": results} if results else {})
    if any(item["type"] not in IN_TRANSCRIPT for item in items):
        layout["run"] = run_id
    if len(to_bytes(layout)) > _MAX_BYTES:  # the messages have log probabilities, or the reasoning is very long
        layout |= {"items": [_reference(item) for item in items], "run": run_id}
    return {LAYOUT: layout}


def _entry(item: JsonObject) -> JsonObject:
    """Returns an item without what the transcript has.

    Empty values stay, because the transcript cannot restore them.
    """
    match item["type"]:
        case "reasoning":
            return {name: value for name, value in item.items() if name != "encrypted_content" or not value}
        case "message":
            return item | {"content": [_with_length(part) for part in item.get("content") or ()]}
        case "function_call":
            return {name: value for name, value in item.items() if name not in _OF_CALLS or not value}
    return _reference(item)


def _reference(item: JsonObject) -> JsonObject:
    """Returns the entry that points to an item in the step record. A tool call keeps its normal, small entry."""
    return _entry(item) if item["type"] == "function_call" else {"type": "stored", "id": item.get("id")}


def _with_length(part: JsonObject) -> JsonObject:
    """Replaces the text of a message's part by its length."""
    name = _TEXTS.get(part["type"])
    return part | {name: len(part.get(name) or "")} if name else part


def order_of_results(input: str | list[Any]) -> list[int] | None:
    """Returns the index of the call of each result after the last reply, or None if these indexes are sorted."""
    calls: list[str] = []
    results: list[str] = []
    for item in reversed(input) if isinstance(input, list) else ():
        if item.get("type") == "function_call":
            calls.insert(0, item["call_id"])
        elif item.get("type") == "function_call_output":
            if calls:
                break  # the loop goes backwards, so this result belongs to the reply before
            results.insert(0, item["call_id"])
    order = [calls.index(id) for id in results if id in calls]
    return None if order == sorted(order) else order


def own_metadata(holder: JsonObject) -> JsonObject:
    """Returns what a message or a call has in `METADATA`."""
    return dict((holder.get("metadata") or {}).get(METADATA) or {})


def layout_in(message: JsonObject) -> JsonObject:
    """Returns the layout of an assistant's message. Earlier versions of this package and other agents store none."""
    for holder in (message, *(message.get("toolCalls") or ())[:1]):
        if isinstance(layout := (holder.get("metadata") or {}).get(LAYOUT), dict):
            return layout
    return {}


def in_order(results: list[JsonObject], layout: JsonObject) -> list[JsonObject]:
    """Sorts the results before a reply as the model has got them."""
    order = layout.get("results")
    positions = range(len(results))
    # A frontend can have changed the messages. So use the order only if it is a permutation of the results.
    fits = isinstance(order, list) and len(order) == len(results) and all(at in order for at in positions)
    return [results[int(at)] for at in layout["results"]] if fits else results


async def stored_items(execution: Execution, messages: list[JsonObject]) -> dict[str, JsonObject]:
    """Returns the items to which the layouts of a conversation refer, by their ids."""
    replies = [(layout_in(one).get("run"), one) for one in messages if one["role"] == "assistant"]
    # The newest reply of each run whose step records have such items.
    newest = {run_id: reply for run_id, reply in replies if isinstance(run_id, str)}
    if not newest:
        return {}
    await execution.read_branch_runs()
    reads = [
        _items_of_run(execution, run_id, newest[run_id]) for run_id in execution.branch["runIds"] if run_id in newest
    ]
    return {item["id"]: item for items in await asyncio.gather(*reads) for item in items}


async def _items_of_run(execution: Execution, run_id: str, newest_reply: JsonObject) -> list[JsonObject]:
    """Returns the output items in a run's model steps. They are cached until the run has a newer reply."""
    layout = json.dumps(layout_in(newest_reply))  # in the cache key, because a deleted run's ids can be reused
    cache, key = cache_of(execution.nodes), (LAYOUT, run_id, newest_reply["id"], layout)
    if known := cache.get(key):
        return [*json.loads(known)]
    items: list[JsonObject] = []
    for record in await _read_records(execution, run_id):
        if record.get("step", "").rpartition("/")[2].startswith("model#"):
            match record.get("value"):
                case {"model": _, "output": list(output)}:
                    items += [item for item in output if item.get("id")]
    cache.put(key, json.dumps(items).encode())
    return items


async def _read_records(execution: Execution, run_id: str) -> list[JsonObject]:
    """Returns the step records of a run and of those that it retries. Texts that only the events have are filled in."""
    nodes, retry_timeout = execution.nodes, execution.held_run.retry_timeout
    read = await read_step_records(
        nodes, run_id, execution.held_run.thread_id, resumes=False, retry_timeout=retry_timeout
    )
    records = [*map(with_content, read.retried)]
    for offset, _, _, record in read.rows:
        # `emitted` is the number of the step's events, which come directly before its record in the log.
        if count := record.get("emitted"):
            stored = read_events(nodes, run_id, offset - count, live=False, retry_timeout=retry_timeout)
            events = [event async for _, event in stored]
            record = with_content({"event": record, "events": events})
        records.append(record)
    return records


def items_of(
    message: JsonObject, reasoning: list[JsonObject], stored: Mapping[str, JsonObject]
) -> list[JsonObject] | None:
    """Returns the items of a reply, or None if it has no layout that fits. A frontend can have changed the message."""
    try:
        return [*_filled(layout_in(message)["items"], message, reasoning, stored)]
    except (AttributeError, LookupError, TypeError, ValueError):
        return None


def _filled(
    entries: list[JsonObject], message: JsonObject, reasoning: list[JsonObject], stored: Mapping[str, JsonObject]
) -> Iterator[JsonObject]:
    """Fills the entries of a layout with the texts, signatures and calls of a message. It raises if they differ."""
    # The loop consumes these three from the front.
    text = message.get("content") or ""
    calls = [*(message.get("toolCalls") or ())]
    thoughts = [*reasoning]
    for entry in entries:
        match entry["type"]:
            case "reasoning":
                signature = thoughts.pop(0).get("encryptedValue")
                yield entry | ({"encrypted_content": signature} if signature else {})
            case "message":
                parts = [{**part} for part in entry["content"]]
                for part in parts:
                    if name := _TEXTS.get(part["type"]):
                        part[name], text = _split(text, part[name])
                yield entry | {"role": "assistant", "content": parts}
            case "function_call":
                call = calls.pop(0)
                data = own_metadata(call).get("provider_data")
                from_transcript = {"arguments": call["function"]["arguments"]}
                if data:
                    from_transcript["provider_data"] = data
                yield from_transcript | entry | {"call_id": provider_id(call)}
            case _:
                item = stored[entry["id"]]
                yield item
                # The text of a stored message is in the transcript, too. Skip it there.
                for part in item["content"] if item["type"] == "message" else ():
                    _, text = _split(text, len(part.get("text") or part.get("refusal") or ""))
    if text or calls:
        raise ValueError("the message has more than its layout")


def _split(text: str, length: int) -> tuple[str, str]:
    if length > len(text):
        raise ValueError("the message has less than its layout")
    return text[:length], text[length:]
