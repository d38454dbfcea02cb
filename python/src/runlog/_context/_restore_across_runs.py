"""Carries a context object from one run of a conversation to the next (the option `start_with_last_context`).

A context object is the mutable state that a framework passes to its tools. The record of each tool stores what the
tool has changed in it (see `_change_tracker.py`). Each run gets a fresh object from the program, so the changes of the
earlier runs on its branch must be applied to that object. Such a context is called "lasting".

The step `%context` does that before the framework starts. Its value merges all changes so far into one list. That
value serves as a checkpoint: the next run reads only it, and the records of the tools after it.
"""

import asyncio
from collections.abc import Iterator
from typing import NamedTuple

from .._api_types import JsonObject
from .._cluster._nodes import logger
from .._cluster._step_record_reads import read_step_records
from .._errors import RunlogError
from .._events import object_in
from .._records._scope_history import name_of
from .._step import Step
from .._steps._execution import Execution
from .._steps._function_step import StepOptions, perform
from ._change_tracker import change_tracker_of, check_size, context_lost
from ._diff_application import carry_changes
from ._snapshot import snapshot
from ._snapshot_diff import Change, changes_between, mark_as_changed
from ._values import Unstorable

_STEP = "%context"
# How the names of the steps begin that a framework's `invoke` calls after `%context`.
_STEPS_OF_INVOKE = ("model#", "tool:", "%guardrail:")


class _StoredChanges(NamedTuple):
    """The changes that one step has stored: a tool, or the step `%context`."""

    run_id: str
    stored: JsonObject
    is_required: bool = True
    """Whether the run fails if they cannot be applied.

    It is False for changes from a run without a lasting context, which may belong to another object.
    """

    @property
    def writer(self) -> str:
        """Names the author of the changes in an error message."""
        return f"tool {self.stored['tool']} of run {self.run_id}" if "tool" in self.stored else "chat"


class LastingContexts:
    """The context objects of one run that begin as the branch has left them."""

    def __init__(self, execution: Execution) -> None:
        self._execution, self._lock = execution, asyncio.Lock()
        self._loaded: set[int] = set()  # the change trackers hold these objects, so their ids stay in use

    async def load(self, context: object) -> bool:
        """Applies the changes of the branch to an object, once. Returns False if the run has begun without them."""
        tracker = change_tracker_of(self._execution, context)
        async with self._lock:
            if id(context) not in self._loaded and not self._has_begun_without():
                if tracker.has_changed:
                    raise ValueError("a tool has changed this context. Give start_with_last_context to each invoke")
                await self._perform(context)
                tracker.persists_across_runs = True
            self._loaded.add(id(context))
        return tracker.persists_across_runs

    def _has_begun_without(self) -> bool:
        """Returns whether an earlier host has called the framework's steps without calling `%context` first.

        That happens if a deploy turns the option on in the middle of a run. This host must then skip the step, too.
        """
        scopes = self._execution.scopes
        names = (name.rpartition("/")[2] for name in scopes.order().recorded)
        # `is_next` is False if the replay has recorded steps left, and `%context` is not among them.
        return not scopes.is_next(_STEP) and any(name.startswith(_STEPS_OF_INVOKE) for name in names)

    async def _perform(self, context: object) -> None:
        """Performs the step `%context`. If another host has finished it, this applies its stored value."""

        async def merge(_: Step) -> JsonObject:
            return {"changes": self._merge(context, await self._read())}

        def restore(record: JsonObject) -> None:
            if "value" in record:
                self._apply(context, _StoredChanges(self._execution.held_run.run_id, record["value"]))

        await perform(self._execution, _STEP, merge, StepOptions(recall=restore))

    def _merge(self, context: object, changes: list[_StoredChanges]) -> list[Change]:
        """Applies the changes, and returns one list that has the same effect.

        1. Take a snapshot of the fresh object.
        2. Apply each stored change, and mark the parts that it sets as changed in that snapshot.
        3. Compare the snapshot with the object.

        For example, the fresh object has `count = 0`. One tool has set it to 1, and a later one to 0 again. Because of
        the mark, the result still sets `count = 0`. So that value also holds in a run whose fresh object has another
        one.
        """
        fresh = snapshot(context)
        for change in changes:
            if self._apply(context, change):
                mark_as_changed(fresh, change.stored["changes"])
        try:
            return check_size(changes_between([fresh], snapshot(context), whole_lists=True))
        except Unstorable as error:
            raise self._execution.fail(context_lost("chat", error)) from error

    def _apply(self, context: object, change: _StoredChanges) -> bool:
        """Returns whether the change was applied. If a required one cannot be applied, the run fails."""
        run_id = self._execution.held_run.run_id
        try:
            if "changes" not in change.stored:
                raise Unstorable(change.stored.get("lost", "it has an unknown form"))
            if not carry_changes(context, change.stored["changes"]):
                logger.warning("run %s: the context lacks an object that a tool has used. That change ends", run_id)
        except Exception as error:
            lost = context_lost(change.writer, error)
            if change.is_required:
                raise self._execution.fail(lost) from error
            logger.warning("run %s: %s", run_id, lost.detail)
            return False
        return True

    async def _read(self) -> list[_StoredChanges]:
        """Returns the newest value of `%context` and the changes of the tools after it, the oldest first.

        For example, the runs `r1` and `r2` both have that step. This reads only `r2`, and returns its value of
        `%context`, which includes the changes of `r1`, followed by the changes of its tools.
        """
        changes: list[_StoredChanges] = []
        for run_id in reversed(await self._run_ids()):
            records = await self._records_of(run_id)
            checkpoint = _checkpoint_in(records)
            changes[:0] = _changes_in(run_id, records, has_step=checkpoint is not None)
            if checkpoint is not None:
                return [_StoredChanges(run_id, checkpoint), *changes]
        return changes

    async def _run_ids(self) -> list[str]:
        """Returns the runs whose records to read: the earlier runs of the branch.

        This run counts too if it has already loaded another context object. The failed runs before a retry are left
        out, because the records of the retry include theirs.
        """
        execution, held_run = self._execution, self._execution.held_run
        await execution.read_branch_runs()
        run_ids: list[str] = execution.branch["runIds"]
        if held_run.first_run_id in run_ids:
            run_ids = run_ids[: run_ids.index(held_run.first_run_id)]
        # Each context object has its own step `%context`. One of these steps is the one that is running now.
        context_steps = [name for name in execution.journal.attempt_counts if _is_context_step(name)]
        if len(context_steps) > 1:
            return [*run_ids, held_run.run_id]
        return run_ids

    async def _records_of(self, run_id: str) -> list[JsonObject]:
        nodes, held_run = self._execution.nodes, self._execution.held_run
        try:
            read = await read_step_records(
                nodes, run_id, held_run.thread_id, resumes=False, retry_timeout=held_run.retry_timeout
            )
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
    return name.rpartition("/")[2].startswith(f"{_STEP}#")


def _changes_in(run_id: str, records: list[JsonObject], *, has_step: bool) -> Iterator[_StoredChanges]:
    """Yields the changes that the tools of a run have stored. `has_step` says whether the run has `%context`.

    A tool's record has the field `lasts` if its context was lasting. Those changes always count. Other changes count
    only in a run without `%context`, as from before the option was turned on. Even there they do not count inside the
    step of an inner agent (`%agent:…`), which can have a context of its own.
    """
    for record in records:
        stored = object_in(record, "context")
        if stored.get("lasts"):
            yield _StoredChanges(run_id, stored)
        elif stored and not has_step and "%agent:" not in name_of(record):
            yield _StoredChanges(run_id, stored, is_required=False)
