"""Keeps the texts that models are streaming to readers until their nodes end, and decides which are provisional.

If the run stops in the middle of a node, the partial reply to the user stays in the transcript. The other texts are
*provisional*: the host withdraws them. For example, these texts begin to stream in a chat, one after the other:

    a text of                  provisional are now
    the node `reply`           none
    an agent inside a tool     the agent's text, because it is *internal*
    the node `translate`       all three, because nobody knows which node's text would have become the reply

A graph is a chat if its state has the key `messages`. A *namespace* is the path of a running node, such as
`outer:TASK_ID|reply:TASK_ID`.
"""

import threading
import uuid
from contextlib import suppress
from dataclasses import dataclass, field

from langchain_core.messages import BaseMessage

from ..._errors import RunlogError
from ..._lease._live_message import LiveMessage
from ..._steps._execution import Execution
from .._namespaces import node_names
from ._stopped_provider_calls import ProviderCalls


@dataclass
class StreamedReply:
    """The reply of a model whose node has not finished yet."""

    namespace: str
    message: LiveMessage
    is_internal: bool
    """Whether it counts as intermediate work, and not as the reply to the user."""
    provider_calls: ProviderCalls
    deltas: list[str] = field(default_factory=list)
    id_in_graph: str | None = None
    """The id of LangChain's message. It is set when the model has finished."""
    is_node_output: bool = False
    """Whether its node has returned nothing, so that this text is all that it has produced."""

    @property
    def text(self) -> str:
        return "".join(self.deltas)


class StreamedReplies:
    """The replies of running nodes, by LangChain's `run_id` of their model calls. Any thread may call this."""

    def __init__(self, execution: Execution, lock: threading.RLock, *, has_chat: bool) -> None:
        self._execution, self._lock, self._has_chat = execution, lock, has_chat
        self._replies: dict[uuid.UUID, StreamedReply] = {}

    def begin(
        self, run_id: uuid.UUID, namespace: str, subagent: str | None, prompt: list[BaseMessage], *, is_internal: bool
    ) -> None:
        """Adds the empty reply of a model call."""
        reply = StreamedReply(
            namespace, new_reply_message(self._execution, subagent), is_internal, ProviderCalls(prompt)
        )
        with self._lock:
            self._mark_internal_replies(reply)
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
                reply.provider_calls.restart()
                self._replies[run_id] = StreamedReply(reply.namespace, message, reply.is_internal, reply.provider_calls)

    def withdraw(self, run_id: uuid.UUID) -> None:
        """Withdraws the text of a model call that has failed."""
        with self._lock:
            reply = self._replies.pop(run_id, None)
        if reply:
            reply.message.withdraw()

    def withdraw_all(self, part_of_namespace: str) -> None:
        """Withdraws the texts of the nodes that `take` selects."""
        for reply in self.take(part_of_namespace):
            reply.message.withdraw()

    def keep_provider_calls(self) -> None:
        """After a Stop, stores what the provider's own tools have finished in the replies to the user."""
        for reply in [*self._replies.values()]:
            if reply.is_internal:
                continue
            # A provisional text is withdrawn, so its calls need a message of their own.
            is_provisional = reply.message.id in self._execution.provisional_texts.ids
            message_id = self._execution.next_message_id() if is_provisional else reply.message.id
            with suppress(RunlogError):  # an event is too large, so the cluster marks its call as interrupted
                for event in reply.provider_calls.events(message_id, reply.message.subagent):
                    self._execution.writer.add_after_stop(event)

    def mark_as_node_output(self, namespace: str) -> None:
        """Records that a node has returned nothing. `_message_events.py` then ends its texts as real replies."""
        for reply in [*self._replies.values()]:
            reply.is_node_output |= reply.namespace == namespace

    def take(self, part_of_namespace: str) -> list[StreamedReply]:
        """Removes and returns the replies whose namespace contains a string, such as a task id. "" matches all."""
        with self._lock:
            taken = [id for id, reply in self._replies.items() if part_of_namespace in reply.namespace]
            return [self._replies.pop(id) for id in taken]

    def finish(self, replies: list[StreamedReply]) -> None:
        """Records that the node of some taken replies has finished, so that they are no longer provisional."""
        self._execution.provisional_texts.ids -= {reply.message.id for reply in replies}
        self._update_provisional()

    def _mark_internal_replies(self, new: StreamedReply) -> None:
        """Marks the replies that turn out to be internal when another model call begins."""
        for earlier in self._replies.values():
            if earlier.namespace == new.namespace and earlier.id_in_graph:
                earlier.is_internal = True  # it has finished, and its node calls a model again
            elif self._has_chat and node_names(earlier.namespace) == node_names(new.namespace):
                # One node calls models in parallel, possibly in several tasks that LangGraph's `Send` has started.
                earlier.is_internal = new.is_internal = True
        self._update_provisional()

    def _update_provisional(self) -> None:
        """Applies the rule at the top of this file to the texts that have begun to stream."""
        with self._lock:
            texts = [reply for reply in self._replies.values() if reply.message.started]
            possible_replies = {reply.message.id for reply in texts if not reply.is_internal}
            self._execution.provisional_texts.ids |= {reply.message.id for reply in texts} - possible_replies
            if self._has_chat and len(possible_replies) > 1:
                self._execution.provisional_texts.ids |= possible_replies
            else:
                self._execution.provisional_texts.ids -= possible_replies


def new_reply_message(execution: Execution, subagent: str | None) -> LiveMessage:
    """Returns an assistant message with a new id, whose text streams to readers."""
    return LiveMessage(execution.writer, execution.next_message_id(), "assistant", subagent=subagent)
