"""Stores the "layout" of a model's reply, so that later prompts have the same items as without runlog.

The SDK describes a reply as a list of items. The transcript keeps their texts, tool calls and signatures, but not their
order, ids or other fields. The layout is that missing skeleton, and is stored in the metadata of the reply's events.
`_reply_from_layout` fills it from the transcript again. Its fields are:
- `items`: the items without what the transcript has. A text is replaced by its length. Other kinds of items, such as
  compactions and calls of hosted tools, can be large, and readers may not see them. They stay in the step record, and
  the layout has only `{"type": "stored", "id"}`.
- `run`: the run with that step record, if any item is stored there.
- `results`: the order in which the model got the previous reply's tool results, if not in the order of the calls.
- `asks`: whether each call needs an approval. See `_cut_off_warnings`.
"""

from typing import Any

from .._api_types import JsonObject
from .._events import to_bytes

METADATA = "openai-agents"
"""The field of an event's metadata with what the provider needs to get the item back in a later run."""

LAYOUT = "openai-agents.answer"
"""The field of the metadata of a reply's message, or of its first call if it has no message."""

IN_TRANSCRIPT = ("reasoning", "message", "function_call")
"""The types of the items whose content the transcript has."""

TEXT_FIELDS = {"output_text": "text", "refusal": "refusal"}
"""For each type of a message's part, the field with its text."""

_MAX_BYTES = 256_000  # of a layout, which shares an append with the step record and signatures
_CALL_FIELDS = ("call_id", "arguments", "provider_data")  # the transcript has these fields of a tool call


def layout_of(reply: JsonObject, run_id: str) -> JsonObject:
    """Returns the metadata for a reply, which is the value of a model's step."""
    items = reply["output"]
    layout: JsonObject = {"items": [_entry(item) for item in items]}
    layout |= {name: reply[name] for name in ("results", "asks") if name in reply}
    if any(item["type"] not in IN_TRANSCRIPT for item in items):
        layout["run"] = run_id
    if len(to_bytes(layout)) > _MAX_BYTES:  # the messages have log probabilities, or the reasoning is very long
        layout |= {"items": [_reference(item) for item in items], "run": run_id}
    return {LAYOUT: layout}


def layout_of_stopped(items: list[JsonObject], text: str, run_id: str) -> JsonObject:
    """Returns the metadata for a reply that was stopped. A record has its first items, and its text can go further."""
    entries = [_reference(item) for item in items]
    if further_text := text[len(text_in(items)) :]:
        part = {"type": "output_text", "text": further_text, "annotations": []}
        entries.append(_entry({"type": "message", "status": "incomplete", "content": [part]}))
    return {LAYOUT: {"items": entries, "run": run_id}}


def text_in(items: list[JsonObject]) -> str:
    """Returns the text that the transcript has for the items of a reply."""
    parts = [part for item in items if item["type"] == "message" for part in item.get("content") or ()]
    return "".join(part.get("text") or part.get("refusal") or "" for part in parts)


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
            return {name: value for name, value in item.items() if name not in _CALL_FIELDS or not value}
    return _reference(item)


def _reference(item: JsonObject) -> JsonObject:
    """Returns the entry that points to an item in the step record. A tool call keeps its normal, small entry."""
    return _entry(item) if item["type"] == "function_call" else {"type": "stored", "id": item.get("id")}


def _with_length(part: JsonObject) -> JsonObject:
    """Replaces the text of a message's part by its length."""
    name = TEXT_FIELDS.get(part["type"])
    return part | {name: len(part.get(name) or "")} if name else part


def order_of_results(input: str | list[Any]) -> list[int] | None:
    """Returns the index of the call of each result after the last reply, or None if these indexes are sorted.

    For example, the reply has the calls `a b c`, and the results come as `c a b`. That gives `[2, 0, 1]`.
    """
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
    """Returns the layout of an assistant's message. Old messages and those of other agents have none."""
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
