"""Names the runs before a whole state. No turn reads their records, but a deletion of one fails later turns.

Their ids would be half of the whole state of an old chat. But they are nearly those of the branch, which each turn
reads anyway. So a whole state has only a digest of the branch, and the differences.
"""

import hashlib
from collections.abc import Collection
from itertools import takewhile

from ..._api_types import JsonObject
from ..._steps._execution import Execution
from ._state_lineage import StateLineage, missing_run_error, was_deleted
from ._state_rollback_history import StateHistory


def describe_runs(execution: Execution, run_ids: Collection[str]) -> JsonObject:
    """Returns the stored form of the runs on which this run builds."""
    branch = execution.branch["runIds"][:-1]
    in_branch = {*branch}
    return {
        "count": len(branch),
        "digest": _digest_of(branch),
        "withoutState": [run_id for run_id in branch if run_id not in run_ids],
        "siblings": [run_id for run_id in run_ids if run_id not in in_branch],
    }


async def read_earlier_runs(execution: Execution, history: StateHistory) -> list[str]:
    """Returns the runs before the whole state with which a history begins, if any. It raises if one was deleted."""
    described = history.state.earlier_runs
    if not described:
        return []
    branch, first = execution.branch["runIds"], history.changes[0]
    earlier = branch[: described["count"]]
    if _digest_of(earlier) != described["digest"]:  # only the links tell whether the state builds on the missing run
        lineage = await StateLineage.read_from(execution, None)
        await lineage.chains_before(first.record)
        earlier = [*takewhile(lambda run_id: run_id != first.run_id, branch[:-1])]
    for run_id in described["siblings"]:
        if await was_deleted(execution, run_id):
            raise missing_run_error(run_id)
    without_state = {*described["withoutState"]}
    return [*described["siblings"], *(run_id for run_id in earlier if run_id not in without_state)]


def _digest_of(run_ids: list[str]) -> str:
    return hashlib.sha256("\n".join(run_ids).encode()).hexdigest()
