"""Stores the whole state of a graph from time to time, so that later turns need not read the records before it.

A *whole state* shares a record with the input checkpoint of a new turn. The turn before it is then over, so the state
needs only the newest checkpoints, and the facts that outlast a turn. Its texts begin a new `RecordFormat`:

    {"statePart": TEXT}                                             only if it is too large for one record
    {"step": "%graph#1", "value": WHOLE_STATE_MARK, "state": TEXT, "parts": 1, "dueAt": 9000}
    ...
    {"step": "%graph#1", "value": TEXT, "stateIn": "r9"}            a later run, if `r9` has the whole state

Parts count only together with the record that follows them, so a host can die between them.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from ..._api_types import JsonObject
from ._graph_state import GraphState
from ._record_format import Operation, RecordFormat, SerializedValue, StoredValue

MIN_RUNS = 8
"""At least so many runs lie between two whole states. A shorter chat gets none."""

WHOLE_STATE_MARK = RecordFormat().encode('[["whole_state"]]')
"""What a record with a whole state has in the place of its operations. The state is in another field."""


class Costs(NamedTuple):
    """What a turn reads: a whole state, and the runs and records from there on, in all branches."""

    state_bytes: int
    runs: int
    record_bytes: int
    due_at: int
    """The `record_bytes` at which the next whole state is due."""


def is_due(costs: Costs) -> bool:
    """Reports whether the records since the last whole state have become costly to read."""
    return costs.runs >= MIN_RUNS and costs.record_bytes >= costs.due_at


def next_due_at(before: Costs, state_bytes: int) -> int:
    """Returns the bytes of records at which the next whole state will have twice as many, if the state grows as before.

    So the stored bytes stay linear in the length of the chat.
    """
    growth = min(max((state_bytes - before.state_bytes) / before.record_bytes, 0), 1)
    return round(state_bytes / (2 - growth))


def whole_state_operation(
    state: GraphState, format: RecordFormat, load: Callable[[StoredValue], Any], facts: JsonObject
) -> Operation:
    """Returns the operation that restores a state. `facts` has what the state itself lacks."""
    operations: list[Operation] = []
    kept = _graphs_that_can_continue(state, load)
    for (thread, namespace), id in kept.items():
        saved = state.checkpoints[thread, namespace][id]
        operations.append(["checkpoint", thread, namespace, id, saved.parent_id, saved.body, saved.values])
        for (task_id, index), (channel, value) in state.writes.get((thread, namespace, id), {}).items():
            operations.append(["writes", thread, namespace, id, task_id, [[index, channel, value]]])
    operations = [*with_references(operations, format)]
    for (namespace, channel), (last_id, messages) in state.rolled_back_messages.items():
        if any(namespace == kept_namespace for _, kept_namespace in kept):
            operations.append(["untold", namespace, channel, last_id, format.reference(messages)])

    facts = facts | {
        "deletedThreads": [*state.deleted_threads],
        "given": [*state.given_messages],
        "raisedIn": state.last_raising_run,
        "superseded": [*state.superseded_interrupts],
        "pausedIn": [[*graph, run_id] for graph, run_id in state.paused_in.items() if graph in kept],
    }
    # The facts grow with the chat. As a value, they can be spread over several records.
    return ["whole_state", operations, SerializedValue("json", json.dumps(facts, separators=(",", ":")).encode())]


def decode_whole_state(texts: Sequence[str]) -> tuple[RecordFormat, list[Operation]]:
    """Returns the format of the records after a whole state, and the operations of its own record."""
    format = RecordFormat()
    [name, restoring, facts], *later = (operation for text in texts for operation in format.decode(text))
    return format, [[name, restoring, format.join_json(facts)], *later]


def with_references(operations: Sequence[Operation], format: RecordFormat) -> Iterator[Operation]:
    """Yields those operations that make up LangGraph's checkpoints, with values that are valid in any format."""
    for operation in operations:
        match operation:
            case ["checkpoint", *ids, body, values]:
                references = {channel: format.reference(value) for channel, value in values.items()}
                yield ["checkpoint", *ids, format.reference(body), references]
            case ["writes", *ids, writes]:
                yield ["writes", *ids, [[index, channel, format.reference(value)] for index, channel, value in writes]]
            case ["delete_thread", _]:
                yield operation


def _graphs_that_can_continue(state: GraphState, load: Callable[[StoredValue], Any]) -> dict[tuple[str, str], str]:
    """Returns the newest checkpoint of the outer graphs, and of the subgraphs that have a memory or are unfinished."""
    kept = {}
    for thread, namespace in state.checkpoints:
        # The namespace of a subgraph without a memory has the id of its task, after a colon.
        if ":" not in namespace and (id := state.newest_checkpoint(thread, namespace)):
            kept[thread, namespace] = id
    for thread in {thread for thread, namespace in state.checkpoints if ":" in namespace}:
        kept |= {(thread, namespace): id for namespace, id in state.unfinished(thread, load)}
    return kept
