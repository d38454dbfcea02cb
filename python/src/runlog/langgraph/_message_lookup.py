"""Finds messages in the values of a graph."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import takewhile
from typing import Any

from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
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


def results_after(messages: Sequence[BaseMessage], index: int) -> dict[str, ToolMessage]:
    """Returns the results that follow a reply, by the ids of their calls. Later replies can use these ids again."""
    following = takewhile(lambda message: message.type == "tool", messages[index + 1 :])
    return {result.tool_call_id: result for result in results_in([*following])}


def last_results(messages: Any) -> list[ToolMessage]:
    """Returns the results that follow the last reply with tool calls. A hook can have added a reply after them."""
    results: list[ToolMessage] = []
    for message in reversed(messages) if isinstance(messages, list) else ():
        if call_ids_in(message):
            break
        if isinstance(message, ToolMessage):
            results.append(message)
    return results[::-1]


def own_result(returned: Any, call_id: str) -> ToolMessage | None:
    """Returns the result in what a tool has returned. A handoff also has the chat, whose calls can have the same id."""
    results = reversed(results_in(returned))
    return next((result for result in results if logged_id(result.tool_call_id) == logged_id(call_id)), None)


def new_replies(value: Any, *, known: Iterable[Any]) -> list[BaseMessage]:
    """Returns the replies in a value that `known` lacks, each once and with the results that follow it."""
    ids = {field_of(message, "id") for message in known}
    new, is_new = [], False
    for message in messages_in(value):
        if not isinstance(message, ToolMessage):
            is_new = isinstance(message, AIMessage) and (message.id is None or message.id not in ids)
            ids.add(field_of(message, "id"))
        if is_new and isinstance(message, BaseMessage):
            new.append(message)
    return new


def field_of(message: object, name: str) -> Any:
    """Returns a field of a message, which can be an object or a dictionary. It returns None if there is none."""
    return message.get(name) if isinstance(message, dict) else getattr(message, name, None)


def call_ids_in(message: object) -> list[str]:
    """Returns the ids of a message's tool calls."""
    return [field_of(call, "id") for call in field_of(message, "tool_calls") or ()]
