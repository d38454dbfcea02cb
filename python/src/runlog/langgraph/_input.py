"""Makes the input of a graph from the conversation in the log."""

from collections.abc import Sequence
from typing import Any

from langchain_core.messages import AIMessage, HumanMessage, ToolMessage

from .._conversation import NOT_ANSWERED, source_of
from .._events import Json, to_text

_BLOCK_TYPES = {"image": "image", "audio": "audio", "video": "video", "document": "file"}


def human_message(message: Json) -> HumanMessage:
    """Converts the AG-UI message of a user."""
    content = message.get("content") or ""
    return HumanMessage(content if isinstance(content, str) else [_block(part) for part in content], id=message["id"])


def owed_results(state: Sequence[Any], conversation: Sequence[Json]) -> list[ToolMessage]:
    """Returns results for the calls that the last run has left open, because models reject a call without one.

    That run was lost, failed, was cancelled, or got a new question in place of an answer.
    """
    answered = set()
    for message in reversed(state):
        if isinstance(message, ToolMessage):
            answered.add(message.tool_call_id)
        elif isinstance(message, AIMessage):
            owed = [call["id"] for call in message.tool_calls if call["id"] not in answered]
            return [result_for(call_id, conversation, NOT_ANSWERED) for call_id in owed]
        else:
            break
    return []


def result_for(call_id: str | None, conversation: Sequence[Json], otherwise: str) -> ToolMessage:
    """Returns the result that the conversation has for the newest call with an id, or else an error with a text."""
    for message in reversed(conversation):
        if message["role"] == "tool" and _is_call(message["toolCallId"], call_id):
            content = message["content"]
            return ToolMessage(content if isinstance(content, str) else to_text(content), tool_call_id=call_id)
        if any(_is_call(call["id"], call_id) for call in message.get("toolCalls", ())):
            break
    return ToolMessage(otherwise, tool_call_id=call_id, status="error")


def has_result(conversation: Sequence[Json], call_id: str, content: str) -> bool:
    """Reports whether the newest call with an id has a result, and one of the calls with this id has a content."""
    results = [one for one in conversation if one["role"] == "tool" and _is_call(one["toolCallId"], call_id)]
    is_answered = result_for(call_id, conversation, NOT_ANSWERED).content != NOT_ANSWERED
    return is_answered and any(result["content"] == content for result in results)


def _is_call(id_in_transcript: str, call_id: str | None) -> bool:
    """If a provider uses an id again, the transcript adds `--` and a number to it."""
    return id_in_transcript == call_id or id_in_transcript.startswith(f"{call_id}--")


def _block(part: Json) -> Json:
    if part.get("type") == "text":
        return {"type": "text", "text": part["text"]}
    kind, source = source_of(part)
    member = {"data": "base64", "url": "url", "file": "file_id"}[source["type"]]
    block = {"type": _BLOCK_TYPES[kind], member: source["value"]}
    return block | ({"mime_type": source["mimeType"]} if source.get("mimeType") else {})
