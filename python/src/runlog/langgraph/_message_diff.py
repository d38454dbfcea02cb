"""Finds the new messages in the writes of a node, and the messages that it has edited or removed.

A node often returns old messages together with new ones, and subgraphs copy them. Readers must get each message only
once. So `MessageTracker` keeps a copy of every message that it has seen, and compares each write with these copies.

A *channel* is a key of a graph's state. The *chat* is the channel `messages` of the outermost graph. A *hidden* message
is one that readers have not got, such as a draft. A `Correction` edits or removes a message that readers have.
Readers also see some messages outside the chat, such as those of a *subagent*: for example, an agent in a tool.

A `VisibleMessage` is a copy of what readers see of a message: its role, text and tool calls. A `Key` is the id of a
message, or Python's `id()` of a dictionary or tuple that has none. A *namespace* is the path of a running subgraph,
such as `outer:TASK_ID|inner:TASK_ID`. Without the task ids, it names the *graph*: `outer|inner`. Both are empty for the
outermost graph.

In the examples, `Q1` and `Q2` are user messages, and `A1` and `A2` are replies of the assistant.
"""

import dataclasses
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from langchain_core.messages import BaseMessage

from .._api_types import JsonObject
from .._tool_call_ids import logged_id
from ._channel_messages import Key, keyed_messages
from ._hidden_messages import HiddenMessages
from ._human_in_the_loop import EDITS
from ._message_corrections import Correction
from ._messages_to_ag_ui import VisibleMessage, text_of, visible_form
from ._retracted_messages import is_text, removed_by, retracted
from ._subgraph_visibility import Subgraphs

MessagesByChannel = dict[str, dict[Key, VisibleMessage]]
"""The messages of a state, by channel."""

_EMPTY_REPLY = VisibleMessage("assistant", "")


@dataclass
class _Entry:
    """A known message, and where it was first seen or last written."""

    visible: VisibleMessage
    namespace: str
    channel: str
    is_in_chat: bool
    item: object = None  # keeps the object alive whose `id()` is the key

    @property
    def graph(self) -> str:
        return _graph(self.namespace)

    def belongs_to(self, graph: str, channel: str) -> bool:
        """Reports whether a write to a channel changes this message itself.

        That is so for a write of an outer graph, and for a write of its own graph to its channel or to `messages`. An
        inner graph or another channel has only a copy, for example to prepare a prompt.
        """
        if graph == self.graph:
            return channel in (self.channel, "messages")
        is_outer_graph = not graph or self.graph.startswith(f"{graph}|")
        return is_outer_graph


class WrittenMessage(NamedTuple):
    """A message that readers lack, and where a node has written it."""

    message: BaseMessage
    channel: str
    is_in_chat: bool


class _Write(NamedTuple):
    """One message in the writes of a node."""

    key: Key
    message: BaseMessage
    entry: _Entry
    """The entry that the message gets if this write counts."""
    is_last: bool
    """Whether it is the last message of the written value."""
    as_read: VisibleMessage | None
    """The same message in the node's input, if it was there."""


@dataclass
class Changes:
    """What some writes mean for readers."""

    new: list[WrittenMessage] = field(default_factory=list)
    corrections: list[Correction] = field(default_factory=list)


