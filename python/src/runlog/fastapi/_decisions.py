"""Passes a browser's decisions on. The route's own credential may do more than the browser, and the page can be old."""

from .._api_types import JsonObject
from .._events import NEEDS, object_in
from .._tool_call_ids import without_suffix
from ._posted_input import PostedInput, rejection
from ._shown_thread import ShownThread, text_of


def decisions_to_send(thread: ShownThread, posted: PostedInput, *, is_trusted: bool) -> list[JsonObject]:
    """Returns the `resume` of the run. It raises for a decision that the browser may not make."""
    entries = {entry["interruptId"]: entry for entry in thread.page["interrupts"]}
    decisions = []
    for decision in posted.resume:
        sent: JsonObject = {name: decision[name] for name in ("interruptId", "status", "payload") if name in decision}
        decisions.append(sent)
        if decision["status"] == "cancelled":
            continue
        if not (entry := entries.get(decision["interruptId"])):
            raise rejection(409, "interrupt_not_pending", "The thread has no such interrupt.")
        if NEEDS in object_in(entry["interrupt"], "metadata") and not is_trusted:
            raise rejection(403, "forbidden", "Only staff can decide this.")
        metadata = {
            name: value for name, value in object_in(decision, "metadata").items() if not name.startswith("runlog.")
        }
        # Without this field, a node rejects an approval whose id has asked something else before.
        if _has_shown(thread, posted, entry["runId"]):
            metadata["runlog.askedBy"] = entry["runId"]
        sent["metadata"] = metadata if is_trusted else metadata | {"runlog.forwarded": True}
    return decisions


def _has_shown(thread: ShownThread, posted: PostedInput, run_id: str) -> bool:
    """Returns whether the posted list has the last reply of a run, with the same calls."""
    branch = thread.newest
    own = (one for one, of_run in zip(branch.messages, branch.message_run_ids, strict=True) if of_run == run_id)
    replies = [message for message in own if message["role"] == "assistant"]
    return bool(replies) and _fingerprint_of(replies[-1]) in map(_fingerprint_of, posted.messages)


def _fingerprint_of(message: JsonObject) -> object:
    calls = [(without_suffix(call["id"]), call.get("function")) for call in message.get("toolCalls") or ()]
    return without_suffix(message["id"]), text_of(message), calls
