"""Computes the AG-UI events for the messages that a finished node has written.

Readers have got the texts of the node's models while these streamed, but the node can write something else. Suppose
that a model has streamed "Hello":

    the node writes            the streamed text is
    the message "Hello"        ended
    the message "Hello, Ann"   withdrawn, and readers get the new text
    nothing at all             ended, because it is the node's output
    {"is_safe": true}          an *unsaved reply*. Readers keep it only until the graph has a real reply

The *chat* is the channel `messages` of the outermost graph. Each `namespace` is the path of the node's graph.
"""

from dataclasses import dataclass, field

from langchain_core.messages import AIMessage, ToolMessage

from ..._api_types import JsonObject
from ..._events import of_subagent
from ..._lease._live_message import LiveMessage
from ..._steps._execution import Execution
from .._input._worker_message_filter import WORKER_METADATA
from ._failure_replies import quotes_any
from ._known_messages import KnownMessages
from ._message_corrections import Correction
from ._message_diff import Changes, NewMessage
from ._messages_to_ag_ui import text_for_readers, visible_form
from ._provisional_replies import StreamedReply, new_reply_message
from ._tool_result_events import ToolResultEvents
from ._unsaved_replies import UnsavedReplies


@dataclass
class ReaderUpdate:
    """What readers get in the same append as a checkpoint or a node's writes."""

    events: list[JsonObject] = field(default_factory=list)
    corrections: list[Correction] = field(default_factory=list)
    """Edits of messages that readers have already."""

    def extend(self, later: "ReaderUpdate") -> None:
        self.events += later.events
        self.corrections += later.corrections


