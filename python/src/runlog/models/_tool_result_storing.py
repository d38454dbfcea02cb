"""Copies a tool result from a request to a model into the conversation, once its tool call has been found.

A tool that is not a step stores no result. runlog sees that result only when the program sends it to the model, and
then stores a copy. There is no copy in three cases:

- The call is *silent*: its reply is kept out of the conversation.
- The call waits for a decision on an interrupt, so it must not get a result yet.
- The call belongs to a durable tool, whose step will store the result.

`call.earlier` is set if an earlier run of the thread has made the call.
"""

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import result_event
from .._lease._append_sender import REJECTIONS
from .._steps._execution import Execution
from .._steps._scope import escape
from .._warnings import warn_once
from ._expected_tool_calls import durable_tool_names
from ._provider_json import objects_in
from ._tool_call_interrupts import UNDECIDED_STATES
from ._tool_result_matching import TrackedCall
from ._tool_results_in_requests import SentResult, content_of

_PLACEHOLDER_TEXT = "It may have taken effect all the same: check before making it again."
"""When a node builds a prompt, it fills each missing tool result with a placeholder that contains this sentence."""


async def store_result(execution: Execution, call: TrackedCall, sent: SentResult) -> None:
    """Marks the call as paired, which means that its result was found. Stores the result if nothing else will."""
    content = content_of(sent.result)
    if call.earlier and _repeats_history(execution, {call.id, sent.id or call.id}, content):
        return
    call.is_paired = True
    if call.is_silent or _has_undecided_interrupt(execution, call) or _step_will_store_result(execution, call):
        return

    # The event is stored with a step record `{"shown": copy_key}`, from which later hosts fill `published_keys`. So
    # each host knows that the result came from a request, not from a step.
    copy_key = f"result {call.id}"
    # A read-only run is a replay by `Client.check`, which writes nothing.
    if not execution.has_result_by_call_id.get(call.id) and not execution.held_run.is_read_only:
        execution.journal.published_keys.add(copy_key)
        await _append(execution, result_event(call.id, content, _metadata_for(call, sent)), copy_key)
    if copy_key in execution.journal.published_keys:
        _warn_if_not_durable(execution, call)


def _repeats_history(execution: Execution, call_ids: set[str], content: object) -> bool:
    """Returns whether a result only repeats a placeholder or an old denial, which the program has got from runlog."""
    messages = objects_in(execution.branch["messages"])
    earlier_results = [message.get("content") for message in messages if message.get("toolCallId") in call_ids]
    return _PLACEHOLDER_TEXT in str(content) or content in earlier_results


def _has_undecided_interrupt(execution: Execution, call: TrackedCall) -> bool:
    """Returns whether the tool call has an interrupt that this run does not decide on, or has just raised."""
    if call.earlier and call.earlier.interrupt_state in UNDECIDED_STATES:
        return True
    # `notes` has what the run will put into RUN_FINISHED, including the interrupts that it has raised.
    interrupted_ids = (note["interrupt"].get("toolCallId") for note in execution.notes if "interrupt" in note)
    return any(id and (id == call.id or call.has_id(id)) for id in interrupted_ids)


def _step_will_store_result(execution: Execution, call: TrackedCall) -> bool:
    """Returns whether the call's tool has an unfinished step. A step that was cancelled does not count."""
    step_marker = f"/tool:{escape(call.id)}#"

    def is_step_of_call(full_name: str) -> bool:
        return step_marker in f"/{full_name}"  # a full name is `SCOPE/tool:ID#NUMBER`

    if execution.has_result_by_call_id.get(call.id):
        return False
    has_begun_in_earlier_run = call.earlier and call.earlier.has_begun
    # The keys of `tasks_around_step` are the names of the steps that are open on this host.
    if has_begun_in_earlier_run or any(map(is_step_of_call, execution.tasks_around_step)):
        return True
    # This host has begun the tool, but its step is no longer open. So it has ended without a result.
    if call.id in execution.begun_calls:
        return False
    # The step can have begun on an earlier host, so that this host has yet to continue it.
    recorded_steps = filter(is_step_of_call, execution.journal.attempt_counts)
    return any(full_name not in execution.journal.cancelled for full_name in recorded_steps)


def _metadata_for(call: TrackedCall, sent: SentResult) -> JsonObject | None:
    if _is_denied(call):
        return {"denied": True}
    if sent.result.has_failed:
        return {"failed": True}
    return None


async def _append(execution: Execution, event: JsonObject, copy_key: str) -> None:
    """If the log rejects the event, the tool call stays as it is, and the model request still goes out."""
    try:
        await execution.commit([event], {"shown": copy_key})
    except RunlogError as error:
        if error.code not in REJECTIONS:
            raise
        if error.code == "too_large":
            warn_once("the result of a tool is too large for the conversation, so its call has none")


def _warn_if_not_durable(execution: Execution, call: TrackedCall) -> None:
    """The call of a durable tool also gets a copied result if the program has declined to run it. That is fine."""
    is_durable = call.name in durable_tool_names or call.id in execution.begun_calls
    if not is_durable and not _is_denied(call):
        advice = "Outside a step, it runs again after a crash. Wrap it in durable_tool or run.tool"
        warn_once("the tool %s is not durable. %s", call.name, advice, about=call.name)


def _is_denied(call: TrackedCall) -> bool:
    return bool(call.earlier and call.earlier.is_denied)
