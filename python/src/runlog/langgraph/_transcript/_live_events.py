"""Streams the text of a graph's models to the readers of its run, as a callback handler of LangChain.

For example, the node `agent` calls a model, and LangChain calls these methods:

    on_chain_start        the node begins
    on_chat_model_start   an empty reply begins
    on_llm_new_token      readers get "Hel", and then "lo"
    on_llm_end            the model has finished. The reply stays open, because the node can still change or drop it
    on_chain_end          the node has returned

The checkpointer then gets the end of the reply and its tool calls from `updates`, and stores them with the node's
writes. If the model or the node fails instead, the text is withdrawn.

Each `run_id` is LangChain's id of a model call, a tool or a node, and not that of a runlog run. A *namespace* is the
path of a running node, such as `outer:TASK_ID|agent:TASK_ID`. A graph *has a chat* if its state has `messages`.
"""

import asyncio
import threading
import uuid
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import BaseMessage
from langchain_core.outputs import ChatGeneration, LLMResult
from langgraph.constants import TAG_NOSTREAM
from langgraph.errors import ParentCommand

from ..._errors import RunlogError
from ..._steps._execution import Execution
from .._namespaces import graph_of, node_namespace
from ._hidden_messages import HiddenMessages
from ._known_messages import KnownMessages
from ._messages_to_ag_ui import VisibleMessage, ensure_call_ids, text_for_readers, visible_form
from ._provisional_replies import StreamedReplies
from ._reader_updates import ReaderUpdates
from ._subgraph_visibility import SubgraphVisibility
from ._unsaved_replies import UnsavedReplies

_MIDDLEWARE_NODES = (".before_agent", ".before_model", ".after_model", ".after_agent")


