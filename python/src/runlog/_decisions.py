"""The decisions in the input of a run, and the calls that they are about.

An approver sees a call as the asking run has stored it. Later runs can change or replace it in the conversation.
"""

from dataclasses import dataclass
from typing import Any

from ._approval_payload import says
from ._cluster._history import read_asked_call, read_branch, read_questions
from ._errors import RunlogError
from ._events import Json, object_in
from ._steps._execution import Execution


@dataclass(frozen=True)
class Decision:
    """An entry of `resume`, together with its interrupt."""

    id: str
    is_cancel: bool
    payload: Any
    asked: Json
    """The interrupt as the thread lists it. It is empty if the asking run was deleted."""
    is_in_branch: bool
    """Whether this run follows the run that asked."""

    @property
    def interrupt(self) -> Json:
        """The interrupt as the agent has raised it."""
        return object_in(self.asked, "interrupt")

    @property
    def call_id(self) -> str:
        """The id of the call in the thread's transcript, or an empty string."""
        return self.interrupt.get("toolCallId") or ""

    @property
    def approves(self) -> bool:
        """Whether the decision is a clear yes."""
        return says(self.payload, True)

    @property
    def approves_replaced(self) -> bool:
        """Whether it approves a call of another branch. That must not run, as its replacement can be approved, too."""
        return self.approves and not self.is_in_branch and bool(self.call_id or not self.asked)


async def read_decisions(execution: Execution) -> tuple[list[Decision], list[Json]]:
    """Returns the decisions of a run, and all interrupts of the runs that it follows."""
    hold, journal, branch = execution.hold, execution.journal, execution.branch
    if hold.is_retry or "runIds" not in branch:
        branch = await read_branch(execution.nodes, hold.first_run_id, messages=0, patience=hold.patience)
    questions, run_ids = await read_questions(execution.nodes, hold.thread_id, hold.patience), {*branch["runIds"][:-1]}
    by_id, decisions = {one["interruptId"]: one for one in questions}, []
    for entry in (journal.started or {})["input"]["resume"] if journal.has_answers else ():
        asked, is_cancel = by_id.get(id := entry["interruptId"], {}), entry["status"] != "resolved"
        payload = None if is_cancel else entry.get("payload")
        decisions.append(Decision(id, is_cancel, payload, asked, asked.get("runId") in run_ids))
    return decisions, [one for one in questions if one["runId"] in run_ids]


async def read_interrupts(execution: Execution) -> list[Json]:
    """Returns the interrupts for `Run.history`. Only those that this run resolves have a `toolCall`."""
    decisions, questions = await read_decisions(execution)
    for one in decisions:
        if one.call_id and one.approves_replaced:
            raise outdated(one.id)
    calls = {one.id: await shown_call(execution, one) for one in decisions if one.is_in_branch and not one.is_cancel}
    for asked in questions:
        asked.pop("toolCall", None)
        if call := calls.get(asked["interruptId"]):
            asked["toolCall"] = call
    return questions


async def shown_call(execution: Execution, decision: Decision) -> Json | None:
    """Returns the `name` and the `arguments` that the approver has seen. Only an older node needs a request."""
    call = decision.asked.get("toolCall")
    if decision.call_id and not call:
        asker, patience = decision.asked["runId"], execution.hold.patience
        call = await read_asked_call(execution.nodes, asker, decision.call_id, patience)
    return call and {"name": call["name"], "arguments": call.get("arguments") or "{}"}


def outdated(interrupt_id: str) -> RunlogError:
    """Returns the error for a decision that can no longer have its effect."""
    cause = "The decision has no effect, because the conversation has gone on without it."
    remedy = "If its run is an independent job, approve it again with that run as parentRunId."
    return RunlogError("interrupt_outdated", f"{cause} Cancel the interrupt {interrupt_id}. {remedy}")


def skipped(interrupt_id: str, advice: str) -> RunlogError:
    """Returns the error for an approval that the host's code does not bring to its tool."""
    remedy = f"{advice} Then approve the interrupt {interrupt_id} again, or cancel it."
    return RunlogError("approved_call_skipped", f"The approved call has not run. {remedy}")
