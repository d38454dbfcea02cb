"""Names the runs before a whole state. They must still exist, although no turn reads their records.

Their ids would be half of the whole state of an old chat. But they are nearly those of the branch, which each turn
reads anyway. So a whole state has only a digest of the branch, and the differences.
"""

import hashlib
from collections.abc import Collection

from ..._api_types import JsonObject
from ..._cluster._run_reads import find_run
from ..._errors import RunlogError
from ..._steps._execution import Execution
from ._state_lineage import StateLineage, missing_run_error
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
    """Returns the runs before the whole state with which a history begins, if any. It raises if one is missing."""
    described = history.state.earlier_runs
    if not described:
        return []
    branch = execution.branch["runIds"][: described["count"]]
    if _digest_of(branch) != described["digest"]:  # only the links tell whether the state needs the deleted run
        lineage = await StateLineage.read_from(execution, None)
        return [run_id for chain in lineage.chains_before(history.changes[0].record) for run_id in chain]
    for run_id in described["siblings"]:
        await _check_run(execution, run_id)
    without_state = {*described["withoutState"]}
    return [*described["siblings"], *(run_id for run_id in branch if run_id not in without_state)]


async def _check_run(execution: Execution, run_id: str) -> None:
    held_run = execution.held_run
    try:
        run = await find_run(execution.nodes, run_id, retry_timeout=held_run.retry_timeout)
    except RunlogError as error:
        raise missing_run_error(run_id) if error.code == "run_deleted" else error from None
    if not run or run["threadId"] != held_run.thread_id:  # a forgotten id can be used again
        raise missing_run_error(run_id)


def _digest_of(run_ids: list[str]) -> str:
    return hashlib.sha256("\n".join(run_ids).encode()).hexdigest()
