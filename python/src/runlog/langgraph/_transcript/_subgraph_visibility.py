"""Decides how readers see the messages of a subgraph.

The *chat* is the conversation with the user: the key `messages` in the state of the outermost graph. Subgraphs have
messages, too. How a subgraph is called decides where its messages appear:

    the subgraph is                               readers see its messages
    added with `add_node`, and outputs messages   as part of the chat
    called by a node with the user's message      like the chat, but marked as a worker's (see `_worker_messages`)
    anything else, such as an agent in a tool     apart from the chat, as those of an AG-UI *subagent*

The second case is `await helper.ainvoke({"messages": state["messages"]})`. Such a node often returns the subgraph's
reply as its own. A *worker* is a subgraph whose messages readers see, but that are not part of the chat.

A *namespace* is the path of the graph node that has called a subgraph, such as `outer:TASK_ID|inner:TASK_ID`.
"""

import hashlib

from .._namespaces import Graph, graphs_down_to, node_names

_NAME_CHARACTERS = 50  # keeps a `subagentRunId` below the limit of 256 bytes


class SubgraphVisibility:
    """Classifies the subgraphs of one call of `invoke`, by their namespaces."""

    def __init__(self, graph: Graph) -> None:
        self.has_chat = "messages" in graph.channels
        """Without a chat, each message of any subgraph can be the graph's reply."""
        self._graph = graph
        # Only the running graph shows how a subgraph is called, so the callback handler reports that.
        self._called_with_user_message: set[str] = set()
        self._called_by_tool: set[str] = set()

    def is_chat(self, namespace: str, channel: str) -> bool:
        """Reports whether a key of a graph's state is the chat."""
        return not self.has_chat or (channel == "messages" and self._shares_chat(namespace))

    def subagent_at(self, namespace: str) -> str | None:
        """Returns the `subagentRunId` of a graph, if it is a subagent. All hosts get the same id."""
        if self.is_chat(namespace, "messages") or self._may_write_reply(namespace):
            return None
        names = node_names(namespace)
        calling_node = names[-1][:_NAME_CHARACTERS] if names else ""
        return f"{calling_node}-{hashlib.sha256(namespace.encode()).hexdigest()[:12]}"

    def record_user_message(self, namespace: str) -> None:
        """Records that the `messages` of a graph have a message that the user has written in the chat."""
        self._called_with_user_message.add(namespace)

    def record_in_tool(self, namespace: str) -> None:
        """Records that a tool has called a graph."""
        self._called_by_tool.add(namespace)

    def _shares_chat(self, namespace: str) -> bool:
        """Reports whether a subgraph and all around it were added with `add_node`, and output `messages`."""
        graphs = graphs_down_to(self._graph, namespace)
        return graphs is not None and all("messages" in graph.output_channels for graph in graphs)

    def _may_write_reply(self, namespace: str) -> bool:
        """Reports whether the function of a graph node has called a subgraph with the user's message."""
        if namespace in self._called_by_tool:
            return False
        # `graphs_down_to` returns None if a function, and not `add_node`, connects one of the graphs to its parent.
        is_graph_node = graphs_down_to(self._graph, namespace) is not None
        return not is_graph_node and namespace in self._called_with_user_message