class MessageEvents:
    """Computes the events for one call of `invoke`. It is not thread-safe."""

    def __init__(
        self, execution: Execution, known: KnownMessages, results: ToolResultEvents, unsaved_replies: UnsavedReplies
    ) -> None:
        self._execution, self._results, self._unsaved_replies = execution, results, unsaved_replies
        self._subgraphs, self._hidden_messages = known.subgraphs, known.hidden
        self._failures = known.failures
        self._has_real_reply = False

    def of_node(
        self, namespace: str, changes: Changes, streamed: list[StreamedReply], *, precedes_hooks: bool = False
    ) -> ReaderUpdate:
        """Returns the events for a node's new messages, and ends all texts that its models have streamed."""
        update = ReaderUpdate(corrections=[*changes.corrections])
        unwritten = streamed
        has_published = False
        for new in changes.new:
            if isinstance(new.message, AIMessage):
                source = _source_of(new.message, unwritten)
                if self._is_for_readers(namespace, new, is_streamed=source is not None):
                    unwritten = [reply for reply in unwritten if reply is not source]
                    update.events += self._assistant_events(namespace, new, source)
                    has_published = True
                else:
                    self._hidden_messages.add(visible_form(new.message))
            elif isinstance(new.message, ToolMessage):
                self._add_result(update, namespace, new.message, precedes_hooks=precedes_hooks)

        for reply in unwritten:
            update.events += self._end_unwritten(reply, node_has_published=has_published)
        if self._has_real_reply:
            update.events += self._unsaved_replies.take_withdrawals()
        return update

    def mark_failure_replies(
        self, changes: Changes, streamed: list[StreamedReply], errors: list[BaseException]
    ) -> None:
        """Takes a node's new messages, and the exceptions of the model calls that have failed in it."""
        for message in (new.message for new in changes.new if isinstance(new.message, AIMessage)):
            text = text_for_readers(message)
            if quotes_any(text, errors) and not self._is_from_model(message, streamed):
                self._failures.add(text)

    def _is_from_model(self, message: AIMessage, streamed: list[StreamedReply]) -> bool:
        """An id counts only for a model that does not stream, because middleware can add to a reply's text."""
        visible, source = visible_form(message), _source_of(message, streamed)
        return visible in self._hidden_messages or (source is not None and source.text in ("", visible.text))

    def of_passed_hooks(self, namespace: str, results: list[ToolMessage]) -> ReaderUpdate:
        """Returns the events for the results that an agent's hooks have passed."""
        update = ReaderUpdate()
        for result in results:
            if not self._results.is_unpublished(result):
                update.corrections += self._results.corrections_of_stand_in(result)
            else:
                update.events += self._result_events(namespace, result, update, may_hold=False)
        return update

    def _add_result(self, update: ReaderUpdate, namespace: str, result: ToolMessage, *, precedes_hooks: bool) -> None:
        """Readers may have got a result when the tool returned. If the node writes another, it is corrected."""
        marks = self._results.marks
        if precedes_hooks and self._execution.journal.resumes_interrupts:
            marks.add(result, "held")  # a sibling run publishes these writes again, before it knows the hooks
        may_hold = precedes_hooks or marks.has(result, "held")
        if events := self._result_events(namespace, result, update, may_hold=may_hold):
            update.events += events
        elif correction := self._results.correction(namespace, result):
            update.corrections.append(correction)
        elif not may_hold:
            update.corrections += self._results.corrections_of_stand_in(result)

    def _result_events(
        self, namespace: str, result: ToolMessage, update: ReaderUpdate, *, may_hold: bool
    ) -> list[JsonObject]:
        events = self._results.events(namespace, result, update.events, may_hold=may_hold)
        # The next checkpoint can share the append, and must know already that the call has its result.
        self._execution.journal.add_events(events)
        return events

    def _is_for_readers(self, namespace: str, new: NewMessage, *, is_streamed: bool) -> bool:
        """Reports whether readers get an assistant message."""
        visible = visible_form(new.message)
        if new.is_in_chat:
            return True
        if visible.calls:
            return is_streamed or visible not in self._hidden_messages
        if not is_streamed:
            return False  # it could be the copy of a reply that was hidden from readers
        # They would mistake any other text for the reply to the user.
        return new.channel == "messages" or bool(self._subgraphs.subagent_at(namespace))

    def _assistant_events(self, namespace: str, new: NewMessage, source: StreamedReply | None) -> list[JsonObject]:
        """Returns the events that end the text of a message, and those of its tool calls."""
        visible = self._failures.for_readers(new.message.id, visible_form(new.message))
        self._has_real_reply |= bool(visible.text)
        if not source and not visible.calls and self._unsaved_replies.is_left_by_earlier_run(visible.text):
            return []  # readers still have this text, for example as a draft that is approved now
        subagent = self._subgraphs.subagent_at(namespace)
        # A later turn must keep messages outside the chat out of the graph's input. Those of a subagent can be
        # recognized already, and the others get a mark.
        metadata = None if new.is_in_chat or subagent else WORKER_METADATA
        live = self._live_message_with(visible.text, subagent, source)
        events = [event for call in visible.calls for event in call.events(live.id, metadata)]
        return live.end(metadata) + [of_subagent(event, subagent) for event in events]

    def _live_message_with(self, text: str, subagent: str | None, source: StreamedReply | None) -> LiveMessage:
        """Returns the streamed message if it has this text and this subagent. Otherwise a new message replaces it."""
        if source and source.text == text and source.message.subagent == subagent:
            return source.message
        if source:
            source.message.withdraw()
        live = new_reply_message(self._execution, subagent)
        live.write_whole(text)
        return live

    def _end_unwritten(self, reply: StreamedReply, *, node_has_published: bool) -> list[JsonObject]:
        """Ends a streamed text for which readers get no message. `node_has_published` means that they get another."""
        has_chat = self._subgraphs.has_chat
        # In a graph without a chat, any text can be the reply.
        is_real_reply = reply.is_node_output or (not has_chat and not node_has_published)
        if not is_real_reply:
            return self._unsaved_replies.end(reply.message, has_real_reply=node_has_published or self._has_real_reply)
        events = reply.message.end(WORKER_METADATA if has_chat else None)
        self._has_real_reply |= reply.message.started
        return events


def _source_of(message: AIMessage, streamed: list[StreamedReply]) -> StreamedReply | None:
    """Returns the streamed reply from which a message comes. It compares the ids, and then the texts."""
    text = text_for_readers(message)
    by_id = (reply for reply in streamed if reply.id_in_graph == message.id)
    by_text = (reply for reply in streamed if text and reply.text == text)
    return next(by_id, None) or next(by_text, None)
