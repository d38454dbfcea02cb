"""Reads the messages in the value of a channel, which is a key of a graph's state.

A node can write one message or a list, as LangChain's objects, dictionaries or tuples. Each message gets a key by which
it is recognized when a node writes it again.
"""

import functools
import uuid
from collections.abc import Iterator
from typing import Any

from langchain_core.messages import BaseMessage, RemoveMessage, convert_to_messages
from langgraph.types import Overwrite

Key = str | int
"""The id of a message. For a dictionary or tuple without an id, it is Python's `id()` of that object."""


def keyed_messages(channel: str, value: Any) -> Iterator[tuple[Key, BaseMessage, object]]:
    """Yields the key of each message in a value, the message, and the item from which it was converted, if any."""
    for item in items_in(value):
        cls: type = type(item)
        if _is_message(cls):
            if not (key := item.id):
                key = item.id = str(uuid.uuid4())  # as LangGraph does a moment later
            yield key, item, None
        elif channel == "messages" and isinstance(item, dict | tuple | list):  # a stored tuple is a list
            for message in _converted(item):
                yield message.id or id(item), message, item


def items_in(value: Any) -> list[Any]:
    """Returns the list in a value, or a list with the value."""
    if isinstance(value, Overwrite):
        value = value.value
    return value if isinstance(value, list) else [value]


@functools.lru_cache
def _is_message(cls: type) -> bool:
    """Reports whether a class is a real message. It is cached, because `isinstance` is slow for pydantic's classes."""
    return issubclass(cls, BaseMessage) and not issubclass(cls, RemoveMessage)


def _converted(item: Any) -> list[BaseMessage]:
    """Converts `{"role": …}` or `(role, text)` to a list with one message. For other values, the list is empty."""
    try:
        return [message for message in convert_to_messages([item]) if not isinstance(message, RemoveMessage)]
    except (ValueError, KeyError, TypeError, NotImplementedError):
        return []  # the graph keeps something else under the name `messages`
