"""Tells the new messages of a graph from old ones, and notices when a node edits or removes a message."""

import dataclasses
import functools
import re
import uuid
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from langchain_core.messages import BaseMessage, RemoveMessage, convert_to_messages
from langgraph.graph.message import REMOVE_ALL_MESSAGES
from langgraph.types import Overwrite

from .._api_types import JsonObject
from .._call_ids import logged_id
from ._hidden_messages import Withheld
from ._human_in_the_loop import EDITS
from ._message_conversion import Shown, shown_of, text_of
from ._message_corrections import Correction
from ._subagents import Workers

Key = str | int
"""The id of a message, or the identity of a dictionary or tuple that has none."""

Lists = dict[str, dict[Key, Shown]]
"""The messages of a state, by channel."""

_EMPTY_ANSWER = Shown("assistant", "")


@dataclass
class _Entry:
    shown: Shown
    namespace: str
    channel: str
    is_in_chat: bool
    item: object = None  # keeps an identity in use

    @property
    def graph(self) -> str:
        return _graph(self.namespace)

    def belongs_to(self, graph: str, channel: str) -> bool:
        """An inner graph or another channel has only a copy, for example to prepare a prompt."""
        if graph == self.graph:
            return channel in (self.channel, "messages")
        return not graph or self.graph.startswith(f"{graph}|")


class Written(NamedTuple):
    """A message that readers lack, and where a node has written it."""

    message: BaseMessage
    channel: str
    is_in_chat: bool


@dataclass
class Changes:
    """What some writes mean for readers."""

    new: list[Written] = field(default_factory=list)
    corrections: list[Correction] = field(default_factory=list)


