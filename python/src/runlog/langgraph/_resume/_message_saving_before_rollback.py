"""Keeps the messages that a rollback of a graph's state would lose.

A run resumes an interrupt, adds messages, and fails. If a person then changes the decision, the state is rolled back to
the interrupt. But readers have got those messages, and they can tell the model what tools have done. So this module
saves them before the rollback, and the checkpointer inserts them again after it.

For example, a channel had `Q1 A1` at the interrupt, and has `Q1 A1 R1 A2 R2` now. `Q1` is a user message, and `R1` and
`R2` are the results of the calls in the replies `A1` and `A2`. This module saves `A2 R2`, with the id of `A1` as their
position. `R1` is left out, because the graph reaches the call in `A1` again.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from langchain_core.messages import BaseMessage

from ..._events import INTERRUPTED
from .._input._conversation_tool_results import result_for
from .._message_lookup import call_ids_in, results_in
from .._state._checkpointer import Saver
from .._state._graph_state import GraphState
from .._state._record_format import Operation


def save_messages_since(state_at_interrupt: GraphState, saver: Saver) -> Iterator[Operation]:
    """Yields an operation for each channel that has got messages since the interrupt.

    The log calls this operation `untold`. It puts the messages into the state's `taken_back_messages`.
    """
    state, thread = saver.store.state, saver.store.execution.held_run.thread_id
    # The graph and each of its subgraphs can have paused. `values` has the channels of one of them at the interrupt.
    for namespace, values in state_at_interrupt.paused_values(thread):
        newest_id = state.newest_checkpoint(thread, namespace) or ""
        newest = state.checkpoints[thread, namespace].get(newest_id)
        if not newest:
            continue
        for channel in values.keys() & newest.values:
            before = saver.load(values[channel])
            if not _is_conversation(before) or not before[-1].id:
                continue  # the messages are inserted after the last old one, which is found by its id
            messages = _left_by_earlier_rollback(saver, namespace, channel)
            messages += _added(before, saver.load(newest.values[channel]), saver.store.execution.branch["messages"])
            if messages:
                yield ["untold", namespace, channel, before[-1].id, saver.dump(messages)]


def _left_by_earlier_rollback(saver: Saver, namespace: str, channel: str) -> list[BaseMessage]:
    """Returns the saved messages of a channel that are not inserted yet."""
    waiting = saver.store.state.taken_back_messages.get((namespace, channel))
    if not waiting:
        return []
    _, stored = waiting
    return [*saver.load(stored)]


def _added(before: list[BaseMessage], after: Any, conversation: Sequence[Any]) -> list[BaseMessage]:
    """Returns the model's new messages, each with the results of its calls."""
    old_ids = {message.id for message in before}
    added: list[BaseMessage] = []
    for index, message in enumerate(after if _is_conversation(after) else ()):
        if message.type == "ai" and message.id not in old_ids:
            # A model can reuse a call id. The list is reversed so that the first result after this reply wins.
            results = {result.tool_call_id: result for result in reversed(results_in(after[index:]))}
            added.append(message)
            # If the state lacks a result, `result_for` takes it from the conversation, or else makes an error.
            added += [results.get(id) or result_for(id, conversation, INTERRUPTED) for id in call_ids_in(message)]
    return added


def _is_conversation(value: Any) -> bool:
    return isinstance(value, list) and bool(value) and all(isinstance(item, BaseMessage) for item in value)