class MessageTracker:
    """Keeps a copy of each known message: those that were published or hidden, or were in the state before.

    In all methods, `namespace` is that of the graph with the state, and not that of a node in it.
    """

    def __init__(self, subgraphs: Subgraphs, hidden_messages: HiddenMessages) -> None:
        self._subgraphs, self._hidden_messages = subgraphs, hidden_messages
        self._entries: dict[Key, _Entry] = {}
        # A node can write a dictionary without an id, which LangGraph converts into a message with a new id. This set
        # has the keys of the dictionaries whose converted message `unwritten` has found.
        self._converted: set[Key] = set()

    def __contains__(self, message: object) -> bool:
        return (message.id if isinstance(message, BaseMessage) else id(message)) in self._entries

    def record_state(self, namespace: str, values: dict[str, Any], *, is_checkpoint: bool) -> MessagesByChannel:
        """Records that the messages of a state are not new, and returns them.

        The state is a checkpoint, or else for example the input of a node. Only a checkpoint proves that a known
        message is in the chat, because a `Send` can give a node other `messages` than the chat.
        """
        lists: MessagesByChannel = {}
        for channel, value, is_chat in self._channels(namespace, values.items()):
            visible: dict[Key, VisibleMessage] = {}
            has_user_message = False
            for key, message, item in keyed_messages(channel, value):
                if not (entry := self._entries.get(key)):
                    entry = self._entries[key] = _Entry(visible_form(message), namespace, channel, is_chat, item)
                entry.is_in_chat |= is_chat and is_checkpoint
                has_user_message |= entry.is_in_chat and entry.visible.role == "user"
                visible[key] = entry.visible
            # A subgraph with a user message of the chat in its own channel `messages` may write the reply. That
            # changes how it is shown. `is` excludes lists that `_channels` has found under other keys.
            if has_user_message and value is values.get("messages"):
                self._subgraphs.record_user_message(namespace)
            if visible:
                lists[channel] = lists.get(channel, {}) | visible
        return lists

    def write(
        self, namespace: str, writes: Sequence[tuple[str, Any]], read: MessagesByChannel, reply_ids: set[Any]
    ) -> Changes:
        """Records the writes of a node, and returns what they change for readers.

        `read` has the messages in the node's input. `reply_ids` has the ids of the replies of its model calls. These
        replies always count as new, because a provider can reuse an id.

        For example, a node reads `Q1 A1` from the chat, and returns `Q1 A1 A2` with another text in `A1`. The result
        has `A2` as a new message, and a correction for `A1`.
        """
        changes = Changes()
        graph = _graph(namespace)
        is_in_subagent = bool(self._subgraphs.subagent_at(namespace))
        updates: dict[Key, _Entry] = {}  # applied at the end, so that each channel is compared with the old entries
        for channel, value, is_chat in self._channels(namespace, writes):
            written = {key: (message, item) for key, message, item in keyed_messages(channel, value)}
            before = read.get(channel, {})

            changes.corrections += self._retractions(graph, channel, before, removed_by(value, before, written))

            last_key = next(reversed(written), None)
            for key, (message, item) in written.items():
                if key in updates:
                    continue  # the node has written this message to several channels, and the first one counts
                entry = _Entry(visible_form(message), namespace, channel, is_chat, item)
                write = _Write(key, message, entry, is_last=key == last_key, as_read=before.get(key))
                if key not in self._entries or key in reply_ids:
                    changes.new.append(WrittenMessage(message, channel, is_chat))
                    updates[key] = entry
                elif self._record_rewrite(write, changes, is_in_subagent=is_in_subagent):
                    updates[key] = entry
        self._entries |= updates

        changes.corrections += self._edited_calls(writes)
        return changes

    def _retractions(
        self, graph: str, channel: str, before: Collection[Key], removed: set[Key]
    ) -> Iterator[Correction]:
        """Yields the corrections that take removed messages away from readers."""
        if not removed:
            return
        for key in retracted({key: self._entries[key].visible for key in before}, removed):
            entry = self._entries[key]
            if entry.belongs_to(graph, channel) and not self._is_hidden(entry):
                yield self._correction(key, None)

    def _edited_calls(self, writes: Sequence[tuple[str, Any]]) -> Iterator[Correction]:
        """Yields the corrections for the tool calls that a person has edited while approving them."""
        # LangChain's approval middleware writes the channel `EDITS`: the new `name` and `args` by call id.
        for call_id, edit in dict(writes).get(EDITS, {}).items():
            if correction := self.current_call(logged_id(call_id), edit):
                yield correction

    def _record_rewrite(self, write: _Write, changes: Changes, *, is_in_subagent: bool) -> bool:
        """Adds to `changes` what it means that a node writes a known message. Returns whether to replace its entry."""
        old, new = self._entries[write.key], write.entry
        is_subagents_text = self._is_text_of_subagent(old)

        # The node moves a hidden message, or the final text of a subagent, into the chat. It is new there.
        if new.is_in_chat and (self._is_hidden(old) or (is_subagents_text and write.is_last)):
            changes.new.append(WrittenMessage(write.message, new.channel, new.is_in_chat))
            if is_text(old.visible):  # remove the subagent's copy of the text
                # The transcript is searched by content. `later=0` picks the newest message with that content.
                removal = Correction(id=str(write.key), before=old.visible, later=0, after=None, is_of_subagent=True)
                changes.corrections.append(removal)
            return True

        # The node copies such a message to somewhere outside the chat. Readers do not get the copy.
        if self._is_hidden(old) or (is_subagents_text and not new.is_in_chat and not is_in_subagent):
            self._hidden_messages.add(new.visible)
            return True

        return self._record_edit(write, changes)

    def _record_edit(self, write: _Write, changes: Changes) -> bool:
        """Like `_record_rewrite`, for a message that readers have."""
        old, new = self._entries[write.key], write.entry
        new.is_in_chat = old.is_in_chat = old.is_in_chat or new.is_in_chat
        if write.as_read == new.visible:
            return False  # the node only returns what it has read, which must not undo the edit of a parallel node
        if not old.belongs_to(new.graph, new.channel):
            return False  # the node has changed only a copy
        if old.visible != new.visible:
            if old.visible == _EMPTY_REPLY:  # readers have got nothing of an empty reply, so it cannot be corrected
                changes.new.append(WrittenMessage(write.message, new.channel, new.is_in_chat))
            else:
                changes.corrections.append(self._correction(write.key, write.message))
        return True

    def unwritten(self, namespace: str, values: dict[str, Any]) -> Changes:
        """Records the messages of a checkpoint that no node has written. They come from LangGraph's cache."""
        for channel, value, _ in self._channels(namespace, values.items()):
            for key, message, item in keyed_messages(channel, value):
                # A node has written a dictionary without an id, and the channel's reducer has converted it into a
                # message with a new id. That message is not new, so it gets a copy of the dictionary's entry.
                if key not in self._entries and (original := self._key_of_original(visible_form(message))):
                    self._entries[key] = dataclasses.replace(self._entries[original], item=item)
                    self._converted.add(original)
        return self.write(namespace, [*values.items()], {}, set())

    def replaced_result(self, namespace: str, result: BaseMessage) -> Correction | None:
        """Returns a correction if middleware has replaced the published result of a tool with `result`."""
        visible, graph = visible_form(result), _graph(namespace)
        for key, entry in reversed(self._entries.items()):
            if any(call.id == visible.call_id for call in entry.visible.calls):
                break  # this is the reply with the call, so older results with that id belong to other calls
            if entry.visible.call_id == visible.call_id and entry.graph == graph and entry.visible != visible:
                return None if self._is_hidden(entry) else self._correction(key, result)
        return None

    def current_call(self, call_id: str, edit: JsonObject | None) -> Correction | None:
        """Returns a correction that sets the newest tool call with an id to the graph's version, or to `edit`.

        The correction finds the call in the transcript by its id, so `before` and `after` are the same. The result is
        None if the call is unknown or hidden.
        """
        for entry in reversed(self._entries.values()):
            if call := next((call for call in entry.visible.calls if call.id == call_id), None):
                if self._is_hidden(entry):
                    return None
                if edit:
                    call = call._replace(name=edit["name"], arguments=text_of(edit["args"] or {}))
                only_this = entry.visible._replace(calls=(call,))
                # Only a correction of a user message needs the message's `id`.
                return Correction(id="", before=only_this, later=0, after=only_this)
        return None

    def is_call_hidden(self, namespace: str, call_id: str) -> bool:
        """Reports whether readers lack the last call with an id. Two graphs can use the same id."""
        if not self._hidden_messages:
            return False
        callers = [entry for entry in self._entries.values() if any(call.id == call_id for call in entry.visible.calls)]
        callers = [entry for entry in callers if entry.namespace == namespace] or callers
        return bool(callers) and self._is_hidden(callers[-1])

    def _is_hidden(self, entry: _Entry) -> bool:
        return not entry.is_in_chat and entry.visible in self._hidden_messages

    def _is_text_of_subagent(self, entry: _Entry) -> bool:
        return not entry.is_in_chat and is_text(entry.visible) and bool(self._subgraphs.subagent_at(entry.namespace))

    def _key_of_original(self, visible: VisibleMessage) -> Key | None:
        """Returns the key of a known message without an id that equals `visible`, and has no converted copy yet."""
        keys = (key for key, entry in self._entries.items() if isinstance(key, int) and entry.visible == visible)
        return next((key for key in keys if key not in self._converted), None)

    def _correction(self, key: Key, message: BaseMessage | None) -> Correction:
        """Returns the correction that replaces a known message, or removes it if `message` is None."""
        before = self._entries[key].visible
        equal = [
            known for known, entry in self._entries.items() if entry.visible == before and not self._is_hidden(entry)
        ]
        # The transcript is searched by content, so count the equal messages after this one. A dictionary without an id
        # (an int key) is left out: it can have a second entry, under the id of its converted message.
        later = sum(isinstance(later_key, str) for later_key in equal[equal.index(key) + 1 :])
        if message is None:
            return Correction(str(key), before, later, None)
        return Correction(str(key), before, later, visible_form(message), message.content)

    def _channels(self, namespace: str, values: Iterable[tuple[str, Any]]) -> Iterator[tuple[str, Any, bool]]:
        """Yields the name and the value of each channel, and whether it is the chat. `messages` comes first."""
        for channel, value in sorted(values, key=lambda item: item[0] != "messages"):
            is_chat = self._subgraphs.is_chat(namespace, channel)
            if isinstance(value, dict) and channel != "messages":  # a whole state, such as the input of a subgraph
                yield from ((name, field, is_chat) for name, field in value.items() if not isinstance(field, dict))
            else:
                yield channel, value, is_chat


def _graph(namespace: str) -> str:
    """Returns the names of the nodes around a graph, without the ids of their tasks."""
    return re.sub(r":[^|]*", "", namespace)
