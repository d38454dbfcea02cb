"""Copies a tool result from a request to a model into the conversation, once its tool call has been found.

The model makes the call `c1` of the tool `weather`, which is not durable: it has no step that would store its result.
The next request to the model says that `c1` has returned "rain". So this module appends a TOOL_CALL_RESULT with "rain".

The same happens if a durable tool has held its result back, because a hook of the library can mask it.
"""

from collections.abc import Iterable

from ..._api_types import JsonObject
from ..._errors import RunlogError
from ..._events import TOOL_ERROR, TOOL_FAILED, WITHHELD, as_text, result_event
from ..._lease._append_sender import REJECTIONS
from ..._prompt_sanitizing import EFFECT_WARNING
from ..._result_parts import result_content
from ..._steps._execution import Execution
from ..._steps._scope import escape_step_name
from .._providers._provider_json import objects_in
from ._copied_results import CopiedResults, copy_key_of
from ._expected_tool_calls import durable_tool_names
from ._tool_call_interrupt_states import UNDECIDED_STATES
from ._tool_result_matching import TrackedCall
from ._tool_results_in_requests import SentResult
from ._unmatched_errors import UnmatchedErrors

_FAILED = {"failed": True}
_PLACEHOLDER_TEXTS = (EFFECT_WARNING, "This call has no result yet. It waits for a person's decision.")
"""When a node builds a prompt, it fills each missing tool result with a placeholder that contains one of these."""


async def store_result(execution: Execution, call: TrackedCall, sent: SentResult) -> None:
    """Marks the call as paired with its result, and stores that result if the conversation needs it from here."""
    content = result_content(sent.result.content)
    if _only_repeats_earlier_run(execution, call, sent, content):
        return
    call.is_paired = True
    if call.is_silent:  # the conversation does not have the call either
        return
    execution.singleton(CopiedResults).unclaimed.pop(call.id, None)  # a tool that runs from now on is a new effect
    is_held = call.id in execution.journal.held_results
    if not is_held and (_has_undecided_interrupt(execution, call) or _step_will_store_result(execution, call)):
        return

    # The key is stored with the copy, in the record's field `shown`. So `published_keys` has it on later hosts, too.
    copy_key = copy_key_of(call.id)
    has_result = execution.has_result_by_call_id.get(call.id)
    if has_result or execution.held_run.is_read_only:  # `Client.check` replays runs without writing
        return
    metadata = _metadata_for(call, sent)
    if is_held:
        await _append(execution, result_event(call.id, content, metadata), None)
        return
    execution.journal.published_keys.add(copy_key)
    error = execution.singleton(UnmatchedErrors).for_readers(as_text(content))
    # A durable tool stores its exception itself. So its call has failed before it began, as for invalid arguments.
    if error is None and metadata == _FAILED and call.name not in durable_tool_names:
        error = TOOL_FAILED
    if error is None:
        await _append(execution, result_event(call.id, content, metadata), {"shown": copy_key})
    else:
        record = {"shown": copy_key, TOOL_ERROR: as_text(content)}
        await _append(execution, result_event(call.id, error, _FAILED), record)
    execution.singleton(CopiedResults).add(call.id)


def _only_repeats_earlier_run(execution: Execution, call: TrackedCall, sent: SentResult, content: object) -> bool:
    """Returns whether the result is no new one, but a placeholder or an old denial that the program got from runlog."""
    if not call.earlier:  # this run has made the call
        return False
    call_ids, is_held = {call.id, sent.id or call.id}, call.id in execution.journal.held_results
    earlier_messages = objects_in(execution.messages)
    earlier_results = [message.get("content") for message in earlier_messages if message.get("toolCallId") in call_ids]
    # A prompt has the original of an error that the conversation hides.
    has_same_result = content in earlier_results or (TOOL_FAILED in earlier_results and not is_held)
    return any(text in str(content) for text in _PLACEHOLDER_TEXTS) or has_same_result


def _has_undecided_interrupt(execution: Execution, call: TrackedCall) -> bool:
    """Returns whether the call still waits for a person: its interrupt has no decision in this run, or is new."""
    if call.earlier and call.earlier.interrupt_state in UNDECIDED_STATES:
        return True
    interrupted_ids = (note["interrupt"].get("toolCallId") for note in execution.notes if "interrupt" in note)
    return any(id and (id == call.id or call.has_id(id)) for id in interrupted_ids)


def _step_will_store_result(execution: Execution, call: TrackedCall) -> bool:
    """Returns whether the call's tool has an unfinished step. A step that was cancelled does not count."""
    if execution.has_result_by_call_id.get(call.id):
        return False
    if call.earlier and call.earlier.has_begun:  # this run continues the step of the earlier run
        return True
    steps_open_on_this_host = execution.tasks_around_step.keys()
    if _steps_of(call, steps_open_on_this_host):
        return True
    if call.id in execution.begun_calls:  # this host has begun the step, which has ended without a result
        return False
    # An earlier host can have begun the step, so that this host has yet to continue it.
    recorded_steps = _steps_of(call, execution.journal.attempt_counts)
    return any(full_name not in execution.journal.cancelled for full_name in recorded_steps)


def _steps_of(call: TrackedCall, full_names: Iterable[str]) -> list[str]:
    """Selects the steps that run the tool of a call, such as `plan#1/tool:c1#1`."""
    marker = f"/tool:{escape_step_name(call.id)}#"
    return [full_name for full_name in full_names if marker in f"/{full_name}"]


def _metadata_for(call: TrackedCall, sent: SentResult) -> JsonObject | None:
    if _is_denied(call):
        return {"denied": True}
    if sent.result.has_failed:
        return _FAILED
    return None


async def _append(execution: Execution, event: JsonObject, record: JsonObject | None) -> None:
    """A result that is too large gets a short one in its place. Without one, its call would count as cut off."""
    call_id = event["toolCallId"]
    # If the log rejects a masked result, the tool's own one must not stand in.
    execution.journal.held_results.pop(call_id, None)
    if await _commit(execution, event, record) == "too_large":
        has_failed = event.get("metadata", {}).get("failed")
        short = result_event(call_id, TOOL_FAILED, _FAILED) if has_failed else result_event(call_id, WITHHELD, None)
        await _commit(execution, short, record and {"shown": record["shown"]})


async def _commit(execution: Execution, event: JsonObject, record: JsonObject | None) -> str | None:
    """Returns the code if the log rejects the event. The model request then still goes out."""
    try:
        await execution.commit([event], record)
    except RunlogError as error:
        if error.code not in REJECTIONS:
            raise
        return error.code
    return None


def _is_denied(call: TrackedCall) -> bool:
    return bool(call.earlier and call.earlier.is_denied)
