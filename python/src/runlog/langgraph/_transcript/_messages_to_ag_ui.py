"""Converts the messages and values of a graph to the texts and JSON that readers see."""

import base64
import dataclasses
import json
import math
import uuid
from collections.abc import Callable
from typing import Any, NamedTuple

from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from pydantic import BaseModel

from ..._api_types import JsonObject
from ..._events import as_text, call_events, dicts_in, object_in, to_text
from ..._result_parts import is_block, result_content
from ..._tool_call_ids import id_metadata, logged_id
from .._input._effect_warnings import without_warning


class Call(NamedTuple):
    """A tool call. `arguments` is JSON text, unless the model has sent invalid JSON, which is kept as it is."""

    graph_id: str
    """Its id in the graph's messages, as the provider has sent it."""
    name: str
    arguments: str

    @property
    def id(self) -> str:
        """Its id in the log."""
        return logged_id(self.graph_id)

    def events(self, message_id: str, metadata: JsonObject | None = None) -> list[JsonObject]:
        """Returns the events that add the call to a message."""
        metadata = {**(metadata or {}), **(id_metadata(self.graph_id) or {})}
        return call_events(message_id, self.id, self.name, self.arguments, metadata)


class VisibleMessage(NamedTuple):
    """A copy of the visible parts of a message. Nodes can change the message itself in place."""

    role: str
    text: str
    calls: tuple[Call, ...] = ()
    call_id: str | None = None
    """The call whose result the message is."""


def visible_form(message: BaseMessage) -> VisibleMessage:
    """Returns what readers see of a message."""
    if isinstance(message, AIMessage):
        made: list[Any] = [*message.tool_calls, *message.invalid_tool_calls]
        calls = (Call(call["id"], call["name"], text_of(call["args"] or {})) for call in made)
        return VisibleMessage(
            "assistant", text_for_readers(message), tuple(call for call in calls if call.graph_id and call.name)
        )
    if isinstance(message, ToolMessage):
        return VisibleMessage(
            "tool", as_text(result_for_readers(message.content)), call_id=logged_id(message.tool_call_id)
        )
    return VisibleMessage("user" if message.type == "human" else message.type, text_of(message.content))


def text_for_readers(reply: BaseMessage) -> str:
    """Returns the text of a reply or of its chunk. LangChain keeps a refusal apart from that text."""
    if type(reply.content) is str and not reply.additional_kwargs:  # as for most tokens
        return reply.content
    blocks = [object_in(block, "value") or block for block in dicts_in(reply.content)]  # `non_standard` has a `value`
    refusals = [block.get("refusal") for block in blocks if block.get("type") == "refusal"]
    refusals = refusals or [reply.additional_kwargs.get("refusal")]
    return str(reply.text) + "".join(refusal for refusal in refusals if isinstance(refusal, str))


def result_for_readers(content: Any) -> str | list[JsonObject]:
    """Returns the content of a result. LangChain's blocks become a text or parts, and any other list is JSON data.

    Texts, as from MCP, are joined with line breaks. A result with an image or a file stays a list of parts.
    """
    if any(map(is_block, dicts_in(content))):
        return result_content(_as_json(content))
    return text_of(without_warning(content))


def ensure_call_ids(message: BaseMessage) -> None:
    """Gives an id to each call that has none, or that has the id of another call of its message.

    Otherwise nobody could say to which call a result or an approval belongs.
    """
    used = set()
    for call in message.tool_calls if isinstance(message, AIMessage) else ():
        if not call.get("id") or call["id"] in used:
            call["id"] = f"call_{uuid.uuid4().hex[:24]}"
        used.add(call["id"])


def interrupt_text(value: Any) -> str:
    """Returns the value of an interrupt as text."""
    return value if isinstance(value, str) else json.dumps(_as_json(value), ensure_ascii=False)


def result_for_caller(state: Any, stand_in_for: Callable[[BaseMessage], str | None]) -> Any:
    """Returns what the caller of a child run gets for a final state: the structured response, or the last reply.

    Readers can get it, too. So `stand_in_for` must replace a message that they may not see.
    """
    if isinstance(state, dict) and state.get("structured_response") is not None:
        return _as_json(state["structured_response"])
    messages = state.get("messages") if isinstance(state, dict) else None
    if isinstance(messages, list) and messages and isinstance(messages[-1], BaseMessage):
        last = messages[-1]
        return stand_in_for(last) or text_for_readers(last)
    return _as_json(state)


def progress_event(value: Any) -> JsonObject:
    """Returns the event for a value that a node has passed to LangGraph's stream writer, such as its progress.

    The AI SDK reads only names that begin with `data-`.
    """
    return {"type": "CUSTOM", "name": "data-custom", "value": _as_json(value)}


def text_of(value: Any) -> str:
    """Returns a content or arguments as text."""
    try:
        return as_text(value)
    except (TypeError, ValueError):
        return to_text(_as_json(value))


def _as_json(value: Any) -> Any:
    """Bytes become Base64, and NaN and infinity become null, as in JavaScript. The graph keeps the real values."""
    if isinstance(value, dict):
        return {_as_key(key): _as_json(item) for key, item in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [_as_json(item) for item in value]
    if isinstance(value, bytes | bytearray | memoryview):
        return base64.b64encode(value).decode()
    if isinstance(value, float):
        return value if math.isfinite(value) else None
    return _object_as_json(value)


def _object_as_json(value: Any) -> Any:
    """Converts dataclasses and Pydantic models to their fields, and other objects that JSON lacks to text."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return _as_json(dataclasses.asdict(value))
    if isinstance(value, BaseModel):
        return _as_json(value.model_dump())
    return value if value is None or isinstance(value, str | int) else str(value)


def _as_key(key: Any) -> str:
    return key if isinstance(key, str) else str(_as_json(key))
