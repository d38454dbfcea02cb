"""Keeps a copy of each message that a graph has had so far, so that readers get no message twice.

For example, a graph's state is `{"messages": [Q1, A1], "draft": D1}`. Its keys are *channels*. All three messages are
known, and are not new when a node returns them. `Q1` and `A1` are in the *chat*, which is the channel `messages` of the
outermost graph. `D1` is *hidden* if readers have not got it. The code that decides so adds it to `hidden`.

If a node changes or removes a message that readers have, its copy also serves to build the *correction* for them.

Each `namespace` here is the path of a running subgraph, such as `outer:TASK_ID|inner:TASK_ID`, or "" for the outermost.
"""

import dataclasses
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

from langchain_core.messages import BaseMessage

from .._channel_messages import Key, keyed_messages
from ._failure_replies import FailureReplies
from ._hidden_messages import HiddenMessages
from ._message_corrections import Correction
from ._messages_to_ag_ui import VisibleMessage, visible_form
from ._subgraph_visibility import SubgraphVisibility

MessagesByChannel = dict[str, dict[Key, VisibleMessage]]


@dataclass
class KnownMessage:
    """A copy of a message, and where it was first seen or last written."""

    visible: VisibleMessage
    """Its role, text and tool calls."""
    namespace: str
    channel: str
    is_in_chat: bool
    item: object = None  # keeps the object alive whose `id()` is the key


class Channel(NamedTuple):
    name: str
    value: Any
    is_chat: bool


class KnownMessages:
    """The known messages of one call of `invoke`. It is not thread-safe."""

    def __init__(self, subgraphs: SubgraphVisibility, hidden: HiddenMessages) -> None:
        self.subgraphs, self.hidden = subgraphs, hidden
        self.failures = FailureReplies(hidden)
        self.by_key: dict[Key, KnownMessage] = {}
        """The key is the id of the message. For a dictionary or tuple without one, it is Python's `id()`, an int."""
        self.graphs_without_checkpoints: set[str] = set()
        """Their nodes store no writes. So their messages stay new, until the node of an outer graph writes them."""
        self._converted: set[Key] = set()  # the int keys that `record_converted` has matched

    def __contains__(self, message: object) -> bool:
        return (message.id if isinstance(message, BaseMessage) else id(message)) in self.by_key

    def record_state(self, namespace: str, values: dict[str, Any], *, is_checkpoint: bool) -> MessagesByChannel:
        """Makes the messages of a checkpoint or of a node's input known, and returns them."""
        found: MessagesByChannel = {}
        for channel, value, is_chat in self.channels(namespace, values.items()):
            visible: dict[Key, VisibleMessage] = {}
            has_user_message = False
            for key, message, item in keyed_messages(channel, value):
                known = self.by_key.get(key)
                if known is None and namespace in self.graphs_without_checkpoints:
                    continue
                if known is None:
                    known = self.by_key[key] = KnownMessage(visible_form(message), namespace, channel, is_chat, item)
                if is_chat and is_checkpoint:  # an input proves nothing: a `Send` can give a node any `messages`
                    known.is_in_chat = True
                has_user_message = has_user_message or (known.is_in_chat and known.visible.role == "user")
                visible[key] = known.visible
            is_own_messages_channel = value is values.get("messages")  # and not that of a nested state
            if has_user_message and is_own_messages_channel:
                self.subgraphs.record_user_message(namespace)  # a subgraph that gets it may write the reply
            if visible:
                found[channel] = found.get(channel, {}) | visible
        return found

    def record_converted(self, namespace: str, values: dict[str, Any]) -> None:
        """Makes the messages of a checkpoint known that LangGraph has made from known dictionaries.

        For example, a node has written `{"role": "assistant", "content": "Hi"}`. The checkpoint has an AIMessage with
        that text and a fresh id.
        """
        for channel in self.channels(namespace, values.items()):
            for key, message, item in keyed_messages(channel.name, channel.value):
                if key not in self.by_key and (original := self._unconverted_key_of(visible_form(message))):
                    self.by_key[key] = dataclasses.replace(self.by_key[original], item=item)
                    self._converted.add(original)

    def _unconverted_key_of(self, visible: VisibleMessage) -> Key | None:
        for key, known in self.by_key.items():
            if isinstance(key, int) and known.visible == visible and key not in self._converted:
                return key
        return None

    def channels(self, namespace: str, values: Iterable[tuple[str, Any]]) -> Iterator[Channel]:
        """Yields the channels of a state or of a node's writes, `messages` first."""
        for name, value in sorted(values, key=lambda item: item[0] != "messages"):
            is_chat = self.subgraphs.is_chat(namespace, name)
            if isinstance(value, dict) and name != "messages":  # a nested state, such as the input of a subgraph
                for inner_name, inner_value in value.items():
                    if not isinstance(inner_value, dict):
                        yield Channel(inner_name, inner_value, is_chat)
            else:
                yield Channel(name, value, is_chat)

    def is_hidden(self, known: KnownMessage) -> bool:
        return not known.is_in_chat and known.visible in self.hidden

    def is_call_hidden(self, namespace: str, call_id: str) -> bool:
        """Reports whether readers lack the last tool call with an id. Two graphs can use the same id."""
        if namespace in self.graphs_without_checkpoints:
            return True
        if not self.hidden:
            return False
        callers = [known for known in self.by_key.values() if any(call.id == call_id for call in known.visible.calls)]
        callers = [known for known in callers if known.namespace == namespace] or callers
        return bool(callers) and self.is_hidden(callers[-1])

    def correction(self, key: Key, replacement: BaseMessage | None) -> Correction:
        """Returns the correction that replaces a message that readers have. None removes it.

        A correction finds its message in the transcript by its content, and by the number of equal messages after it.
        """
        if replacement is not None and self.failures.includes(key, self.by_key[key].visible):
            self.failures.add_edited(key)
        published = self.failures.for_readers
        before = published(key, self.by_key[key].visible)
        equal = [
            other
            for other, known in self.by_key.items()
            if known.visible.role == before.role
            and published(other, known.visible) == before
            and not self.is_hidden(known)
        ]
        # Int keys do not count, because `record_converted` can have added the same message again.
        later_duplicates = sum(isinstance(other, str) for other in equal[equal.index(key) + 1 :])
        if replacement is None:
            return Correction(id=str(key), before=before, later_duplicates=later_duplicates, after=None)
        after = published(key, visible_form(replacement))
        return Correction(
            id=str(key), before=before, later_duplicates=later_duplicates, after=after, content=replacement.content
        )
