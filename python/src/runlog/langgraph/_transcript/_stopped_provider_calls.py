"""Keeps the finished calls of the provider's own tools if the user stops a reply, so that the model knows of them.

For example, the model has sent a mail through a hosted MCP server, and the user presses Stop while it reports that. The
reply never enters the graph's state. So its finished calls go into the conversation, each with its result. The next
input of the graph gets them from there, like the other calls of an unfinished turn.
"""

import uuid
from collections.abc import Sequence
from typing import Any

from langchain_core.messages import AIMessage, AIMessageChunk, BaseMessage, message_chunk_to_message

from ..._api_types import JsonObject
from ..._events import call_events, dicts_in, of_subagent, result_event
from ._messages_to_ag_ui import text_of

_METADATA = {"providerTool": True}
_MAX_RESULT_CHARACTERS = 100_000  # so that the log takes the event


class ProviderCalls:
    """The parts of one reply that can have calls of the provider's tools."""

    def __init__(self, prompt: Sequence[BaseMessage]) -> None:
        # Claude can give the result of a call in its next reply.
        self._earlier_reply = next((message for message in reversed(prompt) if isinstance(message, AIMessage)), None)
        self._chunks: list[AIMessageChunk] = []
        self._whole_reply: BaseMessage | None = None

    def add(self, chunk: BaseMessage) -> None:
        """Takes the next part of the stream."""
        if isinstance(chunk, AIMessageChunk) and any(block.get("type") != "text" for block in dicts_in(chunk.content)):
            self._chunks.append(chunk)

    def restart(self) -> None:
        """Forgets a stream that has broken."""
        self._chunks = []

    def finish(self, reply: BaseMessage) -> None:
        """Takes the whole reply. Its node can still be stopped."""
        self._whole_reply = reply

    def events(self, message_id: str, subagent: str | None) -> list[JsonObject]:
        """Returns the events that add the finished calls to a message, and those with their results."""
        reply = self._whole_reply
        if not reply and self._chunks:
            last = AIMessageChunk(content=[], chunk_position="last")  # makes LangChain parse the arguments
            reply = message_chunk_to_message(self._chunks[0] + [*self._chunks[1:], last])
        blocks = _blocks_of(reply)
        earlier_blocks = _blocks_of(self._earlier_reply)
        calls = {block.get("id"): block for block in earlier_blocks + blocks if block["type"] == "server_tool_call"}
        events = []
        for result in blocks:
            if result["type"] == "server_tool_result" and (call := calls.get(result["tool_call_id"])):
                events += _events_of(call, result, message_id)
        return [of_subagent(event, subagent) for event in events]


def _blocks_of(reply: BaseMessage | None) -> list[Any]:
    """Returns the content in LangChain's form, which is the same for all providers."""
    return [*reply.content_blocks] if reply else []


def _events_of(call: JsonObject, result: JsonObject, message_id: str) -> list[JsonObject]:
    # The next prompt has this as an ordinary call. A provider can reject the id of its own call there.
    id = f"call_{uuid.uuid4().hex[:24]}"
    name = call.get("extras", {}).get("tool_name") or call["name"]  # all tools of MCP servers have one `name`
    output = text_of(_without_encrypted(result.get("output") or result.get("extras") or result["status"]))
    failure = {"failed": True} if result["status"] == "error" else {}
    return [
        *call_events(message_id, id, name, text_of(call.get("args") or {}), _METADATA),
        result_event(id, output[:_MAX_RESULT_CHARACTERS], _METADATA | failure),
    ]


def _without_encrypted(value: Any) -> Any:
    """Only the provider can read these fields, and only in its own blocks."""
    if isinstance(value, dict):
        return {name: _without_encrypted(part) for name, part in value.items() if not name.startswith("encrypted_")}
    return [*map(_without_encrypted, value)] if isinstance(value, list) else value
