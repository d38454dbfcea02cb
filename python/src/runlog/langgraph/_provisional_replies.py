"""Keeps the texts that models are streaming to readers, until the nodes of these models end.

Only then is it known whether a node keeps a text as a message. If the run stops earlier, a text stays as a partial
reply, unless it is *provisional*: then it is withdrawn. This module decides which texts are provisional.

A node is a node of the graph. Its *namespace* is its path while it runs, such as `outer:TASK_ID|inner:TASK_ID`. A graph
is a *chat* if its state has the channel `messages`.
"""

import threading
import uuid
from dataclasses import dataclass, field

from .._lease._live_message import LiveMessage
from .._steps._execution import Execution
from ._namespaces import node_names


@dataclass
class StreamedReply:
    """The reply of a model whose node has not finished yet."""

    namespace: str
    message: LiveMessage
    may_stay: bool  # if False, its text is provisional. If True, `_update_provisional` decides
    deltas: list[str] = field(default_factory=list)
    graph_id: str | None = None  # the id of the message in the graph. It is set when the model has finished
    is_output: bool = False  # whether the node has no result but this text. `_message_events.py` then keeps it


class StreamedReplies:
    """The replies of running nodes, by LangChain's `run_id` of their model calls. Any thread may call this."""

    def __init__(self, execution: Execution, lock: threading.RLock, *, has_chat: bool) -> None:
        """`has_chat` says whether the graph is a chat."""
        self._execution, self._lock, self._has_chat = execution, lock, has_chat
        self._replies: dict[uuid.UUID, StreamedReply] = {}

    def begin(self, run_id: uuid.UUID, namespace: str, subagent: str | None, *, may_stay: bool) -> None:
        """Adds the empty reply of a model call."""
        reply = StreamedReply(namespace, new_reply_message(self._execution, subagent), may_stay)
        with self._lock:
            self._mark_intermediate_replies(reply)
            self._replies[run_id] = reply

    def get(self, run_id: uuid.UUID) -> StreamedReply | None:
        """Returns the reply of a model call, unless it is hidden from readers."""
        return self._replies.get(run_id)

    def write(self, reply: StreamedReply, delta: str) -> None:
        """Streams the next part of a text."""
        is_first = bool(delta) and not reply.message.started
        reply.deltas.append(delta)
        reply.message.write(delta)
        if is_first:
            self._update_provisional()

    def restart(self, run_id: uuid.UUID) -> None:
        """Withdraws the text of a model call that begins again."""
        with self._lock:
            if reply := self._replies.get(run_id):
                reply.message.withdraw()
                message = new_reply_message(self._execution, reply.message.subagent)
                self._replies[run_id] = StreamedReply(reply.namespace, message, reply.may_stay)

    def withdraw(self, run_id: uuid.UUID) -> None:
        """Withdraws the text of a model call that has failed."""
        with self._lock:
            reply = self._replies.pop(run_id, None)
        if reply:
            reply.message.withdraw()

    def mark_as_output(self, namespace: str) -> None:
        """Records that a node has no result but its texts."""
        for reply in [*self._replies.values()]:
            reply.is_output |= reply.namespace == namespace

    def take(self, part_of_namespace: str) -> list[StreamedReply]:
        """Removes and returns the replies whose namespace contains a string, such as a task id. "" matches all."""
        with self._lock:
            taken = [id for id, reply in self._replies.items() if part_of_namespace in reply.namespace]
            return [self._replies.pop(id) for id in taken]

    def finish(self, replies: list[StreamedReply]) -> None:
        """Records that the node of some taken replies has finished. They no longer depend on whether the run stops."""
        self._execution.provisional_texts.ids -= {reply.message.id for reply in replies}
        self._update_provisional()

    def _mark_intermediate_replies(self, new: StreamedReply) -> None:
        """When a model call begins, clears `may_stay` of the replies that are intermediate work. There are two kinds:

        - A finished reply in the same namespace. Its node calls a model again, so that reply can have been private.
        - In a chat, the replies of parallel calls of one node, including the new reply. The calls can also be in
          different tasks of that node, which LangGraph's `Send` starts.
        """
        for earlier in self._replies.values():
            has_finished = bool(earlier.graph_id)
            if earlier.namespace == new.namespace and has_finished:
                earlier.may_stay = False
            elif self._has_chat and node_names(earlier.namespace) == node_names(new.namespace):
                earlier.may_stay = new.may_stay = False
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
            if self._has_chat and len(candidates) > 1:
                self._execution.provisional_texts.ids |= candidates
            else:
                self._execution.provisional_texts.ids -= candidates


def new_reply_message(execution: Execution, subagent: str | None) -> LiveMessage:
    """Returns an assistant message with a new id, whose text streams to readers."""
    return LiveMessage(execution.writer, execution.next_message_id(), "assistant", subagent=subagent)
