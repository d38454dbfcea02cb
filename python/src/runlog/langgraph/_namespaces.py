"""Reads LangGraph's namespaces.

A *namespace* is the path of a running graph node, such as `outer:TASK_ID|inner:TASK_ID`. A subgraph has the namespace
of the graph node that calls it. The namespace of the outermost graph is empty.
"""

import re
from typing import Any

from langgraph.pregel import Pregel

Graph = Pregel[Any, Any, Any, Any]

OUTERMOST = ""
"""The namespace of the outermost graph."""


def graph_of(namespace: str) -> str:
    """Returns the namespace of the graph to which a graph node belongs."""
    return namespace.rpartition("|")[0]


def without_task_ids(namespace: str) -> str:
    """Returns `outer|inner` for `outer:TASK_ID|inner:TASK_ID`. That names the same subgraph in all its calls."""
    return re.sub(r":[^|]*", "", namespace)


def node_namespace(details: dict[str, Any]) -> str | None:
    """Returns the namespace of a node, if the details of `on_chain_start` are those of a node."""
    metadata = details.get("metadata") or {}
    is_node = "langgraph_node" in metadata and details.get("name") == metadata["langgraph_node"]
    return metadata.get("langgraph_checkpoint_ns") if is_node else None


def node_names(namespace: str) -> list[str]:
    """Returns the names of the graph nodes in a namespace, the outermost first.

    For `outer:ID|1|inner:ID`, they are `outer` and `inner`. A number is a counter of LangGraph, and not a node.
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


def with_subgraphs(graph: Graph) -> list[Graph]:
    """Returns a graph, followed by its subgraphs at any depth."""
    return [graph, *(subgraph for _, subgraph in graph.get_subgraphs(recurse=True) if isinstance(subgraph, Pregel))]
