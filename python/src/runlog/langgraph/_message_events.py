"""Computes the AG-UI events for the messages that a finished node has written.

These messages can differ from the texts that the node's models have streamed, because a node may edit or drop a reply,
or write a message without a model. So each streamed text is ended, replaced or withdrawn here.

The *chat* is the `messages` of the outermost graph. A *worker* is a subgraph whose messages are not part of the chat.
A *subagent* is a subgraph whose events carry a `subagentRunId`. A *hidden* message is one that readers do not get. A
*namespace* here names the node's graph. A *channel* is a key of a graph's state, such as `messages`.

An *unsaved reply* is a streamed text that its node has not written as a message, such as the output of a guardrail.
Readers keep it only until the graph has a real reply.

A *correction* changes a message that readers have already, such as a tool result that middleware has replaced.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from langchain_core.messages import AIMessage, ToolMessage

from .._api_types import JsonObject
from .._events import CANCELLED, INTERRUPTED, TIMED_OUT, of_subagent, result_event
from .._lease._live_message import LiveMessage
from .._steps._execution import Execution
from .._tool_call_ids import logged_id
from ._hidden_messages import HiddenMessages
from ._message_corrections import Correction
from ._message_diff import Changes, MessageTracker, WrittenMessage
from ._messages_to_ag_ui import text_of, visible_form
from ._provisional_replies import StreamedReply, new_reply_message
from ._subgraph_visibility import Subgraphs
from ._unsaved_replies import UnsavedReplies
from ._worker_messages import WORKER_METADATA


@dataclass
class ReaderUpdate:
    """The events and corrections that are stored in the same append as a checkpoint or a node's writes."""

    events: list[JsonObject] = field(default_factory=list)
    corrections: list[Correction] = field(default_factory=list)


