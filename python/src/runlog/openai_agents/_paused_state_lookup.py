"""Finds the stored RunStates that the decisions of a run resume.

When an agent needs approvals, its run stores the SDK's RunState in a step, and ends with interrupts. That is a "paused
turn". A later run has only the decisions, so this module reads the states from the step records of the interrupted
runs.
"""

import asyncio
from typing import NamedTuple

from .._api_types import JsonObject
from .._cluster._step_record_reads import read_step_records
from .._decisions import Decision, outdated_error, read_decisions
from .._steps._execution import Execution

APPROVALS_STEP = "%approvals"


class PausedTurn(NamedTuple):
    """An invocation that has ended with interrupts."""

    interrupted_run_id: str
    value: JsonObject
    """The value of its step `APPROVALS_STEP`, with the RunState."""
    decisions: dict[str, Decision]
    """The decisions of this run, by the ids of their interrupts. There is at least one."""


class PausedTurns:
    """The paused turns that a run resumes. Its invocations share them, and each removes the one that it continues."""

    def __init__(self, execution: Execution) -> None:
        self._execution, self._lock = execution, asyncio.Lock()
        self._turns: list[PausedTurn] | None = None

    async def remaining(self) -> list[PausedTurn]:
        """Returns the shared list, the newest run first. It raises if the run approves a call of another branch."""
        async with self._lock:
            if self._turns is None:
                # `has_decisions` says that this run resumes interrupts.
                self._turns = await self._read() if self._execution.journal.has_decisions else []
            return self._turns

    async def _read(self) -> list[PausedTurn]:
        decisions, interrupts = await read_decisions(self._execution)
        for one in decisions:
            # The approved tool call is not in this run's branch of the conversation, so it must not run here.
            if one.approves_replaced:
                raise self._execution.fail(outdated_error(one.id))
        turns = []
        for interrupted_run_id in reversed(dict.fromkeys(one["runId"] for one in interrupts)):
            decided = {one.id: one for one in decisions if one.entry.get("runId") == interrupted_run_id}
            if not decided:
                continue  # this run decides on no interrupt of that run, so its records need not be read
            for value in await self._values_of(interrupted_run_id):
                # `ids` has the interrupts that the turn has raised.
                if own := {id: decided[id] for id in value["ids"] if id in decided}:
                    turns.append(PausedTurn(interrupted_run_id, value, own))
        return turns

    async def _values_of(self, run_id: str) -> list[JsonObject]:
        """Returns the values of a run's `APPROVALS_STEP` steps, including those from the runs that it retries."""
        nodes, held_run = self._execution.nodes, self._execution.held_run
        records = await read_step_records(
            nodes, run_id, held_run.thread_id, resumes=False, retry_timeout=held_run.retry_timeout
        )
        retried = [stored["event"] for stored in records.retried]
        own = [record for _, _, _, record in records.rows]
        return [
            record["value"]
            for record in (*retried, *own)
            if record.get("step", "").rpartition("/")[2].startswith(f"{APPROVALS_STEP}#") and "value" in record
        ]
