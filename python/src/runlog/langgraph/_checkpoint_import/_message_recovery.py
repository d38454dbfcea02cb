"""Recovers all messages of an old chat from its checkpoints, including those that the graph has trimmed.

The import of the chat needs them to find out whether the user has edited an old turn. In this example, `Q` is a user
message, `A` is a reply, and the graph trims the first turn in its last step:

    checkpoint   c1      c2     c3      c4      c5         c6
    source       input   loop   loop    input   loop       loop
    messages     none    Q1     Q1 A1   Q1 A1   Q1 A1 Q2   Q2 A2
    turn         0       0      0       1       1          1

Going back from `c6`, each checkpoint is compared with its parent to see which messages it has added. A checkpoint whose
`source` is not `loop` begins a turn. So turn 0 has `Q1 A1` and ends at `c3`, and turn 1 has `Q2 A2` and ends at `c6`.

A graph node can write messages with the role `user`, too. To tell the user's from these, each turn also collects its
*inputs*: the texts that the app has passed to the graph.
"""

from collections import Counter
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from langchain_core.messages import BaseMessage
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import CheckpointTuple
from langgraph.constants import START

from .._message_lookup import field_of
from .._private_api import RESUME
from ._comparable_message import ChatMessage, appended_messages, chat_messages_in, text_of


class OldTurns(NamedTuple):
    """A chat from its oldest checkpoint on. Each input and each `update_state` begins a turn."""

    messages: list[ChatMessage]
    ends: list[RunnableConfig]
    """The last checkpoint of each turn."""
    is_complete: bool
    """Whether the checkpointer still has the chat's first checkpoint."""


async def read_turns(checkpoints: AsyncIterator[tuple[CheckpointTuple, Any]]) -> OldTurns:
    """Splits a chat into turns. `checkpoints` yields at least one checkpoint and its messages, the newest first."""
    checkpoint, value = await anext(checkpoints)
    newest_messages = messages = chat_messages_in(value)
    newest_versions = {message.id: message for message in newest_messages if message.id}
    turn = _Turn(checkpoint.config)
    turns = [turn]
    async for parent, value in checkpoints:
        parent_messages = _in_newest_version(chat_messages_in(value), newest_versions)
        turn.added[:0] = appended_messages(parent_messages, messages)
        if not _has_known_inputs(checkpoint, parent):
            turn.count_all_as_inputs()
        if _begins_turn(checkpoint):
            turn = _Turn(parent.config)
            turns.append(turn)
        turn.inputs.update(_inputs_of(parent))
        checkpoint, messages = parent, parent_messages

    # `checkpoint` is now the oldest one. No parent shows where its messages came from, so all count as inputs.
    turn.added[:0] = messages
    turn.inputs.update(message.text for message in messages)
    turns.reverse()
    is_complete = not checkpoint.parent_config and _begins_turn(checkpoint)
    chat = _without_removed_end(_messages_of(turns), newest_messages)
    return OldTurns(chat, [turn.end for turn in turns], is_complete)


@dataclass
class _Turn:
    """The messages that one turn has added, and the texts that the app has passed to the graph in it."""

    end: RunnableConfig
    added: list[ChatMessage] = field(default_factory=list)
    inputs: Counter[str] = field(default_factory=Counter)

    def count_all_as_inputs(self) -> None:
        """For checkpoints that do not show what the app has passed: any message so far may have come from it."""
        self.inputs.update(message.text for message in self.added)

    def messages(self, number: int) -> Iterator[ChatMessage]:
        """Yields the added messages, and marks the user's input among them.

        A message with the role `user` is input if the app has passed its text, and each passed text counts once. If the
        turn begins with such a message, that is always input, because a node can have made it from a template.
        """
        unused = self.inputs.copy()
        for index, message in enumerate(self.added):
            is_user = message.role == "user"
            yield message._replace(turn=number, is_user_input=is_user and (index == 0 or unused[message.text] > 0))
            if is_user:
                unused[message.text] -= 1


def _in_newest_version(messages: list[ChatMessage], newest_versions: dict[str, ChatMessage]) -> list[ChatMessage]:
    """Replaces the messages that were edited later. It adds the unknown ones to `newest_versions`."""
    return [newest_versions.setdefault(message.id, message) if message.id else message for message in messages]


def _messages_of(turns: list[_Turn]) -> list[ChatMessage]:
    return [message for number, turn in enumerate(turns) for message in turn.messages(number)]


def _without_removed_end(messages: list[ChatMessage], newest: list[ChatMessage]) -> list[ChatMessage]:
    """Drops the messages after the last one of the newest checkpoint, because the graph has removed them."""
    if not newest or not newest[-1].id:
        return messages
    ids = {message.id for message in newest}
    end = max((count for count, message in enumerate(messages, 1) if message.id in ids), default=None)
    return messages[:end]


def _begins_turn(saved: CheckpointTuple) -> bool:
    return saved.metadata.get("source", "loop") != "loop"


def _has_known_inputs(saved: CheckpointTuple, parent: CheckpointTuple) -> bool:
    """Reports whether `parent` has the inputs that led to `saved`."""
    # LangGraph numbers its steps. With `durability="exit"`, it stores no checkpoints for most of them.
    step_distance = saved.metadata.get("step", 0) - parent.metadata.get("step", 0)
    if step_distance > 1:
        return False
    return saved.metadata.get("source") not in ("update", None)  # `update_state` stores no input


def _inputs_of(saved: CheckpointTuple) -> Iterator[str]:
    """Yields the texts that the app has passed at a checkpoint, as an input or to resume an interrupt."""
    if saved.metadata.get("source") == "input":
        # LangGraph keeps the graph's input in the channel START.
        yield from _texts_in(saved.checkpoint["channel_values"].get(START))
    resume_values = [value for _, channel, value in saved.pending_writes or () if channel == RESUME]
    yield from {*_texts_in(resume_values)}  # each text counts once


def _texts_in(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value.strip()
    elif isinstance(value, BaseMessage):
        yield text_of(value)
    elif isinstance(value, list | tuple | dict):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _texts_in(item)
    elif messages := field_of(value, "messages"):  # a dataclass or a Pydantic model
        yield from _texts_in(messages)
