"""Finds the stored RunStates that the decisions of a run resume.

When an agent needs approvals, its run stores the SDK's RunState in a step, and ends with interrupts. That is a "paused
turn". A later run has only the decisions, so this module reads the states from the step records of the interrupted
runs.
"""

import asyncio
from typing import NamedTuple

from .._api_types import JsonObject
from .._cluster._step_record_reads import read_step_records
from .._decisions import Decision, outdated_error, read_decisions, unclear_error
from .._errors import RunlogError
from .._steps._execution import Execution
from ._approved_calls import is_due

APPROVALS_STEP = "%approvals"


class PausedTurn(NamedTuple):
    """An invocation, which is one call of runlog's `invoke` with an agent, that has ended with interrupts."""

    interrupted_run_id: str
    value: JsonObject
    """The value of its step `APPROVALS_STEP`, with the `agent` name, the `ids` of the interrupts and the `state`."""
    decisions: dict[str, Decision]
    """The decisions of this run, by the ids of their interrupts. There is at least one."""


class PausedTurns:
    """The paused turns that a run resumes. Its invocations share them, and each removes the one that it continues."""

    def __init__(self, execution: Execution) -> None:
        self._execution, self._lock = execution, asyncio.Lock()
        self._turns: list[PausedTurn] | None = None

    async def remaining(self) -> list[PausedTurn]:
        """Returns the paused turns that this run has decisions for, and that no `resume` has taken yet.

        The list is shared, and has the newest run first. It fails the run if a decision about one of these turns is
        unclear, or if the run approves a call of another branch.
        """
        async with self._lock:
            if self._turns is None:
                self._turns = await self._read() if self._execution.journal.resumes_interrupts else []
            return self._turns

    async def take_newest(self, agent_name: str) -> PausedTurn | None:
        """Removes and returns an agent's newest paused turn.

        The SDK continues only one state. So the run fails if it also approves a tool call of an older turn.
        """
        turns = await self.remaining()
        turns_of_agent = [turn for turn in turns if turn.value["agent"] == agent_name]
        if not turns_of_agent:
            return None
        newest = turns_of_agent[0]
        for turn in turns_of_agent:
            if turn.interrupted_run_id != newest.interrupted_run_id:  # only the turns of other runs are older
                self._check_no_call_is_due(turn)
        turns.remove(newest)
        return newest

    def _check_no_call_is_due(self, older_turn: PausedTurn) -> None:
        for decision in older_turn.decisions.values():
            if is_due(self._execution, decision):
                cause = "The approved call cannot run, because this run also answers a later turn."
                remedy = f"Answer the interrupt {decision.id} in a run of its own."
                raise self._execution.fail(RunlogError("interrupt_outdated", f"{cause} {remedy}"))

    async def _read(self) -> list[PausedTurn]:
        decisions, interrupts = await read_decisions(self._execution)
        for decision in decisions:
            # The approved tool call is not in this run's branch of the conversation, so it must not run here.
            if decision.approves_replaced:
                raise self._execution.fail(outdated_error(decision.id))
        turns = []
        for run_id in reversed(dict.fromkeys(interrupt["runId"] for interrupt in interrupts)):
            of_run = {decision.id: decision for decision in decisions if decision.entry.get("runId") == run_id}
            if of_run:
                turns += await self._turns_of(run_id, of_run)
        for turn in turns:
            for decision in turn.decisions.values():
                if decision.verdict == "unclear":
                    raise self._execution.fail(unclear_error(decision.id))
        return turns

    async def _turns_of(self, run_id: str, decisions: dict[str, Decision]) -> list[PausedTurn]:
        """Returns the paused turns of an interrupted run that get one of these decisions."""
        turns = []
        for value in await self._values_of(run_id):
            of_turn = {id: decisions[id] for id in value["ids"] if id in decisions}
            if of_turn:
                turns.append(PausedTurn(run_id, value, of_turn))
        return turns

    async def _values_of(self, run_id: str) -> list[JsonObject]:
        """Returns the values of a run's `APPROVALS_STEP` steps, including those from the runs that it retries."""
        nodes, held_run = self._execution.nodes, self._execution.held_run
        records = await read_step_records(nodes, run_id, retry_timeout=held_run.retry_timeout)
        retried = [stored["event"] for stored in records.retried]
        own = [record for _offset, _epoch, _time, record in records.rows]
        return [record["value"] for record in (*retried, *own) if _is_approvals_step(record) and "value" in record]


def _is_approvals_step(record: JsonObject) -> bool:
    """Returns whether a record ends an `APPROVALS_STEP` in any scope. Its name is then like `outer#1/%approvals#1`."""
    name: str = record.get("step", "")
    return name.rpartition("/")[2].startswith(f"{APPROVALS_STEP}#")