class Known:
    """The messages that were shown or withheld, or were in the state before. `namespace` is always that of a graph."""

    def __init__(self, workers: Workers, withheld: Withheld) -> None:
        self._workers, self._withheld = workers, withheld
        self._entries: dict[Key, _Entry] = {}
        self._converted: set[Key] = set()

    def __contains__(self, message: object) -> bool:
        return (message.id if isinstance(message, BaseMessage) else id(message)) in self._entries

    def note(self, namespace: str, values: dict[str, Any], *, is_checkpoint: bool) -> Lists:
        """Notes that the messages of a state are not new. A `Send` can give a node other `messages` than the chat."""
        lists: Lists = {}
        for channel, value, is_chat in self._channels(namespace, values.items()):
            shown: dict[Key, Shown] = {}
            has_users_message = False
            for key, message, item in self._messages(channel, value):
                if not (entry := self._entries.get(key)):
                    entry = self._entries[key] = _Entry(shown_of(message), namespace, channel, is_chat, item)
                entry.is_in_chat |= is_chat and is_checkpoint
                has_users_message |= entry.is_in_chat and entry.shown.role == "user"
                shown[key] = entry.shown
            if has_users_message and value is values.get("messages"):
                self._workers.note_users_message(namespace)
            if shown:
                lists[channel] = lists.get(channel, {}) | shown
        return lists

    def write(self, namespace: str, writes: Sequence[tuple[str, Any]], read: Lists, answers: set[Any]) -> Changes:
        """Notes the writes of a node that has `read` some messages.

        `answers` has the ids of what its models have said. These messages are new, also if a provider uses an id again.
        """
        changes, graph, updates = Changes(), _graph(namespace), dict[Key, _Entry]()
        subagent = self._workers.subagent_at(namespace)
        for channel, value, is_chat in self._channels(namespace, writes):
            written = {key: (message, item) for key, message, item in self._messages(channel, value)}
            before, last = read.get(channel, {}), next(reversed(written), None)
            for key in self._retracted([*before], value, written):
                if self._entries[key].belongs_to(graph, channel) and not self._is_withheld(self._entries[key]):
                    changes.corrections.append(self._correction(key, None))
            for key, (message, item) in written.items():
                if key in updates:
                    continue
                entry, old = _Entry(shown_of(message), namespace, channel, is_chat, item), self._entries.get(key)
                is_subagents_text = old is not None and self._is_text_of_subagent(old)
                if not old or key in answers:
                    changes.new.append(Written(message, channel, is_chat))
                elif is_chat and (self._is_withheld(old) or (is_subagents_text and key == last)):
                    changes.new.append(Written(message, channel, is_chat))
                    if _is_text(old.shown):  # it has become a reply
                        changes.corrections.append(Correction(str(key), old.shown, 0, None, is_of_subagent=True))
                elif self._is_withheld(old) or (is_subagents_text and not (is_chat or subagent)):
                    self._withheld.add(entry.shown)  # the chat lacks it
                else:
                    entry.is_in_chat = old.is_in_chat = old.is_in_chat or is_chat
                    # A node that returns what it has read does not undo the edit of a parallel node.
                    if before.get(key) == entry.shown or not old.belongs_to(graph, channel):
                        continue
                    if old.shown != entry.shown and old.shown == _EMPTY_ANSWER:
                        changes.new.append(Written(message, channel, entry.is_in_chat))
                    elif old.shown != entry.shown:
                        changes.corrections.append(self._correction(key, message))
                updates[key] = entry
        self._entries |= updates
        for call_id, edit in dict(writes).get(EDITS, {}).items():
            if correction := self.current_call(logged_id(call_id), edit):
                changes.corrections.append(correction)
        return changes

    def unwritten(self, namespace: str, values: dict[str, Any]) -> Changes:
        """Notes the messages of a checkpoint that no node has written. They come from LangGraph's cache."""
        for channel, value, _ in self._channels(namespace, values.items()):
            for key, message, item in self._messages(channel, value):
                # A reducer makes a message with a new id from a dictionary that a node has written.
                if key not in self._entries and (twin := self._without_id(shown_of(message))):
                    self._entries[key] = dataclasses.replace(self._entries[twin], item=item)
                    self._converted.add(twin)
        return self.write(namespace, [*values.items()], {}, set())

    def replaced_result(self, namespace: str, result: BaseMessage) -> Correction | None:
        """Returns the correction if middleware has made another message for the result that a tool has returned."""
        shown, graph = shown_of(result), _graph(namespace)
        for key, entry in reversed(self._entries.items()):
            if any(call.id == shown.call_id for call in entry.shown.calls):
                break
            if entry.shown.call_id == shown.call_id and entry.graph == graph and entry.shown != shown:
                return None if self._is_withheld(entry) else self._correction(key, result)
        return None

    def current_call(self, call_id: str, edit: JsonObject | None) -> Correction | None:
        """Returns the correction that shows the last call with an id as the graph has it, or with a reviewer's edit."""
        for entry in reversed(self._entries.values()):
            if call := next((call for call in entry.shown.calls if call.id == call_id), None):
                if self._is_withheld(entry):
                    return None
                if edit:
                    call = call._replace(name=edit["name"], arguments=text_of(edit["args"] or {}))
                only_this = entry.shown._replace(calls=(call,))
                return Correction("", only_this, 0, only_this)
        return None

    def is_call_withheld(self, namespace: str, call_id: str) -> bool:
        """Reports whether readers lack the last call with an id. Two graphs can use the same id."""
        if not self._withheld:
            return False
        asking = [entry for entry in self._entries.values() if any(call.id == call_id for call in entry.shown.calls)]
        asking = [entry for entry in asking if entry.namespace == namespace] or asking
        return bool(asking) and self._is_withheld(asking[-1])

    def _is_withheld(self, entry: _Entry) -> bool:
        return not entry.is_in_chat and entry.shown in self._withheld

    def _is_text_of_subagent(self, entry: _Entry) -> bool:
        return not entry.is_in_chat and _is_text(entry.shown) and bool(self._workers.subagent_at(entry.namespace))

    def _without_id(self, shown: Shown) -> Key | None:
        keys = (key for key, entry in self._entries.items() if isinstance(key, int) and entry.shown == shown)
        return next((key for key in keys if key not in self._converted), None)

    def _correction(self, key: Key, message: BaseMessage | None) -> Correction:
        before = self._entries[key].shown
        equal = [other for other, one in self._entries.items() if one.shown == before and not self._is_withheld(one)]
        later = sum(isinstance(other, str) for other in equal[equal.index(key) + 1 :])
        if message is None:
            return Correction(str(key), before, later, None)
        return Correction(str(key), before, later, shown_of(message), message.content)

    def _retracted(self, before: list[Key], value: Any, written: Collection[Key]) -> list[Key]:
        """Returns the messages that a write takes back, as a guardrail does.

        Most removals only shorten the prompt, and readers keep these messages. A node takes back the end of the last
        turn if all before that stays, and a text of the last turn if its question stays.
        """
        removed = {item.id for item in _items(value) if isinstance(item, RemoveMessage)}
        if REMOVE_ALL_MESSAGES in removed or isinstance(value, Overwrite):
            removed = set(before)  # type: ignore[arg-type]
        if not (gone := {key for key in before if key in removed and key not in written}):
            return []
        roles = [self._entries[key].shown.role for key in before]
        question = max((n for n, role in enumerate(roles) if role == "user"), default=0)
        first = min(before.index(key) for key in gone)
        if first >= question and gone == set(before[first:]) and set(roles[:first]) - {"system"}:
            return before[first:]
        if before[question] in gone:
            return []
        return [key for key in before[question:] if key in gone and _is_text(self._entries[key].shown)]

    def _channels(self, namespace: str, values: Iterable[tuple[str, Any]]) -> Iterator[tuple[str, Any, bool]]:
        """Yields the name and the value of each channel, and whether it is the chat. `messages` comes first."""
        for channel, value in sorted(values, key=lambda item: item[0] != "messages"):
            is_chat = self._workers.is_chat(namespace, channel)
            if isinstance(value, dict) and channel != "messages":  # a whole state, such as the input of a subgraph
                yield from ((name, field, is_chat) for name, field in value.items() if not isinstance(field, dict))
            else:
                yield channel, value, is_chat

    def _messages(self, channel: str, value: Any) -> Iterator[tuple[Key, BaseMessage, object]]:
        for item in _items(value):
            cls: type = type(item)
            if _is_message(cls):
                if not item.id:
                    item.id = str(uuid.uuid4())  # as LangGraph does a moment later
                yield item.id, item, None
            elif channel == "messages" and isinstance(item, dict | tuple | list):  # a stored tuple is a list
                for message in _converted(item):
                    yield message.id or id(item), message, item


@functools.lru_cache
def _is_message(cls: type) -> bool:
    """Each node gets all messages, and `isinstance` is slow for the classes of pydantic."""
    return issubclass(cls, BaseMessage) and not issubclass(cls, RemoveMessage)


def _graph(namespace: str) -> str:
    """Returns the names of the nodes around a graph, without the ids of their tasks."""
    return re.sub(r":[^|]*", "", namespace)


def _is_text(shown: Shown) -> bool:
    return shown.role == "assistant" and not shown.calls


def _items(value: Any) -> list[Any]:
    if isinstance(value, Overwrite):
        value = value.value
    return value if isinstance(value, list) else [value]


def _converted(item: Any) -> list[BaseMessage]:
    """Nodes may return `{"role": …}` or `(role, text)` in place of a message."""
    try:
        return [message for message in convert_to_messages([item]) if not isinstance(message, RemoveMessage)]
    except (ValueError, KeyError, TypeError, NotImplementedError):
        return []  # the graph keeps something else under the name `messages`
