"""Keeps the messages of workers out of a graph's input.

A *worker* is a subgraph whose messages are not part of the chat with the user, such as an agent inside a tool. Readers
see these messages, so they are in the transcript. The user's code can pass that whole transcript to the graph, whose
model would take them for its own replies.
"""

from collections.abc import Callable, Sequence
from typing import Any

from langchain_core.messages import BaseMessage

from ..._api_types import JsonObject
from ..._events import dicts_in, object_in
from ._graph_input import is_from_subagent, is_same_reply

_MARK = "langgraph.worker"
WORKER_METADATA = {_MARK: True}
"""Marks a worker's text or tool call. A subagent's message needs no mark, because it has a `subagentRunId`."""


def without_workers(input: Sequence[Any], state: Sequence[Any], should_drop: Callable[[JsonObject], bool]) -> list[Any]:
    """Returns the input without the replies that `should_drop` selects, and without their tool results.

    A reply stays if a graph node has put it into the chat, whose messages are in `state`.
    """
    is_in_chat = _membership_test(state)
    kept: list[Any] = []
    dropped_calls: set[str] = set()
    for message in input:
        role = message.get("role") if isinstance(message, dict) else None
        if role == "assistant" and should_drop(message) and not is_in_chat(message):
            dropped_calls.update(call["id"] for call in message.get("toolCalls") or ())
            continue
        is_result_of_dropped_call = role == "tool" and message.get("toolCallId") in dropped_calls
        if not is_result_of_dropped_call:
            kept.append(message)
    return kept


def is_from_worker(message: JsonObject) -> bool:
    """Reports whether a worker has written a message of the transcript.

    The mark can be on the message itself, or on one of its tool calls.
    """
    message_and_calls = dicts_in([message], message.get("toolCalls"))
    return is_from_subagent(message) or any(_MARK in object_in(holder, "metadata") for holder in message_and_calls)


def _membership_test(state: Sequence[Any]) -> Callable[[JsonObject], bool]:
    """Returns a function that reports whether a state has a reply of the transcript."""
    replies = [message for message in state if isinstance(message, BaseMessage)]
    ids = {message.get("id") for message in dicts_in(state)}  # a state can also have its messages as plain dicts
    return lambda message: message.get("id") in ids or any(is_same_reply(message, reply) for reply in replies)
