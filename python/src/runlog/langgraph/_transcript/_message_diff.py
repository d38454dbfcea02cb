"""Finds the new messages in the writes of a node, and the messages that it has edited or removed.

A node often returns old messages together with new ones. For example, it reads the user's message `Q1` and the reply
`A1`, and returns `Q1 A1 A2` with another text in `A1`. Readers then need the new message `A2`, and a *correction* of
`A1`.

A node writes to *channels*, the keys of its graph's state. The *chat* is the channel `messages` of the outermost graph.
Outside the chat, a message can be *hidden* from readers, such as a draft. Or they see it as that of a *subagent*, such
as an agent in a tool.

A message's *key* is its id, or else Python's `id()`. Its `visible` form has its role, text and tool calls.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from langchain_core.messages import BaseMessage

from .._channel_messages import Key, keyed_messages
from .._namespaces import without_task_ids
from ._edited_tool_calls import corrections_in_writes
from ._known_messages import Channel, KnownMessage, KnownMessages, MessagesByChannel
from ._message_corrections import Correction
from ._messages_to_ag_ui import VisibleMessage, visible_form
from ._retracted_messages import is_text, removed_by, retracted

_EMPTY_REPLY = VisibleMessage("assistant", "")


class NewMessage(NamedTuple):
    """A message that readers lack, and where a node has written it."""

    message: BaseMessage
    channel: str
    is_in_chat: bool


@dataclass
class Changes:
    new: list[NewMessage] = field(default_factory=list)
    corrections: list[Correction] = field(default_factory=list)


def diff_writes(
    known: KnownMessages,
    namespace: str,
    writes: Sequence[tuple[str, Any]],
    *,
    node_input: MessagesByChannel,
    reply_ids: set[Any],
) -> Changes:
    """Returns what a node's writes change for readers, and adds the written messages to `known`.

    `namespace` is the path of the node's graph. `reply_ids` are the ids of the replies of the node's models. These
    replies always count as new, because a provider can reuse an id.
    """
    diff = _Diff(known, namespace, reply_ids)
    for channel in known.channels(namespace, writes):
        diff.compare_channel(channel, node_input.get(channel.name, {}))
    known.by_key |= diff.new_copies  # only now, so that each channel was compared with the old copies
    # LangChain's approval middleware writes a person's edits of tool calls to a channel of its own.
    diff.changes.corrections += corrections_in_writes(known, writes)
    return diff.changes


class _Diff:
    """Compares the writes of one node with the known messages."""

    def __init__(self, known: KnownMessages, namespace: str, reply_ids: set[Any]) -> None:
        self.changes = Changes()
        self.new_copies: dict[Key, KnownMessage] = {}
        self._known, self._namespace, self._reply_ids = known, namespace, reply_ids
        self._graph = without_task_ids(namespace)
        self._is_in_subagent = bool(known.subgraphs.subagent_at(namespace))

    def compare_channel(self, channel: Channel, read: dict[Key, VisibleMessage]) -> None:
        """`read` has the messages of this channel in the node's input."""
        # `item` is the dictionary or tuple from which `message` was converted, if any.
        written = {key: (message, item) for key, message, item in keyed_messages(channel.name, channel.value)}
        if removed := removed_by(channel.value, read, written):
            self._remove(removed, channel.name, read)

        last_key = next(reversed(written), None)
        for key, (message, item) in written.items():
            if key in self.new_copies:
                continue  # the node has written this message to several channels, and the first one counts
            old = self._known.by_key.get(key)
            new = KnownMessage(visible_form(message), self._namespace, channel.name, channel.is_chat, item)
            if old is None or key in self._reply_ids:
                self._add(key, message, new)
            elif self._enters_chat(old, new, is_last=key == last_key):
                self._add(key, message, new)
                self._remove_from_subagent(key, old)
            elif self._is_internal_copy(old, new):
                self._known.hidden.add(new.visible)
                self.new_copies[key] = new
            else:
                self._edit(key, message, old, new, as_read=read.get(key))

    def _remove(self, removed: set[Key], channel: str, read: Collection[Key]) -> None:
        """Takes removed messages away from readers, if `retracted` finds that they do not only shorten the prompt."""
        for key in retracted({key: self._known.by_key[key].visible for key in read}, removed):
            old = self._known.by_key[key]
            if self._writes_original(old, channel) and not self._known.is_hidden(old):
                self.changes.corrections.append(self._known.correction(key, None))

    def _add(self, key: Key, message: BaseMessage, new: KnownMessage) -> None:
        self.changes.new.append(NewMessage(message, new.channel, new.is_in_chat))
        self.new_copies[key] = new

    def _enters_chat(self, old: KnownMessage, new: KnownMessage, *, is_last: bool) -> bool:
        """Reports whether the node moves a hidden message, or the final text of a subagent, into the chat."""
        return new.is_in_chat and (self._known.is_hidden(old) or (is_last and self._is_text_of_subagent(old)))

    def _remove_from_subagent(self, key: Key, old: KnownMessage) -> None:
        """Removes the newest message of a subagent with this text, so that readers do not see the text twice."""
        if is_text(old.visible):
            before = self._known.failures.for_readers(key, old.visible)
            removal = Correction(id=str(key), before=before, later_duplicates=0, after=None, is_of_subagent=True)
            self.changes.corrections.append(removal)

    def _is_internal_copy(self, old: KnownMessage, new: KnownMessage) -> bool:
        """Reports whether the node copies a hidden message or a subagent's text to where readers must not see it."""
        if self._known.is_hidden(old):
            return True
        return self._is_text_of_subagent(old) and not new.is_in_chat and not self._is_in_subagent

    def _edit(
        self, key: Key, message: BaseMessage, old: KnownMessage, new: KnownMessage, *, as_read: VisibleMessage | None
    ) -> None:
        """Handles a message that readers have already. The node may have changed it."""
        new.is_in_chat = old.is_in_chat = old.is_in_chat or new.is_in_chat
        if as_read == new.visible:
            return  # the node only returns what it has read, which must not undo the edit of a parallel node
        if not self._writes_original(old, new.channel):
            return
        self.new_copies[key] = new
        if old.visible == new.visible:
            return
        if old.visible == _EMPTY_REPLY:  # readers have got nothing of an empty reply, so it cannot be corrected
            self._add(key, message, new)
        else:
            self.changes.corrections.append(self._known.correction(key, message))

    def _writes_original(self, old: KnownMessage, channel: str) -> bool:
        """Reports whether a write changes the message itself, and not a copy, such as one that prepares a prompt."""
        graph_of_message = without_task_ids(old.namespace)
        if self._graph == graph_of_message:
            return channel in (old.channel, "messages")
        # The path of the outermost graph is empty, and `|` separates the levels of a path.
        is_outer_graph = not self._graph or graph_of_message.startswith(f"{self._graph}|")
        return is_outer_graph

    def _is_text_of_subagent(self, known: KnownMessage) -> bool:
        if known.is_in_chat or not is_text(known.visible):
            return False
        return bool(self._known.subgraphs.subagent_at(known.namespace))
