"""Reads the interrupts that earlier runs have raised about tool calls, and tells which calls this run may execute.

An interrupt is in one of these states:
- "approved", "denied", "cancelled", "unclear": this run has that decision. An unclear one says neither yes nor no.
- "pending", "expired": nobody has decided.
- "closed": another run has resolved the interrupt.
"""

from collections import defaultdict
from typing import Any, NamedTuple

from ..._api_types import JsonObject
from ..._decisions import Decision, read_decisions, reviewed_call, unclear_error
from ..._errors import RunlogError
from ..._steps._execution import Execution
from ..._steps._scope import escape_step_name
from ..._tool_call_ids import id_meant_by, logged_id
from ._edited_arguments import ignores_edit

UNDECIDED_STATES = ("pending", "expired", "closed")
"""The states in which this run has no decision."""
_STATES_BY_PRIORITY = ("denied", "unclear", "pending", "approved", "cancelled", "expired", "closed")
"""If a call has several interrupts, the first of these states counts. So an approval does not beat an objection."""


class CallInterrupt(NamedTuple):
    """An interrupt of an earlier run."""

    call_id: str | None
    """None if the interrupt is about none of the given tool calls."""
    state: str


class ToolCallInterrupts:
    """The interrupts of a run's thread. `read` fills the collections."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self.denied_call_ids: set[str] = set()
        """The calls that this run's decisions deny. If an earlier run has begun such a tool, it must not run again."""
        self._decisions: defaultdict[str, dict[str, Decision]] = defaultdict(dict)  # by call id and interrupt id
        self._edited_calls: dict[str, JsonObject | None] = {}  # as the approvers saw them, by interrupt id

    async def read(self, call_ids: list[str]) -> list[CallInterrupt]:
        """Returns all interrupts, the newest first. `call_ids` must also have the newest tool call first."""
        decisions, earlier_interrupts = await read_decisions(self._execution)
        decision_by_interrupt_id = {decision.id: decision for decision in decisions}
        for edit in filter(_is_edit, decisions):
            self._edited_calls[edit.id] = await reviewed_call(self._execution, edit)
        interrupts = []
        for entry in reversed(earlier_interrupts):
            # If several interrupts have the same id, only the newest one gets the decision.
            decision = decision_by_interrupt_id.pop(entry["interruptId"], None)
            is_closed = not decision and _state_without_decision(entry) == "closed"
            call_id = _call_named_by(entry["interrupt"], call_ids, is_closed=is_closed)
            state = self._record_decision(call_id or "", decision) if decision else _state_without_decision(entry)
            interrupts.append(CallInterrupt(call_id, state))
        return interrupts

    def edits_of(self, call_id: str) -> list[Any]:
        """Returns the edited arguments with which this run approves a call."""
        return [decision.edited_arguments for decision in self._decisions[call_id].values() if _is_edit(decision)]

    def enforce_decisions(self, call_id: str, arguments: JsonObject) -> None:
        """Fails the run if a decision about a call is unclear, or has an edit that the tool's `arguments` ignore.

        Libraries catch the errors of tools. The run would then complete, and its interrupt would not reopen.
        """
        for decision in self._decisions[call_id].values():
            if decision.verdict == "unclear":
                raise self._execution.fail(unclear_error(decision.id))
            shown = self._edited_calls.get(decision.id) or {}
            if _is_edit(decision) and ignores_edit(arguments, shown.get("arguments"), decision.edited_arguments):
                cause = f"The decision about the interrupt {decision.id} has editedArgs, but the tool got the old ones."
                remedy = "Pass the edited arguments to the tool, approve the call as it is, or deny it."
                raise self._execution.fail(RunlogError("edit_not_supported", f"{cause} {remedy}"))

    def _record_decision(self, call_id: str, decision: Decision) -> str:
        """Remembers a decision about a call, and returns the state of its interrupt."""
        self._decisions[call_id][decision.id] = decision
        if decision.is_cancel:
            return "cancelled"
        if decision.verdict == "denial":
            self.denied_call_ids.add(call_id)
            return "approved" if self._was_misread_as_approval(call_id, decision.payload) else "denied"
        return "approved" if decision.approves else "unclear"

    def _was_misread_as_approval(self, call_id: str, payload: object) -> bool:
        """Returns whether an earlier host has begun the tool although the payload denies it.

        In old runs, only `False` and `{"approved": False}` have a denial step. After `{"approved": 0}`, they have
        the tool's step. This host must then call that step, too, or its replay would diverge.
        """
        if not has_begun_in_any_scope(self._execution, f"tool:{call_id}"):
            return False
        has_denial_step = has_begun_in_any_scope(self._execution, f"denial:{call_id}")
        approved = payload.get("approved") if isinstance(payload, dict) else payload
        return not has_denial_step and approved is not False


def state_of_call(call_id: str, interrupts: list[CallInterrupt]) -> str | None:
    """Returns the state that counts for a tool call, which can have several interrupts, or none."""
    states = {interrupt.state for interrupt in interrupts if interrupt.call_id == call_id}
    return next((state for state in _STATES_BY_PRIORITY if state in states), None)


def has_begun_in_any_scope(execution: Execution, step: str) -> bool:
    """Returns whether a step with this name has begun, in the agent or inside another step."""
    ending = f"/{escape_step_name(step)}#1"  # steps are numbered, and `#1` is the first one with this name in its scope
    return any(f"/{full_name}".endswith(ending) for full_name in execution.journal.attempt_counts)


def _call_named_by(interrupt: JsonObject, call_ids: list[str], *, is_closed: bool) -> str | None:
    """Returns the id that an interrupt means. A closed one with another suffix is about an older call with that id."""
    named_id = logged_id(interrupt.get("toolCallId") or "")
    return id_meant_by(named_id, call_ids, allows_other_suffix=not is_closed)


def _is_edit(decision: Decision) -> bool:
    return decision.approves and decision.is_in_branch and decision.edited_arguments is not None


def _state_without_decision(entry: JsonObject) -> str:
    return str(entry["status"]) if entry["status"] in ("pending", "expired") else "closed"
