"""Computes what the readers of a run get when a node or a tool of its graph has ended.

For example, a node reads the message `Q1`, and returns `Q1 A1`:

1. The node begins. `record_node_input` records that `Q1` is not new.
2. The node ends. `of_writes` finds that `A1` is new, and returns its events.
3. The checkpointer stores these events in one append with the node's writes.

A *correction* changes or removes a message that readers have got already. Each `namespace` is the path of the graph in
which the node or the tool runs.
"""

import threading
from collections.abc import Mapping, Sequence
from typing import Any

from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langgraph.constants import START

from ..._api_types import JsonObject
from ..._steps._execution import Execution
from ..._tool_call_ids import logged_id
from .._channel_messages import Key
from .._message_lookup import last_results
from .._namespaces import graph_of, node_names
from .._private_api import ERROR, INTERRUPT
from ._edited_tool_calls import corrections_if_outdated, message_with_call
from ._known_messages import KnownMessages, MessagesByChannel
from ._message_corrections import Correction
from ._message_diff import diff_writes
from ._message_events import MessageEvents, ReaderUpdate
from ._messages_to_ag_ui import Call, VisibleMessage, ensure_call_ids, visible_form
from ._provisional_replies import StreamedReplies
from ._result_hooks import ResultHooks, is_hook_next, masks_pii_in_results, tool_nodes_in
from ._tool_exceptions import ToolExceptions
from ._tool_result_events import ToolResultEvents
from ._unsaved_replies import UnsavedReplies

_NOT_WRITTEN_YET = ""  # the channel name for a message that is in no channel of the graph's state


