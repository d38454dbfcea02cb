"""Merges the deltas of a Chat Completions stream into one message, as the SDK of OpenAI does.

`{"role": "assistant", "content": "Hel"}` and `{"role": "assistant", "content": "lo"}` become
`{"role": "assistant", "content": "Hello"}`. The servers that copy this API differ in how they split a reply, so most
rules here are for their habits.
"""

from typing import Any

from ..._api_types import JsonObject
from ._provider_json import objects_in, overlay, without

# Providers repeat these fields in each delta, so they are not concatenated like the other strings.
_REPEATED_FIELDS = ("role", "id", "type", "name", "format", "channel")
_TEXT_PART_TYPES = ("text", "thinking", "reasoning.text", "reasoning.summary")


class MergedChoice:
    """One of the alternative replies in a stream, as far as it has arrived."""

    def __init__(self, index: int) -> None:
        self.message: JsonObject = {}
        """The merged deltas, without their tool calls."""
        self.tool_calls: list[JsonObject] = []
        self._choice_fields: JsonObject = {"index": index}  # such as `finish_reason` and `logprobs`
        self._tool_call_by_index: dict[int | None, JsonObject] = {}

    def add(self, choice: JsonObject, delta: JsonObject) -> None:
        """Merges the choice of the next chunk."""
        overlay(self._choice_fields, without(choice, "delta", "logprobs"))
        if "logprobs" in choice:
            _merge_object(self._choice_fields, {"logprobs": choice["logprobs"]})
        _merge_object(self.message, without(delta, "tool_calls"))
        for call_delta in objects_in(delta.get("tool_calls")):
            _merge_object(self._tool_call_for(call_delta), without(call_delta, "index"))

    def has_ended(self) -> bool:
        """Returns whether the choice is complete. An audio reply can end with only an `expires_at`."""
        return bool(self._choice_fields.get("finish_reason") or (self.message.get("audio") or {}).get("expires_at"))

    def to_json(self) -> JsonObject:
        """Returns a choice whose delta is the whole message."""
        tool_calls = {"tool_calls": self.tool_calls} if self.tool_calls else {}
        return self._choice_fields | {"delta": self.message | tool_calls}

    def _tool_call_for(self, call_delta: JsonObject) -> JsonObject:
        """Returns the tool call that a delta continues, or a new one."""
        index = call_delta.get("index")
        call = self._tool_call_by_index.get(index)
        has_name = bool((call_delta.get("function") or {}).get("name"))
        if call is None or (has_name and _begins_another_call(call_delta, call)):
            call = {"index": len(self.tool_calls)}
            self._tool_call_by_index[index] = call
            self.tool_calls.append(call)
        return call


def _begins_another_call(call_delta: JsonObject, call: JsonObject) -> bool:
    """Returns whether a delta with a name begins a new call. Some providers give all calls the index 0, or none."""
    if call_delta.get("id"):
        return bool(call.get("id") != call_delta["id"])
    return call_delta.get("index") is None


def _merge_object(merged: JsonObject, delta: JsonObject) -> None:
    """Merges a delta field by field. `merged` gets copies of its lists and objects."""
    for name, new in delta.items():
        old = merged.get(name)
        if isinstance(new, dict):
            merged[name] = old if isinstance(old, dict) else {}
            _merge_object(merged[name], new)
        elif isinstance(new, list) or (new and isinstance(old, list)):
            merged[name] = _as_parts(old)
            _merge_list(merged[name], _as_parts(new))
        else:
            merged[name] = _merged_scalar(name, old, new)


def _merged_scalar(name: str, old: Any, new: Any) -> Any:
    """Concatenates texts. Any other value replaces the old one, unless it is empty."""
    if isinstance(new, str) and isinstance(old, str):
        if name == "name":  # a tool's name can also be streamed in pieces, so it counts as repeated only if it is equal
            return old if new == old else old + new
        return old if name in _REPEATED_FIELDS and old else old + new
    is_empty = new is None or new == ""
    return old if is_empty and old is not None else new


def _as_parts(content: Any) -> list[Any]:
    """Returns content as a list of parts. Mistral sends its thinking as parts, and then continues with strings."""
    if isinstance(content, list):
        return content
    return [{"type": "text", "text": content}] if content else []


def _merge_list(merged: list[Any], entries: list[Any]) -> None:
    """Appends the entries of a delta's list. An entry that continues the last one is merged into it."""
    for entry in entries:
        if not isinstance(entry, dict):
            merged.append(entry)
            continue
        if not (merged and _continues_text_part(merged[-1], entry)):
            merged.append({})
        _merge_object(merged[-1], entry)


def _continues_text_part(last: Any, entry: JsonObject) -> bool:
    """Returns whether a list entry has more text for the last one. A signature ends a part."""
    is_same_part = isinstance(last, dict) and all(last.get(name) == entry.get(name) for name in ("type", "index"))
    return is_same_part and entry.get("type") in _TEXT_PART_TYPES and not last.get("signature")
