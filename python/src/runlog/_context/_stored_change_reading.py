"""Reads what the earlier runs of a branch have changed in a framework's context object.

The record of each tool has its changes. A run that carries the context on (a "lasting" context) begins with the step
`%context`, whose value is a checkpoint: it merges all changes before it. So if the runs `r1` and `r2` both have that
step, `r3` reads only `r2`: its checkpoint, and then the changes of its tools.
"""

from collections.abc import Iterator
from typing import NamedTuple

from .._api_types import JsonObject
from .._cluster._step_record_reads import read_step_records
from .._errors import RunlogError
from .._events import object_in
from .._records._scope_history import name_of
from .._steps._execution import Execution

CONTEXT_STEP = "%context"


class StoredChanges(NamedTuple):
    """The changes that one step has stored: a tool, or the step `%context`."""

    run_id: str
    stored: JsonObject
    is_required: bool = True
    """Whether the run fails if they cannot be applied.

    It is False for changes from a run without a lasting context, which may belong to another object.
    """

    @property
    def writer(self) -> str:
        """Names the author of the changes in an error message. A checkpoint has no single tool, so it is `chat`."""
        return f"tool {self.stored['tool']} of run {self.run_id}" if "tool" in self.stored else "chat"


async def read_stored_changes(execution: Execution) -> list[StoredChanges]:
    """Returns the newest checkpoint and the changes of the tools after it, the oldest first."""
    changes: list[StoredChanges] = []
    for run_id in reversed(await _runs_to_read(execution)):
        records = await _read_records(execution, run_id)
        checkpoint = _checkpoint_in(records)
        changes[:0] = _changes_of_tools(run_id, records, has_checkpoint=checkpoint is not None)
        if checkpoint is not None:
            return [StoredChanges(run_id, checkpoint), *changes]
    return changes


async def _runs_to_read(execution: Execution) -> list[str]:
    held_run = execution.held_run
    await execution.read_branch_runs()
    run_ids: list[str] = execution.branch["runIds"]
    # Leave out this run, and the failed runs that it retries. The records of a retry include theirs.
    if held_run.first_run_id in run_ids:
        run_ids = run_ids[: run_ids.index(held_run.first_run_id)]
    # One step `%context` is running now. A second one means that this run has loaded another object before.
    has_loaded_before = sum(map(_is_context_step, execution.journal.attempt_counts)) > 1
    return [*run_ids, held_run.run_id] if has_loaded_before else run_ids


async def _read_records(execution: Execution, run_id: str) -> list[JsonObject]:
    nodes, held_run = execution.nodes, execution.held_run
    try:
        read = await read_step_records(nodes, run_id, retry_timeout=held_run.retry_timeout)
    except RunlogError as error:
        if error.code in ("run_not_found", "run_deleted"):
            return []
        raise
    retried = [stored["event"] for stored in read.retried]
    return retried + [record for _offset, _epoch, _time, record in read.rows]


def _checkpoint_in(records: list[JsonObject]) -> JsonObject | None:
    """Returns the value of a run's first finished step `%context`."""
    values = (record["value"] for record in records if _is_context_step(name_of(record)) and "value" in record)
    return next(values, None)


def _is_context_step(name: str) -> bool:
    return name.rpartition("/")[2].startswith(f"{CONTEXT_STEP}#")


def _changes_of_tools(run_id: str, records: list[JsonObject], *, has_checkpoint: bool) -> Iterator[StoredChanges]:
    for record in records:
        stored = object_in(record, "context")
        if stored.get("lasts"):  # the tool had a lasting context
            yield StoredChanges(run_id, stored)
        # A run without a checkpoint can be from before the context became lasting, so its changes are tried, too. But
        # an agent that runs inside another one (`%agent:…`) can have a context of its own.
        elif stored and not has_checkpoint and "%agent:" not in name_of(record):
            yield StoredChanges(run_id, stored, is_required=False)
