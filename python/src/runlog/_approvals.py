"""The decisions of a run about tool calls, checked as every adapter must check them."""

from dataclasses import dataclass, field
from typing import Any

from ._api_types import JsonObject
from ._cluster._run_reads import has_trusted_edits
from ._decisions import Decision, outdated_error, read_decisions, reviewed_call, unclear_error, untrusted_edit_error
from ._errors import RunlogError
from ._events import EXPECTS, object_in
from ._steps._execution import Execution


@dataclass(frozen=True)
class Approval:
    """A clear yes or a denial, which this run brings for a tool call."""

    interrupt_id: str
    call_id: str
    """The id of the call in the thread's transcript."""
    is_approved: bool
    name: str
    """The name of the tool. It is empty for a denial."""
    arguments: str
    """The JSON that the approver has seen. It is empty for a denial."""
    edited_arguments: dict[str, Any] | None
    """What the approver wants in place of all arguments."""
    reason: str | None
    """The `reason` in the payload."""
    payload: Any
    """The whole payload of the decision."""
    _execution: Execution = field(repr=False, compare=False)

    def fail_as_outdated(self) -> RunlogError:
        """Fails the run, because the conversation has gone on without the call. Raise the returned error."""
        return self._execution.fail(outdated_error(self.interrupt_id))


async def read_approvals(execution: Execution, *, allow_untrusted_edits: bool) -> list[Approval]:
    """Fails the run unless each decision can have its effect."""
    if not execution.journal.resumes_interrupts:
        return []
    decisions, _ = await read_decisions(execution)
    approvals = []
    for decision in filter(_asks_for_approval, decisions):
        if decision.verdict == "unclear":
            raise execution.fail(unclear_error(decision.id))
        if decision.approves_replaced:
            raise execution.fail(outdated_error(decision.id))
        if decision.is_in_branch:
            approvals.append(await _approval_of(execution, decision, allow_untrusted_edits))
    return approvals


def _asks_for_approval(decision: Decision) -> bool:
    """The interrupt of a deleted run is unknown. A yes must then not pass as if nothing had been asked."""
    if not decision.entry:
        return decision.approves
    expects_approval = EXPECTS in object_in(decision.interrupt, "metadata")
    return bool(decision.call_id) and (expects_approval or decision.interrupt.get("reason") == "tool_call")


async def _approval_of(execution: Execution, decision: Decision, allow_untrusted_edits: bool) -> Approval:
    call: JsonObject | None = {"name": "", "arguments": ""}
    edit = decision.edited_arguments if decision.approves else None
    if decision.approves:
        call = await reviewed_call(execution, decision)
    if not call:
        raise execution.fail(outdated_error(decision.id))
    if edit is not None:
        await _check_edit(execution, decision, allow_untrusted_edits)
    reason = decision.payload.get("reason") if isinstance(decision.payload, dict) else None
    return Approval(
        interrupt_id=decision.id,
        call_id=decision.call_id,
        is_approved=decision.approves,
        name=call["name"],
        arguments=call["arguments"],
        edited_arguments=edit,
        reason=reason if isinstance(reason, str) and reason else None,
        payload=decision.payload,
        _execution=execution,
    )


async def _check_edit(execution: Execution, decision: Decision, allow_untrusted: bool) -> None:
    """An approval lets its sender run the call that the model has made. An edit lets it run any call of that tool."""
    if not isinstance(decision.edited_arguments, dict):
        detail = f"The editedArgs for the interrupt {decision.id} must be an object."
        raise execution.fail(RunlogError("edit_not_supported", detail))
    if not allow_untrusted and not await has_trusted_edits(execution.nodes, execution.held_run.first_run_id):
        raise execution.fail(untrusted_edit_error(decision.id))