class LiveEvents(BaseCallbackHandler):
    """The handler for one call of `invoke`. Synchronous nodes call it from their threads."""

    run_inline = True  # LangChain then calls the handler directly, and not in a thread pool

    def __init__(
        self,
        execution: Execution,
        unsaved_replies: UnsavedReplies,
        subgraphs: SubgraphVisibility,
        hidden_messages: HiddenMessages,
    ) -> None:
        lock = threading.RLock()
        self._subgraphs = subgraphs
        self._replies = StreamedReplies(execution, lock, has_chat=subgraphs.has_chat)
        known = KnownMessages(subgraphs, hidden_messages)
        self.updates = ReaderUpdates(execution, known, self._replies, unsaved_replies, lock)
        self.reply_errors: list[BaseException] = []
        """The errors of the model calls whose replies were meant for readers."""
        self._running_nodes: dict[uuid.UUID, str] = {}  # their namespaces
        self._hidden_calls: dict[uuid.UUID, str] = {}  # the node's namespace for model calls that readers lack
        self._in_tools: set[uuid.UUID | None] = set()  # the tools, and all that runs inside them
        # The nodes of middleware, those whose results PIIMiddleware masks, and all that runs inside them.
        self._private: set[uuid.UUID | None] = set()
        # By task id: the messages that a middleware node has got, each with a copy that reveals in-place edits.
        self._middleware_inputs: dict[str, list[tuple[BaseMessage, VisibleMessage]]] = {}

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        self._record_start(run_id, details)
        if not (namespace := node_namespace(details)):
            return  # this chain is not a node
        self._running_nodes[run_id] = namespace
        if self.updates.has_private_tools(namespace):
            self._private.add(run_id)
        graph = graph_of(namespace)
        if run_id in self._in_tools:
            self._subgraphs.record_in_tool(graph)

        state = inputs if isinstance(inputs, dict) else getattr(inputs, "__dict__", {})  # it can also be an object
        node, _, task_id = namespace.rpartition(":")
        self.updates.record_node_input(graph, node.rpartition("|")[2], task_id, state)
        if node.endswith(_MIDDLEWARE_NODES) and isinstance(messages := state.get("messages"), list):
            self._middleware_inputs[task_id] = [
                (message, visible_form(message)) for message in messages if isinstance(message, BaseMessage)
            ]

    def on_tool_start(self, serialized: Any, input_str: str, *, run_id: uuid.UUID, **details: Any) -> None:
        self._record_start(run_id, details)
        self._in_tools.add(run_id)

    def on_retriever_start(self, serialized: Any, query: str, *, run_id: uuid.UUID, **details: Any) -> None:
        self._record_start(run_id, details)

    def _record_start(self, run_id: uuid.UUID, details: dict[str, Any]) -> None:
        if details.get("parent_run_id") in self._in_tools:
            self._in_tools.add(run_id)
        if self._is_private(details):
            self._private.add(run_id)

    def _is_private(self, details: dict[str, Any]) -> bool:
        """The namespace cannot tell this, because an inner graph with its own `thread_id` begins a new one."""
        node = str((details.get("metadata") or {}).get("langgraph_node"))
        return node.endswith(_MIDDLEWARE_NODES) or details.get("parent_run_id") in self._private

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        namespace = (details.get("metadata") or {}).get("langgraph_checkpoint_ns", "")
        # The model calls of middleware summarize or check messages, so their replies are not for readers.
        if TAG_NOSTREAM in (details.get("tags") or ()) or self._is_private(details):
            self._hidden_calls[run_id] = namespace
            return
        subagent = self._subgraphs.subagent_at(graph_of(namespace))
        # In a chat, the text of a subagent or of a model inside a tool is not the reply to the user.
        is_internal = self._subgraphs.has_chat and (bool(subagent) or details.get("parent_run_id") in self._in_tools)
        self._replies.begin(run_id, namespace, subagent, messages[0], is_internal=is_internal)

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: uuid.UUID, **_: Any) -> None:
        if reply := self._replies.get(run_id):
            delta = text_for_readers(chunk.message) if isinstance(chunk, ChatGeneration) else str(token)
            self._replies.write(reply, delta)
            if isinstance(chunk, ChatGeneration):
                reply.provider_calls.add(chunk.message)

    def on_llm_end(self, response: LLMResult, *, run_id: uuid.UUID, **_: Any) -> None:
        generation = next((generation for choices in response.generations for generation in choices), None)
        if not isinstance(generation, ChatGeneration):
            return
        ensure_call_ids(generation.message)  # changes the message: each tool call gets an id of its own
        if reply := self._replies.get(run_id):
            reply.id_in_graph = generation.message.id
            reply.provider_calls.finish(generation.message)
        elif self._subgraphs.has_chat:  # the reply has not streamed to readers
            # Keep it out of the transcript, together with the results of its tool calls.
            self.updates.hide(graph_of(self._hidden_calls.pop(run_id, "")), generation.message)

    def on_llm_error(self, error: BaseException, *, run_id: uuid.UUID, **details: Any) -> None:
        reply = self._replies.get(run_id)
        if reply and not reply.is_internal and details.get("parent_run_id") not in self._in_tools:
            self.reply_errors.append(error)
        self.updates.model_errors.append((reply.namespace if reply else self._hidden_calls.pop(run_id, ""), error))
        self._replies.withdraw(run_id)

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        """If a node returns nothing, the texts that it has streamed are its output, and stay."""
        is_empty = outputs is None or (isinstance(outputs, dict) and not outputs)
        namespace = self._running_nodes.pop(run_id, None)
        if namespace and is_empty:
            self._replies.mark_as_node_output(namespace)

    def on_chain_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        """Withdraws the text of a node that fails or pauses, as it may run again. A ParentCommand is no failure."""
        namespace = self._running_nodes.pop(run_id, None)
        if namespace and not isinstance(error, ParentCommand):
            self.withdraw(namespace)

    def keep_provider_calls(self, stopped: asyncio.Future[RunlogError]) -> None:
        """Is called when the run stops. After any other stop than a cancel, its replies are withdrawn as a whole."""
        if not stopped.cancelled() and stopped.result().code == "cancelled":
            self._replies.keep_provider_calls()

    def restart(self, run_id: uuid.UUID) -> None:
        """Withdraws the text of a model call that begins again."""
        self._replies.restart(run_id)

    def withdraw(self, namespace: str = "") -> None:
        """Withdraws the texts of a node that has not finished, by default those of all such nodes."""
        self._replies.withdraw_all(namespace)

    def edited_in_place(self, task_id: str) -> list[BaseMessage]:
        """Returns the messages that a middleware node has changed in its input."""
        return [
            message for message, before in self._middleware_inputs.pop(task_id, ()) if visible_form(message) != before
        ]
