"""Decides which messages of a graph belong to the chat, and how readers see the other messages.

The *chat* is the key `messages` in the state of the outermost graph. It is the conversation with the user. A graph can
contain subgraphs, which have messages, too. There are three kinds of subgraph:

1. A subgraph that *shares the chat*. It was added with `add_node`, and has `messages` in its output. The same must hold
   for all subgraphs around it. Its messages are ordinary messages of the chat.
2. A *worker that may write the reply*. The function of a graph node calls it with the user's message, as in
   `await helper.ainvoke({"messages": state["messages"]})`. Such a function often returns the worker's reply as its own.
   So readers see these messages like those of the chat, but marked with `WORKER_METADATA`.
3. A *subagent*, which is any remaining subgraph, such as an agent inside a tool. Readers see its messages with AG-UI's
   field `subagentRunId`, so a frontend can show them apart from the chat.

*Worker* is the common name for kinds 2 and 3: every subagent is a worker, but not every worker is a subagent. The
messages of workers are in the transcript, but the graph does not get them with its next input.

A *namespace* is LangGraph's path of the graph nodes around a subgraph, such as `outer:TASK_ID|inner:TASK_ID`. It is
empty for the outermost graph.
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
    """Tells the three kinds of subgraph apart, during one call of `invoke`.

    `is_chat` is true for kind 1, and `subagent_at` returns an id for kind 3. A subgraph with neither is of kind 2.
    """

    def __init__(self, graph: Graph) -> None:
        self.has_chat = "messages" in graph.channels
        """Without a chat, there are no workers, and each message can be the graph's reply."""
        self._graph = graph
        # The namespaces of the subgraphs that have got a user message of the chat, and of those that a tool has called.
        # Only the running graph shows these two facts, so the callback handler reports them.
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
        name = names[-1][:_NAME_CHARACTERS] if names else ""  # the graph node that calls the graph
        return f"{name}-{hashlib.sha256(namespace.encode()).hexdigest()[:12]}"

    def record_user_message(self, namespace: str) -> None:
        """Records that the `messages` of a graph have a message that the user has written in the chat."""
        self._with_user_message.add(namespace)

    def record_in_tool(self, namespace: str) -> None:
        """Records that a tool has called a graph."""
        self._in_tools.add(namespace)

    def _may_write_reply(self, namespace: str) -> bool:
        """Reports whether a subgraph is of kind 2: a graph node's function has called it with the user's message."""
        is_called_by_node = namespace not in self._in_tools and graphs_down_to(self._graph, namespace) is None
        return is_called_by_node and namespace in self._with_user_message

    def _shares_chat(self, namespace: str) -> bool:
        graphs = graphs_down_to(self._graph, namespace)
        return graphs is not None and all("messages" in graph.output_channels for graph in graphs)


def node_names(namespace: str) -> list[str]:
    """Returns the names of the graph nodes in a namespace, the outermost first.

    It skips LangGraph's numeric counters.
    """
    return [part.partition(":")[0] for part in namespace.split("|") if part and not part.isdigit()]


def graphs_down_to(outermost: Graph, namespace: str) -> list[Graph] | None:
    """Returns the subgraphs on the way to a namespace, the outermost first, if each was added with `add_node`.

    For `a:ID|b:ID`, the result is the subgraph that is the graph node `a`, and then its graph node `b`. The result is
    None if `a` or `b` is a function that calls a subgraph. For the empty namespace, it is an empty list.
    """
    graphs = [outermost]
    for part in namespace.split("|") if namespace else ():
        node = graphs[-1].nodes.get(part.partition(":")[0])
        if not node or not isinstance(node.bound, Pregel):
            return None
        graphs.append(node.bound)
    return graphs[1:]


def is_from_worker(message: JsonObject) -> bool:
    """Reports whether a worker (kind 2 or 3) has written a message of the transcript.

    The mark of kind 2 can be on the message itself, or on one of its tool calls.
    """
    parts = dicts_in([message], message.get("toolCalls"))
    return is_from_subagent(message) or any(_MARK in object_in(part, "metadata") for part in parts)


def without_workers(input: Sequence[Any], state: Sequence[Any], is_work: Callable[[JsonObject], bool]) -> list[Any]:
    """Returns the messages of a graph's input without the replies of workers, and without their tool results.

    The user's code can pass the whole transcript as `input`, and that includes the messages of workers. `state` has the
    messages that the chat has now. `is_work` reports whether an assistant message is a worker's and should be dropped.
    The caller passes `is_from_worker` to drop kinds 2 and 3, or `is_from_subagent` to drop only kind 3.

    For example, with `is_from_worker`:

        user message                         kept
        subagent's reply with the call c1    dropped
        result of c1                         dropped, because its call was dropped
        worker's reply that `state` has      kept, because a graph node has put it into the chat
    """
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
