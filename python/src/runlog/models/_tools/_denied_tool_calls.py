"""Stores a denial as the result of each tool call of an earlier run that a person has denied.

A provider rejects a prompt in which a tool call has no result. So `history_for` does this before it reads the prompt.
"""

from contextlib import suppress

from ..._api_types import JsonObject
from ..._cluster._api_paths import run_path
from ..._errors import StepFailed
from ..._events import result_event
from ..._step import Step
from ..._steps._execution import Execution
from ..._steps._function_step import run_step
from ..._steps._scope import escape_step_name
from ._earlier_tool_calls import EarlierCalls
from ._tool_call_interrupt_states import has_begun_in_any_scope

_OFFSET_STEP = "history:results"


async def store_denials(execution: Execution) -> JsonObject | None:
    """Stores the denials. Returns where the log of this run ends after that, as `{"runId": ..., "at": offset}`.

    This run can give results to the tool calls of earlier runs: denials, and the results of approved tools. The prompt
    must include those that are stored before the offset. The function returns None if there can be no such results.
    """
    calls = await execution.singleton(EarlierCalls).all()
    for call in calls:
        # A tool that has begun may have had its effect, so its step gives the result instead.
        if call.is_denied and not call.has_begun:
            await _store_denial(execution, call.id)
    # A call `is_due` if this run is expected to execute it: it is in the last reply, or the run resumes an interrupt.
    if not any(call.is_due or call.has_begun for call in calls):
        return None

    async def read_offset(_: Step) -> JsonObject:
        run_id = execution.held_run.run_id
        run = await execution.nodes.read(run_path(run_id), retry_timeout=execution.held_run.retry_timeout)
        return {"runId": run_id, "at": run["tail"]}

    # This is a step, because a new host would otherwise read a later offset, and build another prompt.
    offset: JsonObject = await run_step(execution, _OFFSET_STEP, read_offset)
    return offset


async def _store_denial(execution: Execution, call_id: str) -> None:
    denial_step = f"denial:{call_id}"
    # An old run can have the offset step without this denial, because its decision did not count as one. The replay
    # must do the same.
    if has_begun_in_any_scope(execution, _OFFSET_STEP) and not has_begun_in_any_scope(execution, denial_step):
        return

    async def deny(step: Step) -> None:
        # Skip the denial if this run has already published something for the tool call, or has begun its tool.
        if call_id not in execution.has_result_by_call_id and call_id not in execution.begun_calls:
            step.emit(result_event(call_id, '{"status":"denied"}', {"denied": True}))

    with suppress(StepFailed):  # the log rejects it only if the call has a result
        await run_step(execution, escape_step_name(denial_step), deny)
