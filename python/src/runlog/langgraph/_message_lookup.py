"""Finds messages in the values of a graph."""

from collections.abc import Iterator
from typing import Any

from langchain_core.messages import BaseMessage, ToolMessage
from langgraph.types import Command, Overwrite

from .._tool_call_ids import logged_id


def messages_in(value: Any) -> Iterator[BaseMessage | dict[str, Any]]:
    """Yields the messages in a state, an update or a result. A node may write a message as a dictionary."""
    if isinstance(value, BaseMessage) or (isinstance(value, dict) and "role" in value):
        yield value
    elif isinstance(value, Command):
        yield from messages_in(value.update)
    elif isinstance(value, Overwrite):
        yield from messages_in(value.value)
    elif isinstance(value, list | tuple | dict):
        for item in value.values() if isinstance(value, dict) else value:
            yield from messages_in(item)


def results_in(value: Any) -> list[ToolMessage]:
    """Returns the results of tools in a value."""
    return [message for message in messages_in(value) if isinstance(message, ToolMessage)]


def own_result(returned: Any, call_id: str) -> ToolMessage | None:
    """Returns the result in what a tool has returned. A handoff also has the chat, whose calls can have the same id."""
    results = reversed(results_in(returned))
    return next((result for result in results if logged_id(result.tool_call_id) == logged_id(call_id)), None)


def field_of(message: object, name: str) -> Any:
    """Returns a field of a message, which can be an object or a dictionary. It returns None if there is none."""
    return message.get(name) if isinstance(message, dict) else getattr(message, name, None)


def call_ids_in(message: object) -> list[str]:
    """Returns the ids of a message's tool calls."""
    return [field_of(call, "id") for call in field_of(message, "tool_calls") or ()]
