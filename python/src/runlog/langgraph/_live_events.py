"""Turns the messages of a graph into AG-UI events for the readers of its run.

A model's text streams to readers at once. But only when its node ends is it known whether the node keeps that text as a
message. Until then, the text can be withdrawn. Tool calls, results and corrections (edits of published messages) are
not streamed: the checkpointer stores them with the node's writes.

The *chat* is the `messages` of the outermost graph. A *worker* is a subgraph whose messages are not part of the chat.
A *hidden* message is one that readers do not get, such as the reply of a model call with the tag `nostream`. A
*namespace* is LangGraph's path of a node, `outer:TASK_ID|inner:TASK_ID`. Before the last `|` is that of its graph.
"""

import threading
import uuid
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langchain_core.outputs import ChatGeneration, LLMResult
from langgraph.constants import START, TAG_NOSTREAM
from langgraph.errors import ParentCommand

from .._api_types import JsonObject
from .._call_ids import logged_id
from .._events import CANCELLED, INTERRUPTED, TIMED_OUT, of_subagent, result_event
from .._lease._live_message import LiveMessage
from .._steps._execution import Execution
from ._graph_input import is_call
from ._hidden_messages import HiddenMessages
from ._message_corrections import Correction
from ._message_diff import Changes, MessagesByChannel, MessageTracker, WrittenMessage
from ._messages_to_ag_ui import VisibleMessage, ensure_call_ids, text_of, visible_form
from ._private_api import ERROR, INTERRUPT
from ._replies_outside_state import UnsavedReplies
from ._subgraph_visibility import WORKER_METADATA, Subgraphs, node_names

_MIDDLEWARE_NODES = (".before_agent", ".before_model", ".after_model", ".after_agent")
_NO_CHANNEL = ""  # stands for the channel of a message that no node has written yet


@dataclass
class ReaderUpdate:
    """The events and corrections that are stored in the same append as a checkpoint or a node's writes."""

    events: list[JsonObject] = field(default_factory=list)
    corrections: list[Correction] = field(default_factory=list)


@dataclass
class _Reply:
    """The reply of a model whose node has not finished yet."""

    namespace: str
    message: LiveMessage
    may_stay: bool  # whether its text can stay if the run stops before its node has finished
    deltas: list[str] = field(default_factory=list)
    graph_id: str | None = None  # the id that the message has in the graph
    is_output: bool = False  # whether the node has no result but this text


