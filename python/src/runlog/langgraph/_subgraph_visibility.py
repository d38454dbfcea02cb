"""Decides which messages of a graph belong to the chat, and which to a subgraph that works beside it.

The chat is the key `messages` of the outermost graph.

A subgraph that is a node, and has `messages` in its output, shares that key. Each other subgraph is a worker. Readers
see its messages, but the graph's next input gets none of them:

- A node that calls a worker with the user's message often returns the worker's reply. So the messages of such a worker
  are shown like those of the chat, and differ only by `WORKER_METADATA`.
- Each other worker is shown as an AG-UI subagent.

A *namespace* is LangGraph's path of the nodes around a graph, such as `outer:TASK_ID|inner:TASK_ID`.
"""

import hashlib
from collections.abc import Callable, Sequence
from typing import Any

from langchain_core.messages import BaseMessage
from langgraph.pregel import Pregel

from .._api_types import JsonObject
from .._events import dicts_in, object_in
from ._graph_input import is_from_subagent, is_same_reply

Graph = Pregel[Any, Any, Any, Any]

_MARK = "langgraph.worker"
WORKER_METADATA = {_MARK: True}
"""The metadata of a text or a call outside the chat. A subagent's message needs none."""

_NAME_CHARACTERS = 50  # keeps a `subagentRunId` below the limit of 256 bytes


class Subgraphs:
    """The subgraphs of one invocation. `namespace` is always that of a graph."""

    def __init__(self, graph: Graph) -> None:
        self.has_chat = "messages" in graph.channels
        """Without a chat, there are no workers, and each message can be the graph's reply."""
        self._graph = graph
        # The namespaces that `record_user_message` and `record_in_tool` have got.
        self._with_user_message: set[str] = set()
        self._in_tools: set[str] = set()

    def is_chat(self, namespace: str, channel: str) -> bool:
        """Reports whether a key of a graph's state is the chat."""
        return not self.has_chat or (channel == "messages" and self._shares_chat(namespace))

    def subagent_at(self, namespace: str) -> str | None:
        """Returns the `subagentRunId` of a graph, if it is a subagent. All hosts get the same id."""
        if self.is_chat(namespace, "messages") or self._may_write_reply(namespace):
            return None
        names = node_names(namespace)
        name = names[-1][:_NAME_CHARACTERS] if names else ""  # the node that calls the graph
        return f"{name}-{hashlib.sha256(namespace.encode()).hexdigest()[:12]}"

    def record_user_message(self, namespace: str) -> None:
        """Records that the `messages` of a graph have a message that the user has written in the chat."""
        self._with_user_message.add(namespace)

    def record_in_tool(self, namespace: str) -> None:
        """Records that a tool has called a graph."""
        self._in_tools.add(namespace)

    def _may_write_reply(self, namespace: str) -> bool:
        """Reports whether the code of a node has called this graph with the user's message."""
        is_called_by_node = namespace not in self._in_tools and graphs_down_to(self._graph, namespace) is None
        return is_called_by_node and namespace in self._with_user_message

    def _shares_chat(self, namespace: str) -> bool:
        graphs = graphs_down_to(self._graph, namespace)
        return graphs is not None and all("messages" in graph.output_channels for graph in graphs)


def node_names(namespace: str) -> list[str]:
    """Returns the names of the nodes in a namespace, the outermost first. It skips LangGraph's numeric counters."""
    return [part.partition(":")[0] for part in namespace.split("|") if part and not part.isdigit()]


def graphs_down_to(outermost: Graph, namespace: str) -> list[Graph] | None:
    """Returns the subgraphs on the way to a namespace, or None unless each is itself a node of the one before it."""
    graphs = [outermost]
    for part in namespace.split("|") if namespace else ():
        node = graphs[-1].nodes.get(part.partition(":")[0])
        if not node or not isinstance(node.bound, Pregel):
            return None
        graphs.append(node.bound)
    return graphs[1:]


def is_from_worker(message: JsonObject) -> bool:
    """Reports whether a message of the transcript was written outside the chat."""
    parts = dicts_in([message], message.get("toolCalls"))
    return is_from_subagent(message) or any(_MARK in object_in(part, "metadata") for part in parts)


def without_workers(input: Sequence[Any], state: Sequence[Any], is_work: Callable[[JsonObject], bool]) -> list[Any]:
    """Drops the replies that `is_work` selects, and their tool results, from an input. Replies in the state stay."""
    replies = [one for one in state if isinstance(one, BaseMessage)]
    ids = {one.get("id") for one in dicts_in(state)}

    def is_in_state(message: JsonObject) -> bool:
        return message.get("id") in ids or any(is_same_reply(message, one) for one in replies)

    kept: list[Any] = []
    dropped_calls: set[str] = set()
    for message in input:
        role = message.get("role") if isinstance(message, dict) else None
        if role == "assistant" and is_work(message) and not is_in_state(message):
            dropped_calls.update(call["id"] for call in message.get("toolCalls") or ())
            continue
        is_result_of_dropped_call = role == "tool" and message.get("toolCallId") in dropped_calls
        if not is_result_of_dropped_call:
            kept.append(message)
    return kept
