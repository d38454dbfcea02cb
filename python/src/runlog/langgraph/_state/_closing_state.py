"""Stores the whole state at the end of a run that has resumed an interrupt, and has paused again.

A graph that takes each message through `interrupt()` never begins a new turn, so it would never get a whole state. A
resumed run cannot begin with one either: if it fails, the state must be rolled back to the run before it. So it adds a
*closing state* after its last record with operations, here the second:

    {"statePart": TEXT}                                          only if it is too large for one record
    {"closingState": TEXT, "parts": 1, "dueAt": 9000, "count": 2}

The run itself ignores this record. If the run does not fail, the next run reads it instead of all earlier records:

    {"step": "%graph#1", "value": TEXT, "after": ["r9", 3], "stateIn": "r9"}

That link counts the closing state as one more record.
"""

from collections.abc import Callable
from typing import Any

from ..._api_types import JsonObject
from ._graph_state import GraphState
from ._record_format import Operation, StoredValue
from ._state_rollback_history import StateHistory
from ._whole_state import whole_state_operation, with_references


def closing_operations(
    history: StateHistory, run_id: str, thread_id: str, load: Callable[[StoredValue], Any], facts: JsonObject
) -> list[Operation] | None:
    """Returns the state at the run's last outermost checkpoint, and what the paused nodes have done since.

    It returns None if the next run needs more than this run's records: the paused nodes have begun in an earlier run,
    or the effects of a failed run are not settled.
    """
    operations = [(change.run_id, operation) for change in history.changes for operation in change.operations]
    checkpoints = [
        index
        for index, (writer, operation) in enumerate(operations)
        if writer == run_id and operation[:3] == ["checkpoint", thread_id, ""]
    ]
    if not checkpoints:
        return None
    before, since = operations[: checkpoints[-1] + 1], operations[checkpoints[-1] + 1 :]
    at_checkpoint = GraphState()
    for writer, operation in before:
        at_checkpoint.apply(operation, writer)
    if at_checkpoint.effects or at_checkpoint.rolled_back_messages:
        return None
    invocations = [operation for writer, operation in before if writer == run_id and operation[0] == "invoke"]
    return [
        whole_state_operation(at_checkpoint, history.format, load, facts),
        *invocations,
        *(_for_any_format(operation, history) for _, operation in since),
    ]


def _for_any_format(operation: Operation, history: StateHistory) -> Operation:
    """Returns an operation whose values stay valid in the format of the closing state."""
    match operation:
        case ["tool_pause" | "tool_result" | "context", *_, value]:
            return [*operation[:-1], history.format.reference(value)]
    return next(with_references([operation], history.format), operation)
