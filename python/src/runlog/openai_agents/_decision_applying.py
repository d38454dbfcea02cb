"""Approves or rejects the open tool calls in the SDK's RunState, as a person has decided."""

from typing import Any

from agents import RunState

from .._decisions import Decision
from .._steps._execution import Execution
from ._approval_requests import Approval, ApprovalRequest, approval_of, grouped_by_call, joint_approval
from ._approved_calls import check_edit, check_reviewed


async def apply_decisions(
    execution: Execution, state: RunState[Any], requests: list[ApprovalRequest], decisions: dict[str, Decision]
) -> set[str]:
    """Applies decisions, by interrupt id, to the requests of a state. A request without a decision stays open.

    It returns the ids of the denied calls, without those of agents that run inside tools.
    """
    for request in requests:
        await _check_decision(execution, request, decisions.get(request.interrupt_id))
    denied_calls: set[str] = set()
    # Older SDKs cannot tell requests with the same tool name and call id apart, so these are decided together.
    for group in grouped_by_call(requests):
        approvals = [_approval_for(execution, request, decisions.get(request.interrupt_id)) for request in group]
        approval = joint_approval(approvals)
        if approval is None:
            continue
        if approval.approved:
            for request in group:
                state.approve(request.item, always_approve=approval.always)
        else:
            for request in group:
                state.reject(request.item, always_reject=approval.always)
            denied_calls |= {request.call_id for request in group if request.is_top_level}
    return denied_calls


async def _check_decision(execution: Execution, request: ApprovalRequest, decision: Decision | None) -> None:
    """Raises if a person has approved another call than the one that would run."""
    if decision and decision.approves:
        check_edit(execution, decision, request.item)
        if request.is_top_level:  # the transcript does not have the calls of agents inside tools
            await check_reviewed(execution, decision, request.item)


def _approval_for(execution: Execution, request: ApprovalRequest, decision: Decision | None) -> Approval | None:
    """Returns what to tell the SDK about a request, or None if it is still undecided."""
    approval = None if decision is None else approval_of(decision)
    earlier_tool = execution.journal.earlier_steps.tool(request.call_id)
    if earlier_tool and earlier_tool.outcome and not (approval and approval.approved):
        # An earlier run has resumed the same interrupt, and the tool's step has ended there. Approve the call even
        # without an approval in this run: the step only returns the stored outcome.
        return Approval(True)
    return approval