class ReaderUpdates:
    """Serves one call of `invoke`. Any thread may call it."""

    def __init__(
        self,
        execution: Execution,
        known: KnownMessages,
        streamed: StreamedReplies,
        unsaved_replies: UnsavedReplies,
        lock: threading.RLock,
    ) -> None:
        """Takes what the invocation remembers about messages. `lock` guards it.

        - `known` has a copy of each message that the graph has had, so that readers get none twice.
        - `streamed` has the texts that models have streamed to readers in nodes that are still running. The host
          withdraws the *provisional* ones if the run stops in the middle of a node.
        - `unsaved_replies` handles the streamed texts that their nodes have not written as a message.
        """
        self._execution, self._known, self._streamed, self._lock = execution, known, streamed, lock
        self.results = ToolResultEvents(execution, known)
        self._events = MessageEvents(execution, known, self.results, unsaved_replies)
        self.exceptions = ToolExceptions(execution, self._published_call)
        self._node_inputs: dict[str, tuple[str, MessagesByChannel]] = {}  # with the node's name, by task id
        self._hooks: dict[str, ResultHooks] = {}  # only of the graphs that have any
        self._tool_nodes: set[tuple[str, str]] = set()  # the namespace of the graph, and the node's name
        self._graphs_that_mask_pii: set[str] = set()
        self.model_errors: list[tuple[str, BaseException]] = []
        """The exceptions of model calls, each with the namespace of its node."""

    # What readers get.

    def of_writes(
        self, namespace: str, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> ReaderUpdate:
        """Returns the events and corrections for the writes of a node."""
        node, node_input = self._node_inputs.pop(task_id, ("", {}))
        if any(channel in (ERROR, INTERRUPT) for channel, _ in writes):
            self._streamed.withdraw_all(task_id)  # the node has failed or paused, and may run again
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
            replies = self._streamed.take(task_id)  # removes and returns the streamed replies of this node
            reply_ids = {reply.id_in_graph for reply in replies}
            # This also adds the written messages to the known ones.
            changes = diff_writes(self._known, namespace, writes, node_input=node_input, reply_ids=reply_ids)
            if errors := [error for place, error in self.model_errors if task_id and task_id in place]:
                self._events.mark_failure_replies(changes, replies, errors)
            self._streamed.finish(replies)  # they are no longer provisional
            hooks = self._hooks.get(namespace)
            if hooks and hooks.are_skipped(node, (channel for channel, _ in writes)):
                self._withhold_last_results(node_input.get("messages", {}))
            precedes_hooks = hooks is not None and hooks.follow(node)
            update = self._events.of_node(namespace, changes, replies, precedes_hooks=precedes_hooks)
            self.results.end_errors([value for _, value in writes])
            return update

    def _withhold_last_results(self, messages: dict[Key, VisibleMessage]) -> None:
        for key, visible in reversed(messages.items()):
            if visible.calls:
                break
            if visible.call_id:
                self.results.marks.withhold(key)

    def of_passed_hooks(self, namespace: str, values: dict[str, Any]) -> ReaderUpdate:
        """Returns the events for the held results in a checkpoint, unless its graph goes on with a hook."""
        has_hooks, held = namespace in self._hooks, self._execution.journal.held_results
        if not (has_hooks or held) or is_hook_next(values):
            return ReaderUpdate()
        results = [
            one for one in last_results(values.get("messages")) if has_hooks or logged_id(one.tool_call_id) in held
        ]
        with self._lock:
            return self._events.of_passed_hooks(namespace, results)

    def of_cached(self, namespace: str, values: dict[str, Any]) -> ReaderUpdate:
        """Like `of_writes`, for the values of a checkpoint. LangGraph stores no writes for a cached node."""
        with self._lock:
            # A message that LangGraph has made from a known dictionary has a fresh id, but is not new.
            self._known.record_converted(namespace, values)
            changes = diff_writes(self._known, namespace, [*values.items()], node_input={}, reply_ids=set())
            self._streamed.finish([])  # only decides again which texts are provisional
            return self._events.of_node(namespace, changes, [])

    def of_tool_result(self, namespace: str, result: ToolMessage, *, may_hold: bool) -> list[JsonObject]:
        """Returns the events for a tool's result, unless the call has one."""
        with self._lock:
            return self.results.events(namespace, result, may_hold=may_hold)

    def of_earlier_call(self, call_id: str, edit: JsonObject | None, *, has_interrupted: bool) -> list[Correction]:
        """Returns a correction if an earlier run has published a call with other arguments than its tool gets now."""
        with self._lock:
            in_graph = message_with_call(self._known, call_id, edit)
        transcript = self._execution.recent_messages
        return corrections_if_outdated(transcript, call_id, in_graph, has_interrupted=has_interrupted)

    def _published_call(self, call_id: str, edit: JsonObject | None) -> Call | None:
        with self._lock:
            message = message_with_call(self._known, call_id, edit)
        return message.calls[0] if message else None

    # The hooks that results must pass.

    def record_graph(self, namespace: str, nodes: Mapping[str, Any]) -> None:
        """Learns the nodes of a graph that begins."""
        if hooks := ResultHooks(nodes):
            self._hooks[namespace] = hooks
        self.exceptions.add_tools(hooks.tools)
        self._record_tool_nodes(namespace, nodes)

    def _record_tool_nodes(self, namespace: str, nodes: Mapping[str, Any]) -> None:
        self._tool_nodes.update((namespace, name) for name in tool_nodes_in(nodes))
        if masks_pii_in_results(nodes):
            self._graphs_that_mask_pii.add(namespace)

    def has_private_tools(self, node_namespace: str) -> bool:
        """Reports whether a node's results are masked. A tool can return the text of a model, so that is private."""
        return graph_of(node_namespace) in self._graphs_that_mask_pii and self.is_tool_node(node_namespace)

    def is_tool_node(self, node_namespace: str) -> bool:
        return (graph_of(node_namespace), node_names(node_namespace)[-1]) in self._tool_nodes

    def has_hooks(self, namespace: str) -> bool:
        return namespace in self._hooks

    # The messages that are not new when a node writes them.

    def record_node_input(self, namespace: str, node: str, task_id: str, state: dict[str, Any]) -> None:
        with self._lock:
            self._node_inputs[task_id] = node, self._known.record_state(namespace, {**state}, is_checkpoint=False)

    def record_graph_without_checkpoints(self, namespace: str, nodes: Mapping[str, Any]) -> None:
        self._record_tool_nodes(namespace, nodes)
        with self._lock:
            self._known.graphs_without_checkpoints.add(namespace)

    def record_checkpoint(self, namespace: str, values: dict[str, Any]) -> None:
        with self._lock:
            self._known.record_state(namespace, values, is_checkpoint=True)

    def record_writes(self, namespace: str, writes: Sequence[tuple[str, Any]]) -> None:
        """Records writes that readers have got already."""
        with self._lock:
            diff_writes(self._known, namespace, writes, node_input={}, reply_ids=set())  # makes them known

    def record_results(self, namespace: str, results: list[ToolMessage]) -> None:
        """Records the results of a tool call that has ended, before its node writes them."""
        with self._lock:
            self._known.record_state(namespace, {_NOT_WRITTEN_YET: results}, is_checkpoint=False)

    def knows(self, message: Any) -> bool:
        return message in self._known

    # The replies that readers do not get.

    def hide(self, namespace: str, reply: BaseMessage) -> None:
        """Hides a reply. The results of its tool calls are hidden, too, even if no node writes that reply."""
        visible = visible_form(reply)
        self._known.hidden.add(visible)
        if visible.calls:
            with self._lock:
                self._known.record_state(namespace, {_NOT_WRITTEN_YET: reply}, is_checkpoint=False)

    def is_call_hidden(self, namespace: str, call_id: str) -> bool:
        with self._lock:
            return self._known.is_call_hidden(namespace, call_id)
