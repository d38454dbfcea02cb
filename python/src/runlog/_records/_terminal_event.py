"""Builds the terminal event of a run: RUN_FINISHED or RUN_ERROR.

While the agent works, it collects "notes" for RUN_FINISHED. A note is a dict with an `interrupt` or with `metadata`.
"""

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import with_metadata
from .._usage._entries import AG_UI_FIELDS
from ._failures import public_error_in, too_large_message_in

# The texts of these errors come from runlog and have no user data, so readers may see them.
_PUBLIC_CODES = (
    "steps_diverged",
    "context_lost",
    "no_first_input",
    "interrupt_outdated",
    "unclear_decision",
    "edit_not_supported",
    "approval_not_allowed",
    "approved_call_skipped",
    "tool_not_bound",
    "tool_not_durable",
    "tool_call_skipped",
    "model_call_failed",
    "wrong_client",
)


def finished_event(run_id: str, thread_id: str, notes: list[JsonObject]) -> JsonObject:
    """Returns RUN_FINISHED. Each note adds an `interrupt` or `metadata`."""
    event: JsonObject = {"type": "RUN_FINISHED", "threadId": thread_id, "runId": run_id}
    # If the agent has raised an interrupt with the same id twice, the last one counts.
    if interrupts := {note["interrupt"]["id"]: note["interrupt"] for note in notes if "interrupt" in note}:
        event["outcome"] = {"type": "interrupt", "interrupts": list(interrupts.values())}
    metadata = {name: value for note in notes for name, value in note.get("metadata", {}).items()}
    return with_metadata(event, metadata)


def usage_field(calls: list[JsonObject], notes: list[JsonObject]) -> JsonObject:
    """Returns the field `usage` of the terminal event, from the token counts of the model calls.

    It also counts notes with `usage`, because old records have their token counts in notes.
    """
    sums = _sum_by_model([*calls, *(note["usage"] for note in notes if "usage" in note)])
    # Omit a model that has no token counts.
    usage = [total for total in sums if total.keys() - {"provider", "model"}]
    return {"usage": usage} if usage else {}


def error_event(error: Exception) -> JsonObject:
    """Returns RUN_ERROR for the exception that has ended a run.

    Readers see this event, and an exception can contain private data. So the text of the agent's own exception is used
    only if that is a PublicError.
    """
    if isinstance(error, RunlogError) and error.code == "too_many_takeovers":
        # With `cutOffs`, no host was lost: a step takes longer than a serverless invocation, and `detail` says so.
        message = error.detail if "cutOffs" in error.problem else "Too many hosts of this run were lost."
        return {"type": "RUN_ERROR", "message": message, "code": error.code}
    if isinstance(error, RunlogError) and error.code in _PUBLIC_CODES:
        return {"type": "RUN_ERROR", "message": error.detail, "code": error.code}
    if public := public_error_in(error):
        return {"type": "RUN_ERROR", **public}
    # `too_large_message_in` returns runlog's own message if runlog has rejected a value as too large.
    return {"type": "RUN_ERROR", "message": too_large_message_in(error) or "The agent failed.", "code": "agent_failed"}


def _sum_by_model(calls: list[JsonObject]) -> list[JsonObject]:
    """Adds up the counts of AG-UI for each pair of provider and model."""
    sums: dict[tuple[object, object], JsonObject] = {}
    for call in calls:
        total = sums.setdefault((call.get("provider"), call.get("model")), {})
        for name, value in call.items():
            if name in AG_UI_FIELDS:
                total[name] = total.get(name, 0) + value if isinstance(value, int) else value
    return list(sums.values())
