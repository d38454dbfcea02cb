"""Generates a Chat Completions stream from the one merged chunk that a step record stores.

Programs expect one kind of delta in a chunk, and at most one tool call. So each choice is split into chunks in this
order: the role, other fields such as reasoning, the text, each tool call, and the finish reason.
"""

from collections.abc import Iterator

from ..._api_types import JsonObject
from ._chat_completions_tool_calls import ARGUMENT_FIELD_BY_KIND, kind_of
from ._provider_json import without


def generate_chunks(merged: JsonObject, *, wants_usage_chunk: bool) -> Iterator[JsonObject]:
    """Yields the chunks. The last one has the usage. It may lack a choice only with `wants_usage_chunk`."""
    common_fields = without(merged, "usage")
    usage = merged.get("usage")
    chunks: list[JsonObject] = []
    for choice in merged["choices"]:
        chunks += (common_fields | {"choices": [piece]} for piece in _split_choice(choice))
    if usage and wants_usage_chunk:
        chunks.append(common_fields | {"choices": []})
    yield from chunks[:-1]
    yield chunks[-1] | ({"usage": usage} if usage else {})


def _split_choice(choice: JsonObject) -> list[JsonObject]:
    """Splits a merged choice into the choices of several chunks."""
    pieces: list[JsonObject] = [
        {"index": choice["index"], "delta": delta, "finish_reason": None} for delta in _split_message(choice["delta"])
    ]
    last_piece: JsonObject = choice | {"delta": {}}
    if choice.get("logprobs") and len(pieces) > 1:  # they belong to the text
        piece_with_text = next((piece for piece in pieces if piece["delta"].get("content")), pieces[-1])
        piece_with_text["logprobs"] = choice["logprobs"]
        last_piece["logprobs"] = None
    return [*pieces, last_piece]


def _split_message(message: JsonObject) -> Iterator[JsonObject]:
    text = message.get("content")
    other_fields = {name: value for name, value in without(message, "role", "content", "tool_calls").items() if value}
    role_and_empty_fields = without(message, "tool_calls", *other_fields)
    if text:
        role_and_empty_fields["content"] = ""
    yield role_and_empty_fields
    if other_fields:
        yield other_fields
    if text:
        yield {"content": text}
    for call in message.get("tool_calls") or ():
        yield from ({"tool_calls": [piece]} for piece in _split_tool_call(call))


def _split_tool_call(call: JsonObject) -> list[JsonObject]:
    """As in a real stream, the first piece has the id and the name, and the arguments follow."""
    kind = kind_of(call)  # "function" or "custom", which is also the field with the name and the arguments
    field = ARGUMENT_FIELD_BY_KIND[kind]
    arguments = (call.get(kind) or {}).get(field)
    if not arguments or not isinstance(arguments, str):
        return [call]
    without_arguments = call | {kind: call[kind] | {field: ""}}
    return [without_arguments, {"index": call["index"], kind: {field: arguments}}]
