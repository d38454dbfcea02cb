"""Stores what nodes and tools write into LangGraph's runtime context, the `context` object of `invoke`.

For example, a node sets `context.user = "Ann"` and ends. Then the host dies. Checkpoints lack that object, and the new
host skips the finished node, so the change would be lost. Therefore:

1. Whenever a node or a tool begins or ends, a `ContextWatch` checks whether the object has changed.
2. The end of a node or a tool returns an operation with the changes, which the caller stores with its result.
3. On the new host, `restore` makes the stored changes again.

A *namespace* is the path of a running node, such as `outer:TASK_ID|inner:TASK_ID`. A subgraph has that of its node.
"""

import json
import threading
import uuid
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Protocol

from langchain_core.callbacks import BaseCallbackHandler
from langgraph.errors import GraphInterrupt

from .._namespaces import OUTERMOST, node_namespace
from .._private_api import ERROR, INTERRUPT
from ._context_watch import ContextWatch, Work, apply_entries
from ._record_format import Operation, SerializedValue, StoredValue
from ._state_store import StateStore

# The tools inside which the current code runs, the outermost first.
_enclosing_tools: ContextVar[tuple[Work, ...]] = ContextVar("runlog_context_tools", default=())


class _Saver(Protocol):
    store: StateStore

    def dump(self, value: Any) -> SerializedValue: ...

    def load(self, stored: StoredValue) -> Any: ...


class RuntimeContexts(BaseCallbackHandler):
    """The context objects of one call of `invoke`. A graph inside a node can have its own. Any thread may call this."""

    run_inline = True  # LangChain calls `on_chain_start` directly, and not in a thread of its executor

    def __init__(self, saver: _Saver, invocation_name: str) -> None:
        self.run_ids = [saver.store.execution.held_run.run_id]
        """The runs whose changes count. A context lasts for one run, and for those that continue it after a failure.

        `Invocation` replaces the list if this run resumes interrupts.
        """
        self._saver, self._invocation_name = saver, invocation_name
        self._lock = threading.RLock()
        self._watches: dict[str, ContextWatch] = {}  # by the namespace of the graph
        self._nodes: dict[str, Work] = {}  # by namespace
        self._running: set[Work] = set()

    def restore(self, namespace: str, context: object) -> None:
        """Applies the stored changes of the context of a graph, and begins to watch it."""
        with self._lock:
            if context is None or any(watch.context is context for watch in self._watches.values()):
                return  # a subgraph usually has the context of its outer graph, which is watched already
            by_run = self._saver.store.state.context_changes
            stored = [
                one for run_id in self.run_ids for one in by_run.get((run_id, self._invocation_name, namespace), ())
            ]
            self._apply(context, stored)
            self._watches[namespace] = ContextWatch(context, self._work_around_code_of(namespace))

    def apply_to_root(self, stored: Sequence[Any]) -> None:
        """Repeats the changes of a failed run's tool in the outermost graph's context. They then count as new ones."""
        with self._lock:
            if watch := self._watches.get(OUTERMOST):
                self._apply(watch.context, stored)

    def _apply(self, context: object, stored: Sequence[Any]) -> None:
        entries = (json.loads(self._saver.load(value)) for value in stored)
        apply_entries(self._saver.store.execution, context, entries)

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if namespace := node_namespace(details):
            with self._lock:
                work = Work(f"node {details['name']}", self._work_around_node(namespace))
                self._begin(self._nodes.setdefault(namespace, work))

    def end_node(self, task_id: str, writes: Sequence[tuple[str, Any]]) -> list[Operation]:
        """Records the end of a node, and returns the operations to store together with its writes."""
        with self._lock:
            namespace = next((namespace for namespace in self._nodes if namespace.endswith(task_id)), None)
            if namespace is None:
                return []
            is_paused = any(channel == INTERRUPT for channel, _ in writes)
            is_cancelled = any(channel == ERROR and not isinstance(value, Exception) for channel, value in writes)
            return self._end(self._nodes.pop(namespace), runs_again=is_paused or is_cancelled)

    def can_cut_off(self, namespaces: Sequence[str]) -> bool:
        """Returns whether a new host can restore the contexts if some nodes never end."""
        with self._lock:
            nodes = {self._nodes[namespace] for namespace in namespaces if namespace in self._nodes}
            if not nodes or not self._watches:
                return True
            self._check_for_changes()
            nothing_else_runs = self._running <= nodes  # a later write would count as possibly theirs, too
            may_have_written = any(nodes & watch.writers for watch in self._watches.values())
            return nothing_else_runs and not may_have_written

    @contextmanager
    def tool(self, name: str, call_id: str, namespace: str) -> Iterator[list[Operation]]:
        """Watches a tool. After its end, the list has operations that must be stored next, also after an exception."""
        operations: list[Operation] = []
        with self._lock:
            work = Work(f"tool {name}", self._work_around_code_of(namespace), call_id)
            self._begin(work)
        token = _enclosing_tools.set((*_enclosing_tools.get(), work))
        runs_again = False
        try:
            yield operations
        except BaseException as error:
            is_cancel = not isinstance(error, Exception)
            runs_again = isinstance(error, GraphInterrupt) or is_cancel
            raise
        finally:
            _enclosing_tools.reset(token)
            with self._lock:
                operations += self._end(work, runs_again=runs_again)

    def _work_around_node(self, namespace: str) -> list[Work]:
        return [
            *_enclosing_tools.get(),
            *(work for outer, work in self._nodes.items() if namespace.startswith(f"{outer}|")),
        ]

    def _work_around_code_of(self, namespace: str) -> list[Work]:
        """Like `_work_around_node`, but with the node itself."""
        return self._work_around_node(f"{namespace}|")

    def _begin(self, work: Work) -> None:
        self._check_for_changes()
        self._running.add(work)

    def _end(self, work: Work, *, runs_again: bool) -> list[Operation]:
        """Ends a node or a tool. It returns an operation for each context that this work may have changed."""
        self._check_for_changes()
        # All that was inside this work ends with it: inner nodes and tools, and the contexts of inner graphs.
        self._running = work.unrelated_in(self._running)
        self._watches = {namespace: watch for namespace, watch in self._watches.items() if work not in watch.outer}
        if runs_again:
            return []  # its changes must not be stored, and it still counts as a possible writer
        operations: list[Operation] = []
        for namespace, watch in self._watches.items():
            # An entry has the changes since the last entry, and names the other work that may have made them.
            if entry := watch.take_entry(work):
                stored = self._saver.dump(json.dumps(entry))
                operations.append(["context", self._invocation_name, namespace, work.call_id, stored])
        return operations

    def _check_for_changes(self) -> None:
        """Attributes new changes to the innermost running work. Work that waits for inner work does not write."""
        waiting = {outer for work in self._running for outer in work.outer}
        for watch in self._watches.values():
            watch.check_for_changes(self._running - waiting)
