"""Gives a running graph new user messages, from two sources.

A person can send messages together with a decision on an interrupt. And with the option `steer`, the graph gets the
messages that arrive while the run is active, which wait in the run's *inbox*.

A user message must not come between a tool call and its result. So the messages wait until it is the model's turn, and
are then appended to `messages` in the checkpoint that is being saved.

The chat must end with a user message, or with the results of all calls. So nothing is delivered while a subagent works,
before a `Send`, or after a reply. The message then gets its own run. A subgraph gets a message only if its state
already has a user message, and an agent inside a tool never does.
"""

from typing import Any

from langchain_core.messages import BaseMessage
from langgraph.checkpoint.base import Checkpoint

from ..._api_types import JsonObject
from ..._prompt_sanitizing import new_messages
from ..._step import current_step
from ..._steps._wait_steps import take_inbox
from .._message_lookup import call_ids_in, field_of
from .._state._state_store import StateStore
from ._user_message_content import human_message


class SteeringMessages:
    """Adds such messages to a checkpoint after which it is the model's turn."""

    def __init__(self, store: StateStore, *, steer: bool) -> None:
        self.waiting: list[JsonObject] = []
        """The messages that came with a decision. The graph has not got them yet."""
        self._store, self._steer = store, steer
        self._outer_step = current_step()
        self._read_after: set[str] = set()  # the ids of the messages after which the inbox was read

    async def add(self, namespace: str, parent_id: str, checkpoint: Checkpoint) -> list[str]:
        """Changes the checkpoint's list in place, so the next node gets it. It returns the ids of the new messages."""
        messages = checkpoint["channel_values"].get("messages", [])
        if not self.waiting and not self._steer:
            return []
        if not self._can_add(namespace, messages, checkpoint):
            return []

        added, self.waiting = self.waiting, []
        if self._steer:
            added += await self._read_inbox_once(messages[-1], parent_id)
        messages += [human_message(message) for message in added]
        added_ids = [message["id"] for message in added]
        # The last of these messages now ends the list. The inbox must not be read again after it.
        self._read_after.update(added_ids)
        return added_ids

    def _can_add(self, namespace: str, messages: Any, checkpoint: Checkpoint) -> bool:
        """Reports whether a model comes next, and talks to the user."""
        if not _is_models_turn(messages) or not _has_next_node(checkpoint):
            return False
        is_subgraph = bool(namespace)
        return not is_subgraph or self._is_in_conversation(messages)

    async def _read_inbox_once(self, last_message: Any, parent_id: str) -> list[JsonObject]:
        """Reads the inbox once for each last message, or for each checkpoint if that message has no id.

        Several nodes of middleware can run before the model, and each checks the messages only once. So the inbox is
        read only before the first of them.
        """
        position = field_of(last_message, "id") or parent_id
        if position in self._read_after:
            return []
        self._read_after.add(position)
        return await self._read_inbox(parent_id)

    def _is_in_conversation(self, messages: list[Any]) -> bool:
        """Reports whether a subgraph talks to the user. An agent inside a tool, or with a task of its own, does not."""
        given = self._store.state.given_messages  # the ids of the conversation's messages that were input
        return current_step() is self._outer_step and any(field_of(one, "id") in given for one in messages)

    async def _read_inbox(self, parent_id: str) -> list[JsonObject]:
        await self._store.flush()  # readers get the results of tools first
        # This read is a step. Its name contains the id of the parent checkpoint, which is the same on a new host.
        inputs = await take_inbox(self._store.execution, f"%steer:{parent_id}")
        old_ids = self._store.state.given_messages | {one["id"] for one in self._store.execution.recent_messages}
        return [*new_messages(inputs, old_ids).values()]


def _is_models_turn(messages: Any) -> bool:
    """Reports whether a conversation ends with a user message, or with the results of all tool calls."""
    if not isinstance(messages, list):
        return False
    with_result = set()
    for message in reversed(messages):
        if call_id := field_of(message, "tool_call_id"):
            with_result.add(call_id)
        elif with_result:  # this is the reply before the results
            return with_result.issuperset(call_ids_in(message))
        else:
            return message.type == "human" if isinstance(message, BaseMessage) else field_of(message, "role") == "user"
    return False


def _has_next_node(checkpoint: Checkpoint) -> bool:
    """Reports whether a node follows that reads the state. A `Send` has its own input."""
    # LangGraph starts a node by updating the channel of an edge to it. An `after_agent` hook is the end of an agent.
    triggers = (name for name in checkpoint.get("updated_channels") or () if name.startswith(("branch:to:", "join:")))
    return any(not name.endswith(".after_agent") for name in triggers)
