"""Stores what nodes and tools write into LangGraph's runtime context, the `context` object of `invoke`.

Checkpoints do not contain that object, and a new host skips finished nodes and tools, so their changes would be lost.
This module compares snapshots of the object, stores the differences, and applies them again on a new host.

A stored entry is JSON: `{"by": its node or tool, "beside": [others that may have written], "changes": [...]}`. If the
changes cannot be stored, `"lost"` has the reason instead. When several nodes or tools run at once, nobody knows which
one has written. So the run fails if the last entry has a `beside`: that node would run again, and write twice.

For example, the nodes `a` and `b` run in parallel, and one of them changes the object:

1. `a` ends, and stores the change with `"beside": ["node b"]`. If the host dies now, the run fails.
2. `b` ends, and stores an entry with no changes and an empty `beside`. Now a new host can restore the object.

LangGraph identifies each running node by a *namespace*: the path of nodes that leads to it, as in `outer:ID|inner:ID`,
where ID is a task id. A subgraph has the namespace of its node, and the outermost graph has "". An *operation* is one
change of the graph's stored state. This module only returns operations, and its callers store them.
"""

import json
import threading
import uuid
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, Protocol

from langchain_core.callbacks import BaseCallbackHandler
from langgraph.errors import GraphInterrupt

from .._api_types import JsonObject
from .._context._change_tracker import context_lost
from .._context._diff_application import apply_changes
from .._context._snapshot import snapshot
from .._context._snapshot_diff import changes_between
from .._context._values import Unstorable
from ._namespaces import node_namespace
from ._private_api import ERROR, INTERRUPT
from ._record_format import Operation, SerializedValue, StoredValue
from ._state_store import StateStore


class _Saver(Protocol):
    store: StateStore

    def dump(self, value: Any) -> SerializedValue: ...

    def load(self, stored: StoredValue) -> Any: ...


@dataclass(eq=False)
class _Work:
    """One execution of a node or of a tool."""

    title: str
    outer: "list[_Work]"
    """The nodes and tools inside which it runs."""
    call_id: str | None = None

    def unrelated_in(self, works: "set[_Work]") -> "set[_Work]":
        """Returns those of `works` that are neither this work nor inside it."""
        return {work for work in works if work is not self and self not in work.outer}


@dataclass
class _Watch:
    """Finds the changes of one context object by comparing snapshots."""

    context: object
    outer: list[_Work]
    """The nodes and tools around the graph that has got the object."""
    writers: set[_Work] = field(default_factory=set)
    """The nodes and tools that may have written, and have not ended."""

    def __post_init__(self) -> None:
        # `_seen` is the newest snapshot, and `_stored` is the one up to which the changes are stored.
        self._stored = self._seen = snapshot(self.context)

    def check_for_changes(self, running: set[_Work]) -> None:
        """Takes a snapshot. If the context has changed since the last one, all of `running` may have written."""
        before, self._seen = self._seen, snapshot(self.context)
        try:
            changed = bool(changes_between([before], self._seen))
        except Exception:  # the snapshots cannot be compared. `take_changes` reports that
            changed = True
        if changed:
            self.writers |= running

    def take_changes(self) -> JsonObject:
        """Returns the changes that are not stored yet."""
        before, self._stored = self._stored, self._seen
        try:
            return {"changes": changes_between([before], self._seen)}
        except Exception as error:  # the effects have happened, so this host goes on
            return {"lost": str(error) if isinstance(error, Unstorable) else f"it raised {type(error).__name__}"}


