"""Writes the last events of a run that somebody has cancelled, before its host has the cluster end it."""

import asyncio
from typing import Any

from ._events import CANCELLED, result_event
from ._hosted_run_state import HostedRun
from ._run_end_delay import delay_end_after_cancel
from ._steps._execution import Execution
from ._steps._held_results import publish_after_cancel


async def close_cancelled_run(hosted: HostedRun, execution: Execution, agent_task: asyncio.Task[Any]) -> None:
    """Closes the run's texts and tool calls, and waits for its running code if other work follows its end."""
    execution.provisional_texts.withdraw()  # the agent can have streamed more during its cleanup
    publish_after_cancel(execution)
    _cancel_calls_of_other_runs(hosted, execution)
    # `delay_end_after_cancel` waits for the functions of steps. An agent without steps counts as such a function.
    if not execution.journal.attempt_counts and not agent_task.done():
        end_function = hosted.held_run.functions.begin()
        agent_task.add_done_callback(lambda _: end_function())
    await delay_end_after_cancel(hosted)


def _cancel_calls_of_other_runs(hosted: HostedRun, execution: Execution) -> None:
    """Gives the result "cancelled" to the unfinished tools whose calls another run has made.

    For example, run 1 makes the call `pay`, and waits for an approval. Run 2 begins the tool, and is cancelled. The
    cluster closes only the calls that run 2 has made, so `pay` would stay open. So would a call of a retried run.
    """
    has_result_by_call_id = execution.has_result_by_call_id
    for call_id in sorted(execution.begun_calls):
        is_call_of_this_run = call_id in has_result_by_call_id and call_id not in execution.journal.retried_calls
        if not is_call_of_this_run and not has_result_by_call_id.get(call_id):
            hosted.writer.add_after_stop(result_event(call_id, CANCELLED, execution.interrupted_metadata(call_id)))
