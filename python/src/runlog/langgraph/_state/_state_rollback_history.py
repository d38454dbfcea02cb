"""Keeps the step records from which a graph's state is computed, so that the state can be rolled back.

Most operations in a record change the state (see `GraphState.apply`). Two change the history itself. They are used if a
person changes a decision after a failed run:

- `take_back` rolls the history back to the end of a run.
- `bring_back` undoes a rollback: it restores the history that ended with a run.

For example, the history has the records of the runs `r1 r2`:

    run    operation        changes     before_rollback
    r3     take_back r1     r1 r3       {r2: r1 r2}
    r4     bring_back r2    r1 r2 r4    {r3: r1 r3}
"""

from typing import NamedTuple

from ..._api_types import JsonObject
from ._graph_state import GraphState
from ._record_decoder import RecordDecoder
from ._record_format import Operation, RecordFormat
from ._state_lineage import whole_state_texts


class Change(NamedTuple):
    """One entry of the history: a step record, and the decoded operations in it."""

    run_id: str
    record: JsonObject
    operations: list[Operation]


class StateHistory:
    """A list of changes, and the state that results from them. It begins anew at a whole state."""

    def __init__(self, decoder: RecordDecoder | None = None) -> None:
        self.decoder = decoder or RecordDecoder()
        self.state = GraphState()
        self.changes: list[Change] = []
        """The oldest comes first."""
        self.before_rollback: dict[str, list[Change]] = {}
        """The lists of changes that were rolled back or replaced, by the id of their last run."""

    @property
    def format(self) -> RecordFormat:
        """Has the values of the operations."""
        return self.decoder.format

    def add(self, run_id: str, record: JsonObject) -> None:
        """Adds a stored record, and applies its operations."""
        if whole_state_texts(record):
            self.state, self.changes, self.before_rollback = GraphState(), [], {}
        operations = self.decoder.decode(record)
        # A change of the history is the first operation of its record. If a case matches, it sets `operations` to the
        # remaining ones.
        match operations:
            case [["take_back", last_run], *operations]:
                end = max(index for index, change in enumerate(self.changes) if change.run_id == last_run) + 1
                self._switch_to(self.changes[:end])
            case [["bring_back", last_run], *operations]:
                self._switch_to(self.before_rollback.pop(last_run))
        self.changes.append(Change(run_id, record, operations))
        for operation in operations:
            self.state.apply(operation, run_id)

    def state_before(self, index: int) -> GraphState:
        """Computes the state as it was before `changes[index]`."""
        state = GraphState()
        for change in self.changes[:index]:
            for operation in change.operations:
                state.apply(operation, change.run_id)
        return state

    def _switch_to(self, changes: list[Change]) -> None:
        """Replaces the history, and computes its state. It keeps the old history for a later `bring_back`."""
        self.before_rollback[self.changes[-1].run_id] = self.changes
        self.changes = changes
        self.state = self.state_before(len(changes))