class RuntimeContexts(BaseCallbackHandler):
    """The context objects of one call of `invoke`. A graph inside a node can have its own. Any thread may call this.

    *Work* is one execution of a node or of a tool. `_running` has all work that runs now, and `_nodes` finds the work
    of a node by its namespace. Each context object has a `_Watch`, whose `writers` are the work that was running when
    the object changed. Whenever work begins or ends, a new snapshot updates the writers. When a writer ends, the
    changes so far are stored with it.
    """

    run_inline = True  # LangChain calls `on_chain_start` directly, and not in a thread of its executor

    def __init__(self, saver: _Saver, invocation: str) -> None:
        """`invocation` is the name of the call of `invoke`. A run can have several."""
        self.run_ids = [saver.store.execution.held_run.run_id]
        """The runs whose changes count. A context lasts for one run, and for those that continue it after a failure."""
        self._saver, self._invocation = saver, invocation
        self._lock = threading.RLock()
        self._watches: dict[str, _Watch] = {}  # by the namespace of the graph
        self._nodes: dict[str, _Work] = {}  # by namespace
        self._running: set[_Work] = set()

    def restore(self, namespace: str, context: object) -> None:
        """Applies the stored changes of the context of a graph, and begins to watch it."""
        with self._lock:
            if context is None or any(watch.context is context for watch in self._watches.values()):
                return  # a subgraph usually has the context of its outer graph, which is watched already
            changes = self._saver.store.state.context_changes
            stored = [one for run_id in self.run_ids for one in changes.get((run_id, self._invocation, namespace), ())]
            self._apply(context, stored)
            # With the `|`, the node that has this very namespace counts as enclosing, too.
            self._watches[namespace] = _Watch(context, self._enclosing_work(f"{namespace}|"))

    def apply_to_root(self, stored: Sequence[Any]) -> None:
        """Applies the stored changes of a tool to the context of the outermost graph. They are then stored as new ones.

        This is for a finished tool whose result is used again, after a rollback of the state has dropped its changes.
        """
        with self._lock:
            if watch := self._watches.get(""):
                self._apply(watch.context, stored)

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if namespace := node_namespace(details):
            with self._lock:
                work = _Work(f"node {details['name']}", self._enclosing_work(namespace))
                self._begin(self._nodes.setdefault(namespace, work))

    def end_node(self, task_id: str, writes: Sequence[tuple[str, Any]]) -> list[Operation]:
        """Records the end of a node, and returns the operations to store together with its writes."""
        with self._lock:
            namespace = next((namespace for namespace in self._nodes if namespace.endswith(task_id)), None)
            if namespace is None:
                return []
            # A node that has raised an interrupt or was cancelled runs again.
            cut_off = any(
                channel == INTERRUPT or (channel == ERROR and not isinstance(value, Exception))
                for channel, value in writes
            )
            return self._end(self._nodes.pop(namespace), cut_off=cut_off)

    def can_cut_off(self, namespaces: Sequence[str]) -> bool:
        """Returns whether a new host can restore the contexts if some nodes never end."""
        with self._lock:
            nodes = {self._nodes[namespace] for namespace in namespaces if namespace in self._nodes}
            if not nodes or not self._watches:
                return True
            self._check_for_changes()
            nothing_else_runs = self._running <= nodes
            may_have_written = any(nodes & watch.writers for watch in self._watches.values())
            return nothing_else_runs and not may_have_written

    @contextmanager
    def tool(self, name: str, call_id: str, namespace: str) -> Iterator[list[Operation]]:
        """Watches a tool. After its end, the list has operations that must be stored next, also after an exception."""
        operations: list[Operation] = []
        with self._lock:
            work = _Work(f"tool {name}", self._enclosing_work(f"{namespace}|"), call_id)
            self._begin(work)
        token = _enclosing_tools.set((*_enclosing_tools.get(), work))
        cut_off = False
        try:
            yield operations
        except BaseException as error:
            # A tool that has raised an interrupt or was cancelled runs again.
            cut_off = isinstance(error, GraphInterrupt) or not isinstance(error, Exception)
            raise
        finally:
            _enclosing_tools.reset(token)
            with self._lock:
                operations += self._end(work, cut_off=cut_off)

    def _apply(self, context: object, stored: Sequence[Any]) -> None:
        """Applies stored changes. If that is impossible, the run fails."""
        last_change: JsonObject = {}  # the last entry that has changed something. An error names its node or tool
        try:
            for value in stored:
                entry = json.loads(self._saver.load(value))
                # An entry without changes only updates who else may have written.
                is_empty = entry.get("changes") == []
                last_change = (last_change | {"beside": entry["beside"]}) if is_empty else entry
                if "lost" in entry:
                    raise Unstorable(entry["lost"])
                apply_changes(context, entry["changes"])
            if beside := last_change.get("beside"):
                raise Unstorable(f"the {beside[0]} ran at the same time, was cut off, and may have made a part of it")
        except Exception as error:
            raise self._saver.store.execution.fail(context_lost(last_change.get("by"), error)) from error

    def _enclosing_work(self, namespace: str) -> list[_Work]:
        """Returns the running tools and nodes that enclose a namespace."""
        return [
            *_enclosing_tools.get(),
            *(work for outer, work in self._nodes.items() if namespace.startswith(f"{outer}|")),
        ]

    def _begin(self, work: _Work) -> None:
        self._check_for_changes()
        self._running.add(work)

    def _check_for_changes(self) -> None:
        """Attributes new changes to the innermost running work. Work that waits for inner work does not write."""
        waiting = {outer for work in self._running for outer in work.outer}
        for watch in self._watches.values():
            watch.check_for_changes(self._running - waiting)

    def _end(self, work: _Work, *, cut_off: bool) -> list[Operation]:
        """Ends a node or a tool. It returns an operation for each context that this work may have changed."""
        self._check_for_changes()
        # All that was inside this work ends with it: inner nodes and tools, and the contexts of inner graphs.
        self._running = work.unrelated_in(self._running)
        self._watches = {namespace: watch for namespace, watch in self._watches.items() if work not in watch.outer}
        operations: list[Operation] = []
        for namespace, watch in self._watches.items():
            others = work.unrelated_in(watch.writers)
            may_have_written = others != watch.writers  # this work, or work inside it, is among the writers
            # Work that is cut off runs again, so its changes are not stored now, and it stays among the writers.
            if may_have_written and not cut_off:
                watch.writers = others
                entry = {"by": work.title, "beside": sorted(other.title for other in others), **watch.take_changes()}
                stored = self._saver.dump(json.dumps(entry))
                operations.append(["context", self._invocation, namespace, work.call_id, stored])
        return operations


# The tools inside which the current code runs, the outermost first.
_enclosing_tools: ContextVar[tuple[_Work, ...]] = ContextVar("runlog_context_tools", default=())
