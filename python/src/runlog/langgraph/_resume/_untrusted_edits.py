"""Keeps a browser from choosing the arguments of a tool through an edit.

An approval lets its sender run the call that the model has made. An edit lets it run any call of that tool.
"""

from ..._cluster._run_reads import has_trusted_edits
from ..._decisions import untrusted_edit_error
from .._state._state_store import StateStore


async def check_senders_of_edits(store: StateStore) -> None:
    """Fails the run if HumanInTheLoopMiddleware would get an edit that the node has not marked as trusted."""
    execution = store.execution
    edited = store.run_decisions.with_edits(store.resume_values())
    if not edited or await has_trusted_edits(execution.nodes, execution.held_run.first_run_id):
        return
    raise execution.fail(untrusted_edit_error(edited[0]))
