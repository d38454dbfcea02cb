"""Turns the messages of a graph into AG-UI events for the readers of its run.

A model's text streams to readers at once. But only when its node ends is it known whether the node keeps that text as a
message. Until then, the text can be withdrawn. Tool calls, results and corrections (edits of published messages) are
not streamed: the checkpointer stores them with the node's writes.

Terms:
- The *chat* is the `messages` of the outermost graph.
- A *subagent* is a subgraph whose messages readers see apart from the chat, such as an agent inside a tool.
- A *hidden* message is one that readers do not get, such as the reply of a model call with the tag `nostream`.
- A *namespace* is LangGraph's path of a node, `outer:TASK_ID|inner:TASK_ID`. Before the last `|` is that of its graph.
"""

import threading
import uuid
from collections.abc import Sequence
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langchain_core.outputs import ChatGeneration, LLMResult
from langgraph.constants import START, TAG_NOSTREAM
from langgraph.errors import ParentCommand

from .._api_types import JsonObject
from .._steps._execution import Execution
from ._conversation_tool_results import is_same_call_id
from ._hidden_messages import HiddenMessages
from ._message_corrections import Correction
from ._message_diff import Changes, MessagesByChannel, MessageTracker
from ._message_events import MessageEvents, ReaderUpdate
from ._messages_to_ag_ui import VisibleMessage, ensure_call_ids, visible_form
from ._namespaces import graph_of, node_namespace
from ._private_api import ERROR, INTERRUPT
from ._provisional_replies import StreamedReplies, StreamedReply
from ._subgraph_visibility import Subgraphs
from ._unsaved_replies import UnsavedReplies

_MIDDLEWARE_NODES = (".before_agent", ".before_model", ".after_model", ".after_agent")
_NO_CHANNEL = ""  # stands for the channel of a message that no node has written yet


