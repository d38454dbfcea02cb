"""Reads the decisions with which a run resumes interrupts, and the tool calls that they are about.

A run can end with an interrupt, such as a request to approve a tool call. A later run brings the decision in the
`resume` of its input. The *branch* of a run is the chain of runs that leads up to it. If the user edits a message, a
new branch begins, which lacks the runs of the replaced turns.

An approver sees a call as the interrupted run has stored it. Later runs can change or replace it in the conversation.
"""

from dataclasses import dataclass
from typing import Any

from ._api_types import JsonObject
from ._approval_payload import Verdict, verdict_of
from ._cluster._history import read_branch, read_interrupted_call
from ._cluster._thread_runs import read_thread_interrupts
from ._errors import RunlogError
from ._events import object_in
from ._steps._execution import Execution


@dataclass(frozen=True)
class Decision:
    """An entry of `resume`, together with its interrupt."""

    id: str
    is_cancel: bool
    payload: Any
    entry: JsonObject
    """The interrupt as the thread lists it. It is empty if the interrupted run was deleted."""
    is_in_branch: bool
    """Whether the interrupted run is in the branch of this run."""

    @property
    def interrupt(self) -> JsonObject:
        """The interrupt as the agent has raised it."""
        return object_in(self.entry, "interrupt")

    @property
    def call_id(self) -> str:
        """The id of the call in the thread's transcript, or an empty string."""
        return self.interrupt.get("toolCallId") or ""

    @property
    def verdict(self) -> Verdict:
        """What the decision says about a tool call. A cancel denies it."""
        return "denial" if self.is_cancel else verdict_of(self.payload)

    @property
    def approves(self) -> bool:
        """Whether the decision is a clear yes."""
        return self.verdict == "yes"

    @property
    def edited_arguments(self) -> Any:
        """The arguments that the approver wants in place of the call's, or None."""
        return self.payload.get("editedArgs") if isinstance(self.payload, dict) else None

    @property
    def approves_replaced(self) -> bool:
        """Whether it approves a tool call outside this run's branch, for example of a turn that the user has edited.

        That call must not run, because the call that replaces it can be approved, too. If the interrupted run was
        deleted (`entry` is empty), the interrupt is assumed to be about a call.
        """
        return self.approves and not self.is_in_branch and bool(self.call_id or not self.entry)


async def read_decisions(execution: Execution) -> tuple[list[Decision], list[JsonObject]]:
    """Returns the decisions of a run, and all interrupts of the earlier runs in its branch."""
    held_run, journal, branch = execution.held_run, execution.journal, execution.branch
    # Read the ids of the branch's runs, unless `execution.branch` has the right ones. It does not in the retry of a
    # failed run, or if the agent reads its conversation itself.
    if held_run.is_retry or "runIds" not in branch:
        branch = await read_branch(
            execution.nodes,
            held_run.first_run_id,
            messages=0,
            retry_timeout=held_run.retry_timeout,
            token=held_run.claim_token,
        )
    interrupts = await read_thread_interrupts(
        execution.nodes, held_run.thread_id, held_run.retry_timeout, held_run.claim_token
    )
    earlier_run_ids = {*branch["runIds"][:-1]}  # the last id is that of this run, or of a retry's first run
    by_id = {interrupt["interruptId"]: interrupt for interrupt in interrupts}
    # The decisions are in the input of RUN_STARTED.
    resume = (journal.started or {})["input"]["resume"] if journal.resumes_interrupts else ()
    decisions = []
    for resumed in resume:
        id = resumed["interruptId"]
        entry = by_id.get(id, {})  # is empty if the interrupted run was deleted
        is_cancel = resumed["status"] != "resolved"
        payload = None if is_cancel else resumed.get("payload")
        decisions.append(Decision(id, is_cancel, payload, entry, is_in_branch=entry.get("runId") in earlier_run_ids))
    return decisions, [interrupt for interrupt in interrupts if interrupt["runId"] in earlier_run_ids]


async def read_interrupts(execution: Execution) -> list[JsonObject]:
    """Returns the interrupts for `Run.history`. Only those that this run resolves have a `toolCall`."""
    decisions, interrupts = await read_decisions(execution)
    for decision in decisions:
        if decision.call_id and decision.approves_replaced:
            raise outdated_error(decision.id)
    # The agent gets a call only with a decision that resolves its interrupt in this branch.
    calls = {
        decision.id: await reviewed_call(execution, decision)
        for decision in decisions
        if decision.is_in_branch and not decision.is_cancel
    }
    for entry in interrupts:
        entry.pop("toolCall", None)
        if call := calls.get(entry["interruptId"]):
            entry["toolCall"] = call
    return interrupts


async def reviewed_call(execution: Execution, decision: Decision) -> JsonObject | None:
    """Returns the `name` and the `arguments` that the approver has seen."""
    call = decision.entry.get("toolCall")
    # A thread has the call only while the run with the decision is open. That run can end during a `check`.
    if decision.call_id and not call:
        interrupted_run_id, retry_timeout = decision.entry["runId"], execution.held_run.retry_timeout
        call = await read_interrupted_call(execution.nodes, interrupted_run_id, decision.call_id, retry_timeout)
    return call and {"name": call["name"], "arguments": call.get("arguments") or "{}"}


def outdated_error(interrupt_id: str) -> RunlogError:
    """Returns the error for a decision that can no longer have its effect."""
    cause = "The decision has no effect, because the conversation has gone on without it."
    remedy = "If its run is an independent job, approve it again with that run as parentRunId."
    return RunlogError("interrupt_outdated", f"{cause} Cancel the interrupt {interrupt_id}. {remedy}")


def unclear_error(interrupt_id: str) -> RunlogError:
    """Returns the error for a decision that neither approves nor denies its tool call."""
    cause = f"The decision about the interrupt {interrupt_id} is neither a yes nor a denial, so its call has not run."
    return RunlogError("unclear_decision", f'{cause} Send {{"approved": true}} or {{"approved": false}}.')


def untrusted_edit_error(interrupt_id: str) -> RunlogError:
    """Returns the error for an edit that the node has not marked as trusted."""
    cause = f"The decision about the interrupt {interrupt_id} has an edit, which may come from a browser."
    remedy = "Send it with ask and the permission write, or give invoke the option allow_untrusted_edits."
    return RunlogError("edit_not_supported", f"{cause} {remedy}")


def skipped_call_error(interrupt_id: str, advice: str) -> RunlogError:
    """Returns the error for an approved call that was not executed, as when the code invokes another agent."""
    remedy = f"{advice} Then approve the interrupt {interrupt_id} again, or cancel it."
    return RunlogError("approved_call_skipped", f"The approved call has not run. {remedy}")
