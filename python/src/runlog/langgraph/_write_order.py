"""Lets the writes of a node reach the log before the checkpoint that contains them.

A synchronous graph stores each from another thread. If the checkpoint came first, its messages would count as old, and
readers would never get them.
"""

import threading
import uuid
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler

from ._display import node_namespace


class WriteOrder(BaseCallbackHandler):
    """Knows the nodes that have returned, and whose writes the checkpointer lacks. Any thread may call this."""

    run_inline = True

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._running: dict[uuid.UUID, tuple[str, int]] = {}  # the namespace and the step of each node
        self._returned: dict[str, tuple[str, int]] = {}  # by task: the namespace of its graph, and its step

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if namespace := node_namespace(details):
            self._running[run_id] = namespace, details["metadata"]["langgraph_step"]

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        if node := self._running.pop(run_id, None):
            namespace, step = node
            with self._changed:
                self._returned[namespace.rpartition(":")[2]] = namespace.rpartition("|")[0], step

    def written(self, task_id: str) -> None:
        """Notes that the checkpointer has got the writes of a node."""
        with self._changed:
            self._returned.pop(task_id, None)
            self._changed.notify_all()

    def wait(self, namespace: str, step: int) -> None:
        """Blocks until the checkpointer has got the writes of one step of a graph."""
        with self._changed:
            self._changed.wait_for(lambda: (namespace, step) not in self._returned.values())
