"""Checks that an approved tool call runs, and runs exactly as the approver has seen it. Otherwise the run fails.

The SDK takes the tool call from the stored state of the interrupted run. The approver saw it in the transcript, which
can differ from that state, and may have sent edited arguments, which the SDK cannot apply.
"""

from agents import ToolApprovalItem

from .._api_types import JsonObject
from .._decisions import Decision, outdated_error, reviewed_call, skipped_call_error
from .._errors import RunlogError
from .._events import object_in, parse_object
from .._steps._execution import Execution
from .._tool_call_ids import find_call, without_suffix


class _EditNotSupported(RunlogError, ValueError):
    """The error for an edit. Step records have the name of this class."""


def result_of(execution: Execution, decision: Decision) -> JsonObject | None:
    """Returns the result that an earlier run has given to the call."""
    messages = execution.messages
    call = find_call(messages, decision.call_id)
    return call and next((message for message in reversed(messages) if message.get("toolCallId") == call["id"]), None)


def is_due(execution: Execution, decision: Decision) -> bool:
    """Returns whether an approved tool call has yet to run: it has no result, or only an earlier denial."""
    result = result_of(execution, decision)
    return decision.approves and (not result or "denied" in object_in(result, "metadata"))


def check_edit(execution: Execution, decision: Decision, item: ToolApprovalItem) -> None:
    """Raises if an approver has changed the arguments. The SDK has no API for edits, and rejects a changed state."""
    edited = decision.edited_arguments
    if edited is not None and edited != _arguments(item.arguments):
        cause = f"The decision about the interrupt {decision.id} has editedArgs, which this SDK cannot apply."
        raise execution.fail(_EditNotSupported("edit_not_supported", f"{cause} Approve the call as it is, or deny it."))


async def check_reviewed(execution: Execution, decision: Decision, item: ToolApprovalItem) -> None:
    """Raises if the approver has seen another call.

    A MESSAGES_SNAPSHOT can change the tool call in the transcript, before a run raises the same interrupt again.
    """
    reviewed = await reviewed_call(execution, decision)
    if reviewed and (reviewed["name"], _arguments(reviewed["arguments"])) != (item.name, _arguments(item.arguments)):
        raise execution.fail(outdated_error(decision.id))


def check_performed(execution: Execution, decision: Decision) -> None:
    """Fails a run at its end if an approved call has no step, no result and no new interrupt."""
    # Collect the ids of the tool calls whose tool has begun, that have a result, or that have a new interrupt.
    handled = execution.begun_calls | {id for id, has_result in execution.has_result_by_call_id.items() if has_result}
    handled |= {note["interrupt"].get("toolCallId") for note in execution.notes if "interrupt" in note}
    if is_due(execution, decision) and handled.isdisjoint({decision.call_id, without_suffix(decision.call_id)}):
        execution.fail(
            skipped_call_error(decision.id, "Invoke the agent that has asked, with the same name and tools.")
        )


def _arguments(text: str | None) -> object:
    """Parses arguments for a comparison that ignores their formatting. A text that is not a JSON object stays."""
    value = parse_object(text or "{}")
    return text if value is None else value
