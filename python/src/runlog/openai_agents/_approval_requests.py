"""Translates the SDK's approval requests to interrupts, and a person's decisions to the SDK's approvals.

A request can also come from an inner agent, which runs inside a tool. Readers do not see the calls of such an agent, so
its interrupt points to the call of that tool.
"""

from collections import defaultdict
from typing import Any, NamedTuple

from agents import RunState, ToolApprovalItem

from .._api_types import JsonObject
from .._decisions import Decision
from .._tool_call_ids import logged_id
from ._reply_layout import METADATA
from ._run_state_codec import paused_tools


class ApprovalRequest(NamedTuple):
    """A tool call that waits for an approval."""

    interrupt_id: str
    """The id of the tool call. For a tool of an inner agent, it is `OUTER_CALL_ID/INNER_CALL_ID`."""
    call_id: str
    """The call that readers see. For a tool of an inner agent, it is the call of that agent."""
    item: ToolApprovalItem

    @property
    def is_top_level(self) -> bool:
        """Whether the request is not from an inner agent."""
        return self.interrupt_id == self.call_id

    def interrupt(self, metadata: JsonObject) -> JsonObject:
        """Returns the AG-UI interrupt for the request."""
        item = self.item
        call = {"agent": item.agent.name, "tool": item.name, "arguments": item.arguments}
        return {
            "id": self.interrupt_id,
            "reason": "tool_approval",
            "toolCallId": self.call_id,
            "message": f"{item.name}({item.arguments})",
            "metadata": {METADATA: call, **metadata},
        }


class Approval(NamedTuple):
    """A decision in the form that the SDK takes."""

    approved: bool
    always: bool = False
    """Whether it also applies to later calls of the tool."""


def requests_of(state: RunState[Any]) -> list[ApprovalRequest]:
    """Returns the approval requests of a state. Those of inner agents come last.

    `logged_id` replaces an id that is too long for the log with a hash.
    """
    inner = []
    for call_id, result in paused_tools(state).items():
        for item in result.interruptions:
            inner.append(ApprovalRequest(logged_id(f"{call_id}/{item.call_id}"), logged_id(call_id), item))
    # The SDK lists the requests of inner agents among the state's own, too.
    inner_calls = {(request.item.agent.name, request.item.call_id) for request in inner}
    top_level = []
    for item in state.get_interruptions():
        if item.call_id and (item.agent.name, item.call_id) not in inner_calls:
            top_level.append(ApprovalRequest(logged_id(item.call_id), logged_id(item.call_id), item))
    return top_level + inner


def approval_of(decision: Decision) -> Approval:
    """Converts a decision that is a yes or a denial."""
    is_always = isinstance(decision.payload, dict) and decision.payload.get("always") is True
    return Approval(decision.approves, is_always)


def grouped_by_call(requests: list[ApprovalRequest]) -> list[list[ApprovalRequest]]:
    """Groups the requests that must be decided together.

    Older SDK versions identify an approval only by tool name and call id, which two inner agents can share.
    """
    groups: defaultdict[object, list[ApprovalRequest]] = defaultdict(list)
    for request in requests:
        groups[request.item.name, request.item.call_id].append(request)
    return [*groups.values()]


def joint_approval(approvals: list[Approval | None]) -> Approval | None:
    """Decides for a group: one rejection rejects all, and an approval must be unanimous. None means undecided."""
    decided = [approval for approval in approvals if approval]
    for approval in decided:
        if not approval.approved:
            return approval
    if len(decided) < len(approvals):
        return None
    return Approval(True, always=all(approval.always for approval in decided))
