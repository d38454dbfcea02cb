"""Handles the values that LangChain's middleware keeps in an UntrackedValue, which LangGraph does not store.

A new host needs the counters of ModelCallLimitMiddleware and ToolCallLimitMiddleware. Otherwise `run_limit` would begin
again. So `LimitCounters` reads them from the outputs of graph nodes, and they are stored with each node's writes.
Other untracked values are not stored: they can be secrets or connections.

A *namespace* is the path of a running graph node, such as `outer:TASK_ID|inner:TASK_ID`. A subgraph has the namespace
of the node that calls it. In the callbacks, `run_id` is LangChain's id for one call of a node, and no run of runlog.
"""

import copy
import uuid
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langgraph.checkpoint.base import PendingWrite
from langgraph.types import Send

from ..._api_types import JsonObject
from .._namespaces import node_namespace
from .._private_api import NO_TASK
from ._commit_batch import CounterUpdate
from ._state_store import StateStore

_COUNTERS = ("run_model_call_count", "run_tool_call_count")
_SHELL = "shell_session_resources"


class LimitCounters(BaseCallbackHandler):
    """The counters of one call of `invoke`. Its graph and each subgraph have their own."""

    run_inline = True

    def __init__(self, store: StateStore, invocation_name: str) -> None:
        self._invocation_name = invocation_name
        self._running_nodes: dict[uuid.UUID, str] = {}  # their namespaces
        self._unstored: dict[str, JsonObject] = {}  # by the id of the task
        self._earlier: dict[str, JsonObject] = {}  # the counters that earlier hosts have stored, by namespace
        for change in store.history.changes:
            for name, namespace, counters in change.record.get("counters", ()):
                if name == invocation_name and change.run_id == store.execution.held_run.run_id:
                    self._earlier[namespace] = self._earlier.get(namespace, {}) | counters

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if namespace := node_namespace(details):
            self._running_nodes[run_id] = namespace

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        namespace = self._running_nodes.pop(run_id, None)
        if namespace and isinstance(outputs, dict) and (names := outputs.keys() & _COUNTERS):
            task_id = namespace.rpartition(":")[2]
            self._unstored[task_id] = {name: outputs[name] for name in names}

    def take_unstored(self, namespace: str, task_id: str) -> list[CounterUpdate]:
        """Returns the counters to store with the writes of a node. `namespace` is that of the node's graph."""
        # The graph has continued on this host, so the counters of earlier hosts must not be restored again.
        self._earlier.pop(namespace, None)
        counters = self._unstored.pop(task_id, None)
        return [[self._invocation_name, namespace, counters]] if counters else []

    def writes(self, namespace: str) -> list[PendingWrite]:
        """Returns the writes that restore a graph's counters from earlier hosts. They belong to no graph node."""
        return [(NO_TASK, name, value) for name, value in self._earlier.get(namespace, {}).items()]


def without_shell(value: Any) -> Any:
    """Removes the shell process of ShellToolMiddleware from a `Send`, where LangGraph would try to serialize it."""
    if isinstance(value, list):
        return [without_shell(item) for item in value]
    if isinstance(value, Send) and isinstance(value.arg, dict) and isinstance(state := value.arg.get("state"), dict):
        value = copy.copy(value)
        value.arg = value.arg | {"state": {name: one for name, one in state.items() if name != _SHELL}}
    return value
