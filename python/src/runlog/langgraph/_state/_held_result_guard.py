"""Keeps a host of level 18 from continuing a graph while a tool's result is held back from readers.

Such a host would take the result in the state as published. But it diverges before it runs the graph if the newest
checkpoint has a pending write for a node that the graph lacks. So each checkpoint at which a result is held gets such a
write, the *guard*. It has no effect after the next checkpoint.
"""

from ..._events import HELD_GUARD
from ..._steps._execution import Execution
from .._namespaces import OUTERMOST
from ._commit_batch import CommitBatch
from ._graph_state import GraphState
from ._record_format import Operation, SerializedValue

_WRITE = [0, f"branch:to:{HELD_GUARD}", SerializedValue("null", b"")]


class HeldResultGuard:
    """Adds the guards of one host."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._guarded_checkpoint: str | None = None

    def add_to(self, commit: CommitBatch, state: GraphState) -> None:
        """Adds a guard to the next append, if a result is still held after it."""
        if not (held := self._execution.journal.held_results):
            return
        published = {event["toolCallId"] for event in commit.events if event["type"] == "TOOL_CALL_RESULT"}
        graph = [self._execution.held_run.thread_id, OUTERMOST]
        new_ids = [operation[3] for operation in commit.operations if operation[:3] == ["checkpoint", *graph]]
        checkpoint_id = new_ids[-1] if new_ids else state.newest_checkpoint(*graph)
        if checkpoint_id != self._guarded_checkpoint and not published.issuperset(held):
            commit.operations.append(["writes", *graph, checkpoint_id, HELD_GUARD, [_WRITE]])
            self._guarded_checkpoint = checkpoint_id


def is_guard(operation: Operation) -> bool:
    """Reports whether an operation is a guard, which must stay out of the state."""
    return bool(operation[0] == "writes" and operation[4] == HELD_GUARD)
