"""Lets the writes of a node reach the log before the checkpoint that contains them.

A synchronous graph saves writes and checkpoints from different threads. If the checkpoint came first, its messages
would count as old, and readers would never get them. So the checkpoint waits for the writes of its step (a round of
nodes).

This module also tells which node ends a step, so that the node's writes can share one append with the checkpoint.
"""

import threading
import uuid
from typing import Any, NamedTuple

from langchain_core.callbacks import BaseCallbackHandler

from .._namespaces import graph_of, node_namespace


class _Node(NamedTuple):
    graph: str  # the namespace
    step: int
    task_id: str


class WriteOrder(BaseCallbackHandler):
    """Knows the nodes that have returned, and whose writes the checkpointer lacks. Any thread may call this."""

    run_inline = True

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._running: dict[uuid.UUID, _Node] = {}
        self._returned: dict[str, _Node] = {}  # by the id of the task

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if namespace := node_namespace(details):
            # A node's namespace is `outer:TASK_ID|inner:TASK_ID`. The part before the last `|` is that of its graph.
            graph, task_id = graph_of(namespace), namespace.rpartition(":")[2]
            with self._changed:
                self._running[run_id] = _Node(graph, details["metadata"]["langgraph_step"], task_id)

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        with self._changed:
            if node := self._running.pop(run_id, None):
                self._returned[node.task_id] = node

    def on_chain_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        with self._changed:
            self._running.pop(run_id, None)

    def ends_step(self, namespace: str, task_id: str) -> bool:
        """Reports whether a node has returned, and no other node of its graph runs. A checkpoint usually follows."""
        with self._changed:
            return task_id in self._returned and all(node.graph != namespace for node in self._running.values())

    def written(self, task_id: str) -> None:
        """Records that the checkpointer has got the writes of a node."""
        with self._changed:
            self._returned.pop(task_id, None)
            self._changed.notify_all()

    def wait(self, namespace: str, step: int) -> None:
        """Blocks until the checkpointer has got the writes of one step of a graph."""
        with self._changed:
            self._changed.wait_for(
                lambda: all((node.graph, node.step) != (namespace, step) for node in self._returned.values())
            )
