"""Keeps the messages that a rollback of a graph's state would lose.

A run resumes an interrupt, adds messages, and fails. If a person then changes the decision, the state is rolled back to
the interrupt. But readers have got those messages, and they can tell the model what tools have done. So this module
saves them before the rollback, and the checkpointer inserts them again after it.

For example, a channel had `Q1 A1` at the interrupt, and has `Q1 A1 R1 A2 R2` now. `Q1` is a user message, and `R1` and
`R2` are the results of the calls in the replies `A1` and `A2`. This module saves `A2 R2`, with the id of `A1` as their
position. `R1` is left out, because the graph reaches the call in `A1` again.
"""

from collections.abc import Sequence
from typing import Any, TypeGuard

from langchain_core.messages import BaseMessage

from ..._events import INTERRUPTED
from ..._prompt_sanitizing import MISSING_RESULT
from .._input._conversation_tool_results import result_for
from .._input._unfinished_turn import graph_messages_for, replies_missing_from_state
from .._message_lookup import call_ids_in, new_replies, results_after
from .._namespaces import OUTERMOST
from .._state._checkpointer import Saver
from .._state._graph_state import GraphState
from .._state._record_format import Operation


async def save_messages_since(state_at_interrupt: GraphState, saver: Saver) -> list[Operation]:
    """Returns an operation for each channel that has got messages since the interrupt.

    The log calls this operation `untold`. It puts the messages into the state's `rolled_back_messages`.
    """
    state, conversation = saver.store.state, saver.store.execution.recent_messages
    chat = await _whole_chat(saver, conversation)
    chat_ids = [message.id for message in chat]
    operations: list[Operation] = []
    # The graph and each of its subgraphs can have paused. `values` has the channels of one of them at the interrupt.
    for namespace, values in state_at_interrupt.paused_values(saver.store.execution.held_run.thread_id):
        for channel, stored in values.items():
            before = saver.load(stored)
            if not _is_conversation(before) or not (last_id := before[-1].id):
                continue  # the messages are inserted after the last old one, which is found by its id
            waiting = state.rolled_back_messages.get((namespace, channel))
            in_chat = chat[chat_ids.index(last_id) :] if channel == "messages" and last_id in chat_ids else []
            after = [*(saver.load(waiting.messages) if waiting else ()), *_newest(saver, namespace, channel), *in_chat]
            if messages := _with_all_results(new_replies(after, known=before), conversation):
                operations.append(["untold", namespace, channel, last_id, saver.dump(messages)])
    return operations


async def _whole_chat(saver: Saver, conversation: Sequence[Any]) -> list[BaseMessage]:
    """Returns the chat with the calls of unfinished subgraphs. After a handoff, the paused graph lacks these."""
    in_state = _newest(saver, OUTERMOST, "messages")
    replies = [one for one in await replies_missing_from_state(saver, conversation, in_state) if one.get("toolCalls")]
    unfinished = graph_messages_for(saver, replies, conversation, in_state)
    return [*in_state, *(message for message in unfinished if message.content != MISSING_RESULT)]


def _newest(saver: Saver, namespace: str, channel: str) -> list[BaseMessage]:
    """Returns the messages that a channel has now."""
    checkpoints = saver.store.state.checkpoints[saver.store.execution.held_run.thread_id, namespace]
    stored = next((saved.values.get(channel) for saved in reversed(checkpoints.values())), None)
    messages = stored and saver.load(stored)
    return messages if _is_conversation(messages) else []


def _with_all_results(replies: list[BaseMessage], conversation: Sequence[Any]) -> list[BaseMessage]:
    """If the state lacks the result of a call, this takes it from the conversation, or else makes an error."""
    complete: list[BaseMessage] = []
    for index, message in enumerate(replies):
        if message.type == "ai":
            results = results_after(replies, index)
            complete.append(message)
            complete += [results.get(id) or result_for(id, conversation, INTERRUPTED) for id in call_ids_in(message)]
    return complete


def _is_conversation(value: Any) -> TypeGuard[list[BaseMessage]]:
    return isinstance(value, list) and bool(value) and all(isinstance(item, BaseMessage) for item in value)
