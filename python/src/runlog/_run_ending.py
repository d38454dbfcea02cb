"""Ends a run whose agent has returned or raised: waits for its open steps, and builds the terminal event.

That is RUN_FINISHED or RUN_ERROR. All readers see this event. So what only hosts may see, such as a child's result or
the details of an exception, goes into a step record just before it.

`execution.notes` has what the agent has added to the terminal event, such as its interrupts.
"""

from contextlib import suppress
from typing import Any, NamedTuple

from ._api_types import JsonObject
from ._cluster._run_reads import RESULT_DROPPED
from ._errors import RunlogError
from ._events import UNSET, object_in, step_record, with_metadata
from ._hosted_run_state import HostedRun
from ._lease._append_sender import REJECTIONS
from ._records._dropped_model_calls import is_model_call
from ._records._failures import run_failure_record
from ._records._terminal_event import error_event, finished_event, usage_field
from ._runtime._determinism_warnings import check_interrupts
from ._steps._earlier_tool_results import publish_results_at_end
from ._steps._execution import Execution
from ._typed import result_to_json, unset_of_result


class Completion(NamedTuple):
    """The end of a run whose agent has returned. It is not stored yet."""

    status: str
    """`waiting` if the agent has raised an interrupt, and otherwise `completed`."""
    events: list[JsonObject]
    """The last one is RUN_FINISHED."""

    @property
    def stored_result(self) -> Any:
        """The JSON of the agent's result, if the events have it."""
        return self.events[-1].get("result", object_in(self.events[0], "event").get("returned"))


async def finish_steps(execution: Execution, *, agent_has_returned: bool) -> None:
    """Waits for all steps, and then allows no more.

    An agent that has returned must first have made all the step calls that earlier hosts have recorded.
    """
    execution.scopes.agent_has_raised = not agent_has_returned
    execution.wait_scheduler.end_agent(returned=agent_has_returned)
    if agent_has_returned:
        with suppress(RunlogError):  # such as `steps_diverged`. The run fails with that error anyway
            await execution.scopes.agent.caught_up()
    await execution.open_steps.finish()
    if agent_has_returned:
        for check in execution.final_checks:
            check()
    if any("interrupt" in note for note in execution.notes):
        # Warn of an interrupt about a tool call that was never made.
        check_interrupts(execution.notes, execution.has_result_by_call_id, execution.recent_messages)
    # An earlier run may have finished tools for this one. Append those of their results that are still missing.
    await publish_results_at_end(execution)


def build_completion(hosted: HostedRun, result: Any) -> Completion:
    """Returns the last events for an agent that has returned `result`."""
    execution, held_run = hosted.execution, hosted.held_run
    assert execution is not None
    finished = finished_event(held_run.run_id, held_run.thread_id, execution.notes) | _usage(hosted)
    if "outcome" in finished:  # it has the interrupts
        return Completion("waiting", [finished])
    if result is not None and not hosted.host.publishes_result:
        finished = with_metadata(finished, finished.get("metadata", {}) | {RESULT_DROPPED: True})
    if not execution.result_is_stored:  # it is stored only for a child run, or if the host publishes results
        return Completion("completed", [finished])
    return Completion("completed", _with_result(finished, execution, result, is_public=hosted.host.publishes_result))


async def store_failure(hosted: HostedRun, failure: Exception) -> None:
    """Stores RUN_ERROR, after a record with the details of the failure if the log accepts that."""
    if hosted.execution:
        hosted.execution.provisional_texts.withdraw()  # the live text of unfinished work leaves the transcript
    if hosted.journal:  # it has the usage
        # The durable transport gives an SDK the failure of a call as a response.
        notes = hosted.execution.notes if hosted.execution else []
        is_untraced = any(is_model_call(note.get("failedCall", "")) for note in notes)
        try:
            record = step_record(run_failure_record(failure, hosted.held_run.run_id, has_untraced_failure=is_untraced))
            return await hosted.writer.end(record, error_event(failure) | _usage(hosted))
        except RunlogError as error:
            if error.code not in REJECTIONS:
                raise
    await hosted.writer.end(error_event(failure))


def _with_result(finished: JsonObject, execution: Execution, result: Any, *, is_public: bool) -> list[JsonObject]:
    """Returns the last events with the agent's result: in RUN_FINISHED, or else in a step record for the caller."""
    result_json = result_to_json(execution.result_for_caller(result), execution.typed_agent)
    if result_json is None:
        return [finished]
    # JSON does not show which fields of a pydantic model were not set, so their description goes with the result.
    unset_fields = unset_of_result(execution.result_for_caller(result), execution.typed_agent)
    for_caller: JsonObject = {"unset": unset_fields} if unset_fields else {}
    if is_public:
        if unset_fields:
            finished = with_metadata(finished, finished.get("metadata", {}) | {UNSET: unset_fields})
        finished["result"] = result_json
    else:
        for_caller["returned"] = result_json
    return [step_record(for_caller), finished] if for_caller else [finished]


def _usage(hosted: HostedRun) -> JsonObject:
    assert hosted.journal is not None
    return usage_field(hosted.journal.usage, hosted.execution.notes if hosted.execution else [])