class LiveEvents(BaseCallbackHandler):
    """The callback handler that streams the text of models. It also computes the events for the checkpointer.

    LangChain calls the methods that begin with `on_`, also from the threads of synchronous nodes.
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
        """The ids of results that readers have from an earlier run. `_tool_call_recovery` adds them."""
        self._execution = execution
        self._subgraphs = subgraphs
        self._hidden_messages = hidden_messages
        self._lock = threading.RLock()
        self._tracker = MessageTracker(subgraphs, hidden_messages)
        self._replies = StreamedReplies(execution, self._lock, has_chat=subgraphs.has_chat)
        self._events = MessageEvents(
            execution, unsaved_replies, subgraphs, hidden_messages, self._tracker, self.published_result_ids
        )
        # A UUID is LangChain's `run_id` of a model call, a tool or a node. It is not the id of a runlog run.
        self._hidden_calls: dict[uuid.UUID, str] = {}  # the graph's namespace for each hidden model call
        self._nodes: dict[uuid.UUID, str] = {}  # the namespace of each running node
        self._in_tools: set[uuid.UUID | None] = set()  # LangChain's runs of tools, and the runs inside them
        self._node_inputs: dict[str, MessagesByChannel] = {}  # the input of each node, by the id of its task
        # By task id: the messages that a middleware node has got, each with a copy that reveals in-place edits.
        self._middleware_inputs: dict[str, list[tuple[BaseMessage, VisibleMessage]]] = {}

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        metadata = details.get("metadata") or {}
        # The model calls of middleware summarize or check messages, so their replies are hidden.
        is_middleware = str(metadata.get("langgraph_node")).endswith(_MIDDLEWARE_NODES)
        namespace = metadata.get("langgraph_checkpoint_ns", "")
        if TAG_NOSTREAM in (details.get("tags") or ()) or is_middleware:
            self._hidden_calls[run_id] = graph_of(namespace)
            return
        subagent = self._subgraphs.subagent_at(graph_of(namespace))
        # If the run stops in the middle of a node, the partial reply to the user may stay in the transcript. In a chat,
        # the text of a subagent or of a model inside a tool is not that reply.
        is_internal = self._subgraphs.has_chat and (bool(subagent) or details.get("parent_run_id") in self._in_tools)
        self._replies.begin(run_id, namespace, subagent, may_stay=not is_internal)

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: uuid.UUID, **_: Any) -> None:
        if reply := self._replies.get(run_id):
            delta = str(chunk.message.text if isinstance(chunk, ChatGeneration) else token)
            self._replies.write(reply, delta)

    def on_llm_end(self, response: LLMResult, *, run_id: uuid.UUID, **_: Any) -> None:
        generation = next((generation for choices in response.generations for generation in choices), None)
        if isinstance(generation, ChatGeneration):
            ensure_call_ids(generation.message)
            if reply := self._replies.get(run_id):
                # Despite its name, `graph_id` identifies no graph. It is the id that the message has in the graph.
                reply.graph_id = generation.message.id
            elif self._subgraphs.has_chat:  # the call has not streamed to readers, so its reply is hidden
                self._hide(self._hidden_calls.pop(run_id, ""), generation.message)

    def on_llm_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        self._replies.withdraw(run_id)

    def on_tool_start(self, serialized: Any, input_str: str, *, run_id: uuid.UUID, **_: Any) -> None:
        self._in_tools.add(run_id)

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if details.get("parent_run_id") in self._in_tools:
            self._in_tools.add(run_id)
        if not (namespace := node_namespace(details)):
            return
        self._nodes[run_id] = namespace
        graph = graph_of(namespace)
        if run_id in self._in_tools:
            self._subgraphs.record_in_tool(graph)

        # Record the messages that the node reads, to compare its writes with them. A state can also be an object.
        state = inputs if isinstance(inputs, dict) else getattr(inputs, "__dict__", {})
        node, _, task_id = namespace.rpartition(":")
        with self._lock:
            self._node_inputs[task_id] = self._tracker.record_state(graph, {**state}, is_checkpoint=False)
        if node.endswith(_MIDDLEWARE_NODES) and isinstance(messages := state.get("messages"), list):
            self._middleware_inputs[task_id] = [
                (message, visible_form(message)) for message in messages if isinstance(message, BaseMessage)
            ]

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        """If a node returns nothing, marks the texts that it has streamed as its output, so that they stay."""
        is_empty = outputs is None or (isinstance(outputs, dict) and not outputs)
        namespace = self._nodes.pop(run_id, None)
        if namespace and is_empty:
            self._replies.mark_as_output(namespace)

    def on_chain_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        """Withdraws the text of a node that fails or pauses, as it may run again. A ParentCommand is no failure."""
        namespace = self._nodes.pop(run_id, None)
        if namespace and not isinstance(error, ParentCommand):
            self.withdraw(namespace)

    def restart(self, run_id: uuid.UUID) -> None:
        """Withdraws the text of a model call that begins again."""
        self._replies.restart(run_id)

    def withdraw(self, namespace: str = "") -> None:
        """Withdraws the text of a node that has not finished.

        `namespace` is the node's namespace, or a part of it such as its task id. The default selects all nodes.
        """
        for reply in self._replies.take(namespace):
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
            self._tracker.write(namespace, writes, read={}, reply_ids=set())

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
        node_input = self._node_inputs.pop(task_id, {})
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
            replies = self._replies.take(task_id)
            reply_ids = {reply.graph_id for reply in replies}
            changes = self._tracker.write(namespace, writes, node_input, reply_ids)
            return self._reader_update(namespace, changes, replies)

    def of_cached(self, namespace: str, values: dict[str, Any]) -> ReaderUpdate:
        """Returns the events and corrections for a checkpoint. LangGraph stores no writes for a cached node."""
        with self._lock:
            return self._reader_update(namespace, self._tracker.unwritten(namespace, values), [])

    def of_earlier_call(self, call_id: str, edit: JsonObject | None, *, has_interrupted: bool) -> list[Correction]:
        """Returns a correction if the transcript has other arguments for an earlier run's call than its tool gets now.

        For example, a person approves a call, and changes its amount. `edit` then has the new `name` and `args`.
        `has_interrupted` says that the call has paused for an interrupt before.
        """
        with self._lock:
            # `correction.before` is the call's message, reduced to this call, with the arguments that the tool gets
            # now. It equals `after`: the call is found in the transcript by its id, and needs no old arguments.
            correction = self._tracker.current_call(call_id, edit)
        text, published = _newest_call(self._execution.branch["messages"], call_id)
        if not correction or not published:
            return []
        if has_interrupted:
            # The tool may interrupt again. A correction finds its message by the text, too, and the graph's text can
            # differ from that of the transcript. So use the latter.
            visible = correction.before._replace(text=text)
            correction = correction._replace(before=visible, after=visible)
        [call] = correction.before.calls
        return [] if (call.name, call.arguments) == (published["name"], published["arguments"]) else [correction]

    def is_call_hidden(self, namespace: str, call_id: str) -> bool:
        """Reports whether a call is part of a hidden reply. `namespace` is that of its graph."""
        with self._lock:
            return self._tracker.is_call_hidden(namespace, call_id)

    def result_events(self, namespace: str, message: ToolMessage) -> list[JsonObject]:
        """Returns the event with a tool's result, unless the call has one."""
        with self._lock:
            return self._events.result_events(namespace, message)

    def _reader_update(self, namespace: str, changes: Changes, replies: list[StreamedReply]) -> ReaderUpdate:
        self._replies.finish(replies)
        return self._events.of_node(namespace, changes, replies)

    def _hide(self, namespace: str, reply: BaseMessage) -> None:
        """Hides a reply. The results of its calls are hidden, too, even if no node writes that reply."""
        visible = visible_form(reply)
        self._hidden_messages.add(visible)
        if visible.calls:
            with self._lock:
                self._tracker.record_state(namespace, {_NO_CHANNEL: reply}, is_checkpoint=False)


def _newest_call(messages: list[JsonObject], call_id: str) -> tuple[str, JsonObject | None]:
    """Returns the text of the newest message with a call, and the `function` of that call."""
    for message in reversed(messages):
        for call in message.get("toolCalls") or ():
            if is_same_call_id(call["id"], call_id):
                return message.get("content") or "", call["function"]
    return "", None
