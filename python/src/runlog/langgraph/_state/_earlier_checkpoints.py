"""Adds the checkpoints from before the newest whole state to a state, for `aget_state_history` and for old ids."""

from ..._steps._execution import Execution
from ._graph_state import GraphState
from ._state_lineage import StateLineage
from ._state_rollback_history import StateHistory
from ._whole_state import with_references


async def add_earlier_checkpoints(execution: Execution, newest: StateHistory) -> None:
    """Reads all records of the thread. Each history reaches from one whole state to the next."""
    lineage = await StateLineage.read_from(execution, None)
    histories = [newest]
    for chain in await lineage.chains_before(newest.changes[0].record):
        histories.insert(0, StateHistory())
        for run_id, records in chain.items():
            for record in records:
                histories[0].add(run_id, record)

    merged = GraphState()
    for history in histories:
        for change in history.changes:
            for operation in with_references(change.operations, history.format):
                merged.apply(operation, change.run_id)
    state = newest.state
    state.checkpoints, state.writes, state.paused_in = merged.checkpoints, merged.writes, merged.paused_in
    state.lacks_earlier_checkpoints = False
