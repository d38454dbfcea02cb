"""Rebuilds the SDK's items of an earlier reply from its layout and its messages in the transcript.

The layout (see `_reply_layout`) lists the items without their texts, signatures and arguments. For example, the entry
of a message has `"text": 5`, and so gets the next five characters of the transcript's text.
"""

from collections.abc import Mapping

from .._api_types import JsonObject
from .._tool_call_ids import provider_id
from ._reply_layout import TEXT_FIELDS, layout_in, own_metadata


def items_of(
    message: JsonObject, reasoning: list[JsonObject], stored: Mapping[str, JsonObject]
) -> list[JsonObject] | None:
    """Returns the items of a reply, or None if it has no layout that fits. A frontend can have changed the message.

    `reasoning` has the reply's reasoning messages. `stored` has the items that only step records keep, by their ids.
    """
    try:
        entries = layout_in(message)["items"]
        content = _UnusedContent(message, reasoning, stored)
        items = [content.fill(entry) for entry in entries]
        return items if content.is_used_up() else None
    except (AttributeError, LookupError, TypeError, ValueError):
        return None


class _UnusedContent:
    """The text, tool calls and reasoning of a reply that no entry has got yet. Entries take them from the front."""

    def __init__(self, message: JsonObject, reasoning: list[JsonObject], stored: Mapping[str, JsonObject]) -> None:
        self._text: str = message.get("content") or ""
        self._calls = [*(message.get("toolCalls") or ())]
        self._reasoning = [*reasoning]
        self._stored = stored

    def is_used_up(self) -> bool:
        """Returns whether the entries have taken the whole text and all tool calls."""
        return not self._text and not self._calls

    def fill(self, entry: JsonObject) -> JsonObject:
        """Returns the item for the next entry of the layout. It raises if the content for it is missing."""
        match entry["type"]:
            case "reasoning":
                return self._fill_reasoning(entry)
            case "message":
                return self._fill_message(entry)
            case "function_call":
                return self._fill_call(entry)
        return self._stored_item(entry)

    def _fill_reasoning(self, entry: JsonObject) -> JsonObject:
        signature = self._reasoning.pop(0).get("encryptedValue")
        return entry | ({"encrypted_content": signature} if signature else {})

    def _fill_message(self, entry: JsonObject) -> JsonObject:
        parts = [{**part} for part in entry["content"]]
        for part in parts:
            if field := TEXT_FIELDS.get(part["type"]):
                part[field] = self._take_text(length=part[field])
        return entry | {"role": "assistant", "content": parts}

    def _fill_call(self, entry: JsonObject) -> JsonObject:
        call = self._calls.pop(0)
        provider_data = own_metadata(call).get("provider_data")
        from_transcript = {"arguments": call["function"]["arguments"]}
        if provider_data:
            from_transcript["provider_data"] = provider_data
        return from_transcript | entry | {"call_id": provider_id(call)}

    def _stored_item(self, entry: JsonObject) -> JsonObject:
        item = self._stored[entry["id"]]
        if item["type"] == "message":
            # The text of a stored message is in the transcript, too. Skip it there.
            for part in item["content"]:
                self._take_text(length=len(part.get("text") or part.get("refusal") or ""))
        return item

    def _take_text(self, *, length: int) -> str:
        if length > len(self._text):
            raise ValueError("the message has less than its layout")
        taken, self._text = self._text[:length], self._text[length:]
        return taken