class LiveEvents(BaseCallbackHandler):
    """The callback handler that streams the text of models. It also computes the events for the checkpointer.

    LangChain calls the methods that begin with `on_`, also from the threads of synchronous nodes.

    The text of a model call goes through these stages:

    1. While the model writes, the text streams to readers. `_replies` keeps it until its node ends.
    2. If the run stops now, the text stays as a partial reply, unless it is *provisional*: then it is withdrawn.
       `_update_provisional` decides that.
    3. If the model call or the node fails, or if the node pauses, the text is withdrawn.
    4. If the node ends and writes the text as a message, `_message_events` ends it, and adds its tool calls.
    5. If the node ends without writing it, `_end_unwritten_replies` ends or withdraws it. It can become an *unsaved
       reply*, which stays only until the graph has a real reply.

    A hidden reply skips these stages. It is not streamed, and readers get it only if a node puts it into the chat.
    """

    run_inline = True

    def __init__(
        self,
        execution: Execution,
        unsaved_replies: UnsavedReplies,
        subgraphs: Subgraphs,
        hidden_messages: HiddenMessages,
    ) -> None:
        self.published_result_ids: set[str | None] = set()
        """The ids of results that readers have from an earlier run."""
        self._execution = execution
        self._unsaved_replies = unsaved_replies
        self._subgraphs = subgraphs
        self._hidden_messages = hidden_messages
        self._lock = threading.RLock()
        # A UUID is LangChain's `run_id` of a model call, a tool or a node. It is not the id of a runlog run.
        self._replies: dict[uuid.UUID, _Reply] = {}
        self._hidden_calls: dict[uuid.UUID, str] = {}  # the graph's namespace for each hidden model call
        self._nodes: dict[uuid.UUID, str] = {}  # the namespace of each running node
        self._in_tools: set[uuid.UUID | None] = set()  # LangChain's runs of tools, and the runs inside them
        self._tracker = MessageTracker(subgraphs, hidden_messages)
        self._node_inputs: dict[str, MessagesByChannel] = {}  # the input of each node, by the id of its task
        # By task id: the messages that a middleware node has got, each with a copy that reveals in-place edits.
        self._middleware_inputs: dict[str, list[tuple[BaseMessage, VisibleMessage]]] = {}
        self._has_reply = False  # whether a node has kept a text as a reply

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        metadata = details.get("metadata") or {}
        # The model calls of middleware summarize or check messages, so their replies are hidden.
        is_middleware = str(metadata.get("langgraph_node")).endswith(_MIDDLEWARE_NODES)
        namespace = metadata.get("langgraph_checkpoint_ns", "")
        if TAG_NOSTREAM in (details.get("tags") or ()) or is_middleware:
            self._hidden_calls[run_id] = namespace.rpartition("|")[0]
            return
        subagent = self._subgraphs.subagent_at(namespace.rpartition("|")[0])
        # In a chat, the text of a subagent or of a model inside a tool is not the reply to the user.
        is_work = self._subgraphs.has_chat and (bool(subagent) or details.get("parent_run_id") in self._in_tools)
        reply = _Reply(namespace, self._new_message(subagent), may_stay=not is_work)
        with self._lock:
            self._mark_intermediate_replies(reply)
            self._replies[run_id] = reply

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: uuid.UUID, **_: Any) -> None:
        if reply := self._replies.get(run_id):
            delta = str(chunk.message.text if isinstance(chunk, ChatGeneration) else token)
            is_first = bool(delta) and not reply.message.started
            reply.deltas.append(delta)
            reply.message.write(delta)
            if is_first:
                self._update_provisional()

    def on_llm_end(self, response: LLMResult, *, run_id: uuid.UUID, **_: Any) -> None:
        generation = next((generation for choices in response.generations for generation in choices), None)
        if isinstance(generation, ChatGeneration):
            ensure_call_ids(generation.message)
            if reply := self._replies.get(run_id):
                reply.graph_id = generation.message.id
            elif self._subgraphs.has_chat:  # the call has not streamed to readers, so its reply is hidden
                self._hide(self._hidden_calls.pop(run_id, ""), generation.message)

    def on_llm_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        with self._lock:
            reply = self._replies.pop(run_id, None)
        if reply:
            reply.message.withdraw()

    def on_tool_start(self, serialized: Any, input_str: str, *, run_id: uuid.UUID, **_: Any) -> None:
        self._in_tools.add(run_id)

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if details.get("parent_run_id") in self._in_tools:
            self._in_tools.add(run_id)
        if not (namespace := node_namespace(details)):
            return
        self._nodes[run_id] = namespace
        graph = namespace.rpartition("|")[0]
        if run_id in self._in_tools:
            self._subgraphs.record_in_tool(graph)

        # Record the messages that the node reads, to compare its writes with them. A state can also be an object.
        state = inputs if isinstance(inputs, dict) else getattr(inputs, "__dict__", {})
        node, _, task_id = namespace.rpartition(":")
        with self._lock:
            self._node_inputs[task_id] = self._tracker.record_state(graph, {**state}, is_checkpoint=False)
        if node.endswith(_MIDDLEWARE_NODES) and isinstance(messages := state.get("messages"), list):
            self._middleware_inputs[task_id] = [
                (one, visible_form(one)) for one in messages if isinstance(one, BaseMessage)
            ]

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        """If a node returns nothing, marks the texts that it has streamed as its output, so that they stay."""
        is_empty = outputs is None or (isinstance(outputs, dict) and not outputs)
        if (namespace := self._nodes.pop(run_id, None)) and is_empty:
            for reply in [*self._replies.values()]:
                reply.is_output |= reply.namespace == namespace

    def on_chain_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        """Withdraws the text of a node that fails or pauses, as it may run again. A ParentCommand is no failure."""
        if (namespace := self._nodes.pop(run_id, None)) and not isinstance(error, ParentCommand):
            self.withdraw(namespace)

    def restart(self, run_id: uuid.UUID) -> None:
        """Withdraws the text of a model call that begins again."""
        with self._lock:
            if reply := self._replies.get(run_id):
                reply.message.withdraw()
                message = self._new_message(reply.message.subagent)
                self._replies[run_id] = _Reply(reply.namespace, message, reply.may_stay)

    def withdraw(self, namespace: str = "") -> None:
        """Withdraws the text of a node that has not finished, or of all nodes."""
        for reply in self._take_replies(namespace):
            reply.message.withdraw()

    def record_state(self, namespace: str, values: dict[str, Any]) -> None:
        """Records that the messages in a checkpoint are not new when a node returns them."""
        with self._lock:
            self._tracker.record_state(namespace, values, is_checkpoint=True)

    def record_results(self, namespace: str, results: list[ToolMessage]) -> None:
        """Records the results of a tool as known, before its node writes them to a channel."""
        with self._lock:
            self._tracker.record_state(namespace, {_NO_CHANNEL: results}, is_checkpoint=False)

    def record_writes(self, namespace: str, writes: Sequence[tuple[str, Any]]) -> None:
        """Records writes that readers have got already."""
        with self._lock:
            self._tracker.write(namespace, writes, {}, set())

    def knows(self, message: Any) -> bool:
        """Reports whether a message was published, or was in the state before."""
        return message in self._tracker

    def edited_in_place(self, task_id: str) -> list[BaseMessage]:
        """Returns the messages that a hook of middleware has changed in its input."""
        return [
            message for message, before in self._middleware_inputs.pop(task_id, ()) if visible_form(message) != before
        ]

    def of_writes(
        self, namespace: str, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> ReaderUpdate:
        """Returns the events and corrections for the writes of a node. `namespace` is that of its graph."""
        read = self._node_inputs.pop(task_id, {})
        if any(channel in (ERROR, INTERRUPT) for channel, _ in writes):
            self.withdraw(task_id)  # the node has failed or paused, and may run again
            return ReaderUpdate()
        if task_path.endswith(START):  # these writes are the input of a graph, which is not new to readers
            self.record_writes(namespace, writes)
            return ReaderUpdate()
        # Only the last message gets new tool call ids. Results can already refer to the ids of an earlier message.
        for _, value in writes:
            last = value[-1] if isinstance(value, list) and value else value
            if isinstance(last, AIMessage):
                ensure_call_ids(last)
        with self._lock:
            replies = self._take_replies(task_id)
            reply_ids = {reply.graph_id for reply in replies}
            return self._reader_update(namespace, self._tracker.write(namespace, writes, read, reply_ids), replies)

    def of_cached(self, namespace: str, values: dict[str, Any]) -> ReaderUpdate:
        """Returns the events and corrections for a checkpoint. LangGraph stores no writes for a cached node."""
        with self._lock:
            return self._reader_update(namespace, self._tracker.unwritten(namespace, values), [])

    def of_earlier_call(self, call_id: str, edit: JsonObject | None, *, has_interrupted: bool) -> list[Correction]:
        """Returns a correction if an earlier run has left other arguments for a call than its tool gets now."""
        with self._lock:
            correction = self._tracker.current_call(call_id, edit)
        text, old = _newest_call(self._execution.branch["messages"], call_id)
        if not correction or not old:
            return []
        if has_interrupted:
            # The tool may interrupt again. Messages are found by their text, so use the transcript's current text.
            visible = correction.before._replace(text=text)
            correction = correction._replace(before=visible, after=visible)
        [call] = correction.before.calls
        return [] if (call.name, call.arguments) == (old["name"], old["arguments"]) else [correction]

    def is_call_hidden(self, namespace: str, call_id: str) -> bool:
        """Reports whether a call is part of a hidden reply. `namespace` is that of its graph."""
        with self._lock:
            return self._tracker.is_call_hidden(namespace, call_id)

    def result_events(
        self, namespace: str, message: ToolMessage, before: Sequence[JsonObject] = ()
    ) -> list[JsonObject]:
        """Returns the event with a tool's result, unless the call has one. `before` are events of the same append."""
        call_id = logged_id(message.tool_call_id)
        if self.is_call_hidden(namespace, call_id):
            self._hidden_messages.add(visible_form(message))
            return []
        if not call_id or message.id in self.published_result_ids:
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

    def _hide(self, namespace: str, reply: BaseMessage) -> None:
        """Hides a reply. The results of its calls are hidden, too, even if no node writes that reply."""
        visible = visible_form(reply)
        self._hidden_messages.add(visible)
        if visible.calls:
            with self._lock:
                self._tracker.record_state(namespace, {_NO_CHANNEL: reply}, is_checkpoint=False)

    def _mark_intermediate_replies(self, new: _Reply) -> None:
        """When a model call begins, marks the replies that are intermediate work, and must go if the run stops.

        These are the finished replies of the same node, which can be private, and all replies of parallel calls of one
        node, also through `Send`.
        """
        for other in self._replies.values():
            has_finished = bool(other.graph_id)
            if other.namespace == new.namespace and has_finished:
                other.may_stay = False
            elif self._subgraphs.has_chat and node_names(other.namespace) == node_names(new.namespace):
                other.may_stay = new.may_stay = False
        self._update_provisional()

    def _update_provisional(self) -> None:
        """Updates the set of provisional messages, which are withdrawn if the run stops.

        A cancelled node never says which of its texts it would have kept. So in a chat, a text stays only if it is the
        single candidate.

        A *candidate* is a text that has begun to stream and has `may_stay`. For example, a node and a subagent stream
        one text each. The node's text is the single candidate, so only the subagent's text is provisional. If a second
        node begins to stream, all three are provisional.
        """
        with self._lock:
            texts = [reply for reply in self._replies.values() if reply.message.started]
            candidates = {reply.message.id for reply in texts if reply.may_stay}
            self._execution.provisional_texts.ids |= {reply.message.id for reply in texts} - candidates
            if self._subgraphs.has_chat and len(candidates) > 1:
                self._execution.provisional_texts.ids |= candidates
            else:
                self._execution.provisional_texts.ids -= candidates

    def _reader_update(self, namespace: str, changes: Changes, replies: list[_Reply]) -> ReaderUpdate:
        """Returns the events for a node's new messages, and ends the replies that have not become messages.

        `changes.new` has the new messages that the node has written. `replies` has the texts that its models have
        streamed. They can differ, because a node may edit or drop a reply, or write a message without a model.

        1. An assistant message for readers is published, and its streamed text, if any, is taken out of `replies`. Any
           other assistant message is recorded as hidden.
        2. A tool result is published. If readers have another result for that call, it becomes a correction.
        3. The texts that remain in `replies` are ended or withdrawn.
        """
        # The node has finished, so its texts no longer depend on whether the run stops.
        self._execution.provisional_texts.ids -= {reply.message.id for reply in replies}
        self._update_provisional()

        events: list[JsonObject] = []
        has_message = False
        for written in changes.new:
            message = written.message
            if isinstance(message, AIMessage):
                reply = _reply_with(message, replies)
                if self._is_for_readers(namespace, written, is_streamed=reply is not None):
                    replies = [other for other in replies if other is not reply]
                    events += self._message_events(namespace, written, reply)
                    has_message = True
                else:
                    self._hidden_messages.add(visible_form(message))
            elif isinstance(message, ToolMessage):
                if result := self.result_events(namespace, message, events):
                    events += result
                elif correction := self._tracker.replaced_result(namespace, message):
                    changes.corrections.append(correction)
        events += self._end_unwritten_replies(replies, has_message=has_message)
        return ReaderUpdate(events, changes.corrections)

    def _end_unwritten_replies(self, replies: list[_Reply], *, has_message: bool) -> list[JsonObject]:
        """Returns the events that end the streamed texts that a node has not written as messages.

        `has_message` means that the node has written another assistant message for readers.
        """
        events: list[JsonObject] = []
        has_chat = self._subgraphs.has_chat
        for reply in replies:
            # A text counts as a reply if its node returns nothing, or if there is neither a chat nor another message.
            if reply.is_output or not (has_message or has_chat):
                events += reply.message.end(WORKER_METADATA if has_chat else None)
                self._has_reply |= reply.message.started
            else:
                events += self._unsaved_replies.end(reply.message, has_reply=has_message or self._has_reply)
        if self._has_reply:  # a real reply replaces the texts that earlier nodes have left unsaved
            events += self._unsaved_replies.withdrawals()
        return events

    def _is_for_readers(self, namespace: str, written: WrittenMessage, *, is_streamed: bool) -> bool:
        """Reports whether readers get an assistant message that a node has written.

        They get every message of the chat. Outside the chat, they get tool calls that are not hidden, and the streamed
        texts of workers. A text that was not streamed could be the copy of a hidden reply. A streamed text in another
        channel than `messages` would be mistaken for the reply.
        """
        visible = visible_form(written.message)
        if written.is_in_chat:
            return True
        if visible.calls:
            return is_streamed or visible not in self._hidden_messages
        return is_streamed and (written.channel == "messages" or bool(self._subgraphs.subagent_at(namespace)))

    def _message_events(self, namespace: str, written: WrittenMessage, reply: _Reply | None) -> list[JsonObject]:
        """Returns the events that complete a message. It reuses the streamed text if that has not changed."""
        _, text, calls, _ = visible_form(written.message)
        self._has_reply |= bool(text)
        if not (reply or calls) and self._unsaved_replies.has_stayed(text):
            return []  # readers have this text from an earlier run, for example as a draft that is approved now
        subagent = self._subgraphs.subagent_at(namespace)
        metadata = None if written.is_in_chat or subagent else WORKER_METADATA
        if reply and "".join(reply.deltas) == text and reply.message.subagent == subagent:
            live = reply.message
        else:
            if reply:  # the model did not stream, the node has changed its text, or the text of a subagent moves
                reply.message.withdraw()
            live = self._new_message(subagent)
            live.write_whole(text)
        events = [event for call in calls for event in call.events(live.id, metadata)]
        return live.end(metadata) + [of_subagent(event, subagent) for event in events]

    def _take_replies(self, part_of_namespace: str) -> list[_Reply]:
        """Removes and returns the replies whose namespace contains a string, such as a task id. "" matches all."""
        with self._lock:
            taken = [id for id, reply in self._replies.items() if part_of_namespace in reply.namespace]
            return [self._replies.pop(id) for id in taken]

    def _new_message(self, subagent: str | None) -> LiveMessage:
        return LiveMessage(self._execution.writer, self._execution.next_message_id(), "assistant", subagent=subagent)


def _newest_call(messages: list[JsonObject], call_id: str) -> tuple[str, JsonObject | None]:
    """Returns the text of the newest message with a call, and the `function` of that call."""
    for message in reversed(messages):
        for call in message.get("toolCalls") or ():
            if is_call(call["id"], call_id):
                return message.get("content") or "", call["function"]
    return "", None


def _reply_with(message: AIMessage, replies: list[_Reply]) -> _Reply | None:
    """Returns the streamed reply from which a message comes. It compares the ids, and then the texts."""
    text = str(message.text)
    by_text = (reply for reply in replies if text and "".join(reply.deltas) == text)
    return next((reply for reply in replies if reply.graph_id == message.id), None) or next(by_text, None)


def node_namespace(details: dict[str, Any]) -> str | None:
    """Returns the namespace of a node, if the details of `on_chain_start` are those of a node."""
    metadata = details.get("metadata") or {}
    is_node = "langgraph_node" in metadata and details.get("name") == metadata["langgraph_node"]
    return metadata.get("langgraph_checkpoint_ns") if is_node else None
