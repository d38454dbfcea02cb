"""Lets a drain, the graceful stop of a host, end a graph at a point where a new host loses no work.

A drain waits for everything that has begun in `execution.drain_gate`. This module registers each running node there,
and holds new nodes back. To *cut off* a node means to stop waiting for it, so that a new host runs it again.

A *namespace* is LangGraph's path of a node, such as `outer:TASK_ID|inner:TASK_ID`. The node `outer` is *around* this
namespace.

`held_run.probe` only tells test tools, such as the crash test, what a node does. It has no effect on the drain.
"""

import asyncio
import re
import uuid
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler

from .._steps._execution import Execution
from ._namespaces import node_namespace
from ._runtime_context import RuntimeContexts


class DrainHandler(BaseCallbackHandler):
    """For a drain, a node is a step: a running node finishes and is stored, and no new node begins.

    A node can contain a whole agent, as a subgraph or as steps. The drain may cut such a node off, because the inner
    work is stored. But a new host runs the node again from its start. So a node must finish if its own code has called
    a model or a tool.
    """

    run_inline = True

    def __init__(self, execution: Execution, contexts: RuntimeContexts, stored_graphs: set[str]) -> None:
        """`stored_graphs` has the namespaces of the graphs that use the run's checkpointer."""
        self._execution, self._contexts, self._stored_graphs = execution, contexts, stored_graphs
        # By the namespace of each running node: whether it has called a model or a tool, and so cannot be cut off.
        self._must_finish: dict[str, bool] = {}
        self._namespaces: dict[uuid.UUID, str] = {}  # of the nodes that have not returned, by LangChain's run id

    async def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        """Holds a new node back during a drain. Otherwise it records that the node runs.

        It skips the nodes of a graph that has no checkpoints or runs in another OS thread. The node around that graph
        stands for them.
        """
        namespace = node_namespace(details)
        if not namespace or asyncio.get_running_loop() is not self._execution.held_run.loop:
            return
        # LangGraph ends the path of a `@task` of its functional API with True.
        is_task = details["metadata"].get("langgraph_path", [None])[-1] is True
        graph = namespace.rpartition("|")[0]
        if not is_task and graph not in self._stored_graphs:
            return
        # During a drain, the node waits here if the nodes around its graph can be cut off. If they must finish, it
        # begins, because they need it.
        await self._execution.wait_until_step_may_begin(lambda: self.cut_off(graph))
        self._must_finish[namespace] = False
        self._namespaces[run_id] = namespace
        self._execution.drain_gate.begin(namespace)
        self._execution.held_run.probe.node("before", namespace)

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        # The node has returned, but the drain still waits for it until `writes_stored`.
        if namespace := self._namespaces.pop(run_id, None):
            self._execution.held_run.probe.node("after", namespace)

    async def on_chain_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        if namespace := self._namespaces.pop(run_id, None):
            self._end(namespace)

    def on_chat_model_start(self, serialized: Any, messages: Any, **details: Any) -> None:
        self.let_finish((details.get("metadata") or {}).get("langgraph_checkpoint_ns", ""))

    on_llm_start = on_chat_model_start  # type: ignore[assignment]

    def let_finish(self, namespace: str) -> None:
        """Makes a drain wait for the end of the innermost node around a namespace. Any thread may call this."""
        if around := self._nodes_around(namespace):
            innermost = max(around, key=len)
            self._must_finish[innermost] = True

    def cut_off(self, namespace: str) -> bool:
        """Tells the drain not to wait for the nodes around a namespace. It returns False if they must finish."""
        if not self.can_cut_off(namespace):
            return False
        for node in self._nodes_around(namespace):
            self._execution.drain_gate.end(node)
        return True

    def can_cut_off(self, namespace: str) -> bool:
        """Reports whether a new host can run the nodes around a namespace again without repeating their work.

        The new host must also be able to restore the graph's runtime context, which these nodes may have changed.
        """
        around = self._nodes_around(namespace)
        if namespace and not around:
            # No running node fits the namespace. That happens in Python 3.10, where LangGraph does not know in which
            # async node it is. Any node could then be around it, so a cut-off is safe only if no node runs at all.
            return not self._must_finish
        return not any(self._must_finish.get(node) for node in around) and self._contexts.can_cut_off(around)

    def encloses(self, node: object, namespace: str) -> bool:
        """Reports whether a running node is around a namespace. For an unknown namespace, every running node counts."""
        return node in (self._nodes_around(namespace) or self._must_finish)

    def writes_stored(self, task_id: str) -> None:
        """Ends the drain's wait for the node with this task id, because its writes are stored.

        An empty id matches all nodes. `invoke` passes it when the graph has ended.
        """
        for namespace in [*self._must_finish]:
            if namespace.endswith(task_id):
                self._end(namespace)
                if task_id:
                    self._execution.held_run.probe.node("stored", namespace)

    def _end(self, namespace: str) -> None:
        self._must_finish.pop(namespace, None)
        self._execution.drain_gate.end(namespace)

    def _nodes_around(self, namespace: str) -> list[str]:
        """Returns the running nodes around a namespace.

        The namespace of a subgraph with `checkpointer=True` lacks the ids of the tasks around it.

        So the running node `outer:1` is around both `outer:1|inner:2` and `outer|inner:2`. A node is also around
        itself.
        """
        around = []
        for node in [*self._must_finish]:
            without_task_ids = re.sub(r":[^|]*", "", node)
            if f"{namespace}|".startswith((f"{node}|", without_task_ids + "|")):
                around.append(node)
        return around