@dataclass
class MessageEvents:
    """Computes the events for one call of `invoke`. It is not thread-safe."""

    _execution: Execution
    _unsaved_replies: UnsavedReplies
    _subgraphs: Subgraphs
    """Knows whether the graph has a chat, and which of its subgraphs are subagents."""
    _hidden_messages: HiddenMessages
    _tracker: MessageTracker
    """Knows the messages that were published or hidden before."""
    _published_result_ids: set[str | None]
    """The ids of results that readers have from an earlier run."""
    _has_reply: bool = False
    """Whether a node has kept a text as a reply."""

    def of_node(self, namespace: str, changes: Changes, replies: list[StreamedReply]) -> ReaderUpdate:
        """Returns the events for a node's new messages, and ends its streamed replies.

        `replies` are the texts that the node's models have streamed. If the node has replaced a tool result that
        readers have already, this adds a correction to `changes.corrections`.
        """
        events: list[JsonObject] = []
        has_message = False
        for written in changes.new:
            message = written.message
            if isinstance(message, AIMessage):
                reply = _reply_with(message, replies)
                if self._is_for_readers(namespace, written, is_streamed=reply is not None):
                    replies = [remaining for remaining in replies if remaining is not reply]
                    events += self._assistant_events(namespace, written, reply)
                    has_message = True
                else:
                    self._hidden_messages.add(visible_form(message))
            elif isinstance(message, ToolMessage):
                if result := self.result_events(namespace, message, events):
                    events += result
                elif correction := self._tracker.replaced_result(namespace, message):
                    changes.corrections.append(correction)
        events += self._end_replies_without_message(replies, has_message=has_message)
        return ReaderUpdate(events, changes.corrections)

    def result_events(
        self, namespace: str, message: ToolMessage, before: Sequence[JsonObject] = ()
    ) -> list[JsonObject]:
        """Returns the event with a tool's result, unless the call has one. `before` are events of the same append."""
        call_id = logged_id(message.tool_call_id)
        # If readers have not got the tool call, they do not get its result either.
        if self._tracker.is_call_hidden(namespace, call_id):
            self._hidden_messages.add(visible_form(message))
            return []
        if not call_id or message.id in self._published_result_ids:
            return []
        # A call has only one result. But if this append starts a new call with the same id, that call needs its own.
        starts_again = any(event["type"] == "TOOL_CALL_START" and event["toolCallId"] == call_id for event in before)
        has_result = self._execution.has_result_by_call_id.get(call_id)
        if has_result and not starts_again:
            return []
        content = text_of(message.content)
        mark = "interrupted" if content in (INTERRUPTED, CANCELLED, TIMED_OUT) else "failed"
        event = result_event(call_id, content, {mark: True} if message.status == "error" else None)
        return [of_subagent(event, self._subgraphs.subagent_at(namespace))]

    def _is_for_readers(self, namespace: str, written: WrittenMessage, *, is_streamed: bool) -> bool:
        """Reports whether readers get an assistant message that a node has written.

        They get a message in each of these cases:

        - It is in the chat.
        - It has tool calls, and is either streamed or not hidden.
        - It is a streamed text, and is either in a channel `messages` or from a subagent. Any other streamed text would
          be mistaken for the reply. A text that was not streamed could be the copy of a hidden reply.
        """
        visible = visible_form(written.message)
        if written.is_in_chat:
            return True
        if visible.calls:
            return is_streamed or visible not in self._hidden_messages
        return is_streamed and (written.channel == "messages" or bool(self._subgraphs.subagent_at(namespace)))

    def _assistant_events(
        self, namespace: str, written: WrittenMessage, reply: StreamedReply | None
    ) -> list[JsonObject]:
        """Returns the events that end the text of a message, and those of its tool calls."""
        visible = visible_form(written.message)
        self._has_reply |= bool(visible.text)
        # An earlier run of this turn can have left the same text as an unsaved reply (`has_stayed`).
        if not (reply or visible.calls) and self._unsaved_replies.has_stayed(visible.text):
            return []  # readers still have it, for example as a draft that is approved now
        subagent = self._subgraphs.subagent_at(namespace)
        # A worker's message gets a mark, so that a later turn can keep it out of the graph's input.
        metadata = None if written.is_in_chat or subagent else WORKER_METADATA
        live = self._message_with(visible.text, subagent, reply)
        events = [event for call in visible.calls for event in call.events(live.id, metadata)]
        return live.end(metadata) + [of_subagent(event, subagent) for event in events]

    def _message_with(self, text: str, subagent: str | None, reply: StreamedReply | None) -> LiveMessage:
        """Returns the streamed message if it has this text. Otherwise a new message replaces it."""
        if reply and "".join(reply.deltas) == text and reply.message.subagent == subagent:
            return reply.message
        if reply:  # the model did not stream, the node has changed the text, or it was streamed for another subagent
            reply.message.withdraw()
        live = new_reply_message(self._execution, subagent)
        live.write_whole(text)
        return live

    def _end_replies_without_message(self, replies: list[StreamedReply], *, has_message: bool) -> list[JsonObject]:
        """Returns the events that end the streamed texts that a node has not written as messages.

        `has_message` means that the node has written another assistant message for readers.
        """
        events: list[JsonObject] = []
        has_chat = self._subgraphs.has_chat
        for reply in replies:
            # The text counts as a real reply if it is the node's only result (`is_output`), or if there is neither a
            # chat nor another message. Otherwise it is an unsaved reply.
            if reply.is_output or not (has_message or has_chat):
                events += reply.message.end(WORKER_METADATA if has_chat else None)
                self._has_reply |= reply.message.started
            else:
                events += self._unsaved_replies.end(reply.message, has_reply=has_message or self._has_reply)
        if self._has_reply:  # a real reply replaces the texts that earlier nodes have left unsaved
            events += self._unsaved_replies.withdrawals()
        return events


def _reply_with(message: AIMessage, replies: list[StreamedReply]) -> StreamedReply | None:
    """Returns the streamed reply from which a message comes. It compares the ids, and then the texts."""
    text = str(message.text)
    by_text = (reply for reply in replies if text and "".join(reply.deltas) == text)
    # `graph_id` is the id that the reply's message has in the graph.
    return next((reply for reply in replies if reply.graph_id == message.id), None) or next(by_text, None)
