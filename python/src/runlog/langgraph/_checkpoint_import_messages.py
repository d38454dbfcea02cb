"""Recovers all messages of an old chat from its checkpoints, including those that the graph has trimmed.

`from_checkpointer` needs them to find out whether the user has edited an old turn (see `_checkpoint_import_overlap`).
This module walks from the newest checkpoint to the oldest, and compares each with its parent to see which messages were
added. LangGraph's metadata `source` is `loop` for a checkpoint inside a turn, and `input` or `update` at its start.

In the examples, `Q1` and `Q2` are user messages, and `A1` and `A2` are replies of the assistant.
"""

from collections import Counter
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from langchain_core.messages import BaseMessage
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import CheckpointTuple
from langgraph.constants import START

from ._message_lookup import call_ids_in, field_of, messages_in
from ._private_api import RESUME

_ROLES = {"human": "user", "user": "user", "ai": "assistant", "assistant": "assistant"}


class ChatMessage(NamedTuple):
    """A user message or an assistant message, reduced to what the comparison needs."""

    id: str | None
    role: str
    text: str
    is_user_input: bool
    """Whether a user has written it. A node can also add messages with the role `user`."""
    turn: int = 0

    def reads_like(self, other: "ChatMessage") -> bool:
        """Compares without the ids."""
        return self.role == other.role and self.text == other.text


class OldTurns(NamedTuple):
    """A chat from its oldest checkpoint on. Each input and each `update_state` begins a turn."""

    messages: list[ChatMessage]
    ends: list[RunnableConfig]
    """The last checkpoint of each turn."""
    is_complete: bool
    """Whether the checkpointer still has the chat's first checkpoint."""


@dataclass
class _Turn:
    """The messages that one turn has added, and the texts that the app has passed to the graph in it."""

    end: RunnableConfig
    added: list[ChatMessage] = field(default_factory=list)
    inputs: Counter[str] = field(default_factory=Counter)

    def prepend(self, messages: list[ChatMessage], *, may_be_inputs: bool) -> None:
        """Adds the messages of an earlier checkpoint.

        `may_be_inputs` says that the checkpoints do not show what the app has passed. Any message that the turn has so
        far may then have come from the app, so all their texts count as inputs.
        """
        self.added[:0] = messages
        if may_be_inputs:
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


async def read_turns(checkpoints: AsyncIterator[tuple[CheckpointTuple, Any]]) -> OldTurns:
    """Splits a chat into turns. `checkpoints` yields at least one checkpoint and its messages, the newest first.

    1. Going back in time, compare each checkpoint with its parent. The added messages belong to the current turn.
    2. Also collect the texts that the app has passed in that turn. They tell the user's messages from those that a
       graph node has written with the role `user`.
    3. After a checkpoint that begins a turn, continue with the previous turn, which ends at the parent.

    For example, the graph trims the first turn in its last step:

        checkpoint   c1      c2     c3      c4      c5         c6
        source       input   loop   loop    input   loop       loop
        messages     none    Q1     Q1 A1   Q1 A1   Q1 A1 Q2   Q2 A2

    The result has the messages `Q1 A1` in turn 0 and `Q2 A2` in turn 1. Its `ends` are `c3` and `c6`.
    """
    checkpoint, value = await anext(checkpoints)
    newest_messages = messages = chat_messages_in(value)
    newest_versions = {message.id: message for message in newest_messages if message.id}
    turn = _Turn(checkpoint.config)
    turns = [turn]
    async for parent, value in checkpoints:
        parent_messages = _in_newest_version(chat_messages_in(value), newest_versions)
        turn.prepend(_added(parent_messages, messages), may_be_inputs=not _has_known_inputs(checkpoint, parent))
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


def chat_messages_in(value: Any) -> list[ChatMessage]:
    """Returns the messages of the user and the assistant in a value. They can be those of LangChain or of AG-UI."""
    return [
        ChatMessage(field_of(message, "id"), role, _text_of(message), is_user_input=role == "user")
        for message in messages_in(value)
        if (role := _ROLES.get(field_of(message, "role") or field_of(message, "type")))
    ]


def _text_of(message: Any) -> str:
    """Returns the text of a message. For a reply without text, it returns the id of the first tool call."""
    text = field_of(message, "content") or ""
    if isinstance(text, list):
        text = "".join(part if isinstance(part, str) else part.get("text") or "" for part in text)
    calls = call_ids_in(message) or [call["id"] for call in field_of(message, "toolCalls") or ()]
    return str(text).strip() or next(iter(calls), "")


def _added(before: list[ChatMessage], after: list[ChatMessage]) -> list[ChatMessage]:
    """Returns the messages that a step has appended. It can also have trimmed some, and not all have ids.

    For example, from `Q1 A1 Q2` to `Q2 A2`, the step has appended `A2`. `shared_end` is the position in `after` behind
    the last message whose id `before` has, too. Here it is 1, or 0 if the messages have no ids.
    """
    ids = {message.id for message in before if message.id}
    shared_end = max((position for position, message in enumerate(after, 1) if message.id in ids), default=0)
    # For messages without ids, find the longest end of `before` with which `after` begins.
    for count in range(min(len(before), len(after)), shared_end, -1):
        pairs = zip(before[-count:], after, strict=False)
        if all(old.id == new.id if old.id and new.id else old.reads_like(new) for old, new in pairs):
            return after[count:]
    return after[shared_end:]


def _has_known_inputs(saved: CheckpointTuple, parent: CheckpointTuple) -> bool:
    """Reports whether `parent` has the inputs that led to `saved`.

    It lacks them if the checkpoints between the two were not stored, as with `durability="exit"`. LangGraph's step
    number then grows by more than 1. It also lacks them if `saved` comes from `update_state`, or has no `source`.
    """
    steps = saved.metadata.get("step", 0) - parent.metadata.get("step", 0)
    return steps <= 1 and saved.metadata.get("source") not in ("update", None)


def _inputs_of(saved: CheckpointTuple) -> Iterator[str]:
    """Yields the texts that the app has passed at a checkpoint, as an input or to resume an interrupt."""
    if saved.metadata.get("source") == "input":
        yield from _texts_in(saved.checkpoint["channel_values"].get(START))
    resume_values = [value for _, channel, value in saved.pending_writes or () if channel == RESUME]
    yield from {*_texts_in(resume_values)}  # each text counts once


def _texts_in(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value.strip()
    elif isinstance(value, BaseMessage):
        yield _text_of(value)
    elif isinstance(value, list | tuple | dict):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _texts_in(item)
    elif messages := field_of(value, "messages"):  # a dataclass or a Pydantic model
        yield from _texts_in(messages)
