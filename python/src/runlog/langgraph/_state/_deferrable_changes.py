"""Finds the changes of a graph's state for whose append the graph need not wait.

Such a change has no result of a node. If it is lost in a crash, a new host computes it again and repeats no work:

- an input that comes from the log, and the superstep START that copies it into the channels
- the writes of a ToolNode that only passes on what `durable_tools` has stored
- the checkpoint after a superstep that has only such writes

The new checkpoint has another id then, and so has the task of the next node. No idempotency key changes by that,
because a step inside a graph waits until the log has all records before its `begin`.
"""

from collections.abc import Sequence
from typing import Any

from langchain_core.messages import ToolMessage
from langgraph.checkpoint.base import CheckpointMetadata
from langgraph.constants import START
from langgraph.graph.state import CompiledStateGraph
from langgraph.prebuilt import ToolNode

from .._namespaces import OUTERMOST, Graph, graph_of
from .._private_api import ERROR, INTERRUPT


class DeferrableChanges:
    """Follows the supersteps of the outermost graph. A subgraph always waits for its appends."""

    def __init__(self, graph: Graph) -> None:
        self._graph = graph
        self.is_input_logged = False
        """Whether the input is the run's conversation. The agent's own can differ on the next host, or get new ids."""
        self._tool_results: dict[str, tuple[str, list[ToolMessage]]] = {}  # with the name of their node, by task id
        self._were_writes_deferrable: list[bool] = []  # for each task since the last checkpoint

    def add_tool_result(self, node_namespace: str, result: ToolMessage) -> None:
        """Learns of a stored result that its node gets directly, without another wrapper between them."""
        if graph_of(node_namespace) == OUTERMOST:
            node, _, task_id = node_namespace.rpartition(":")
            self._tool_results.setdefault(task_id, (node, []))[1].append(result)

    def takes_writes(self, namespace: str, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str) -> bool:
        """Learns of the writes of a task, and returns whether they can be deferred."""
        if namespace != OUTERMOST:
            return False
        if task_path.endswith(START):
            has_ended = all(channel not in (ERROR, INTERRUPT) for channel, _ in writes)
            is_deferrable = self.is_input_logged and has_ended and not self._conditional_edges(START)
        else:
            is_deferrable = self._are_tool_results(writes, task_id)
        self._were_writes_deferrable.append(is_deferrable)
        return is_deferrable

    def takes_checkpoint(self, namespace: str, metadata: CheckpointMetadata) -> bool:
        """Learns of a checkpoint, and returns whether it can be deferred."""
        if namespace != OUTERMOST:
            return False
        writes, self._were_writes_deferrable = self._were_writes_deferrable, []
        # A result from the node cache has no writes, and stands only in the checkpoint.
        has_no_result = bool(writes) and all(writes) and self._graph.cache is None
        return has_no_result or (self.is_input_logged and metadata.get("source") == "input" and not writes)

    def _are_tool_results(self, writes: Sequence[tuple[str, Any]], task_id: str) -> bool:
        name, results = self._tool_results.pop(task_id, ("", []))
        node = self._graph.nodes.get(name)
        if not node or type(node.bound) is not ToolNode:
            return False
        if any(len(edge.ends or ()) != 1 for edge in self._conditional_edges(name)):
            return False  # the choice between destinations is a result
        values = [value for channel, value in writes if not channel.startswith("branch:to:")]
        stored = {*map(id, results)}
        return all(isinstance(value, list) and stored.issuperset(map(id, value)) for value in values)

    def _conditional_edges(self, node: str) -> list[Any]:
        if not isinstance(self._graph, CompiledStateGraph):
            return []
        return [*self._graph.builder.branches.get(node, {}).values()]
