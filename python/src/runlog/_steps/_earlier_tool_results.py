"""Appends the tool results of earlier runs to this run.

An "earlier run" has resumed the same interrupts as this run, and has not completed. Its tools may have had their
effects, so they do not run again. This run repeats their results instead, so that its conversation has them.
"""

from collections.abc import Sequence

from .._events import TOOL_ERROR
from .._records._steps_of_earlier_resumes import EarlierStep
from ._execution import Execution
from ._held_results import publish_own_results, publish_withheld_results


async def publish_results_at_start(execution: Execution) -> None:
    """Appends the results before the agent begins, and adds them to its messages."""
    earlier_steps, resumes_interrupts = execution.journal.earlier_steps, execution.journal.resumes_interrupts
    # A tool call can have only one result in a run. After a new decision on an interrupt, a graph may run its tool
    # again. So the old results of a graph's tools are published only at the end.
    await _publish(execution, [tool for tool in earlier_steps.tools if not (resumes_interrupts and tool.is_of_graph)])
    if earlier_steps.tools:
        earlier_steps.add_results(await execution.read_messages())


async def publish_results_at_end(execution: Execution) -> None:
    """Appends the remaining results, when the agent and its steps have ended."""
    await publish_own_results(execution)
    await publish_withheld_results(execution)
    tools = execution.journal.earlier_steps.tools
    # A call can have another id in the transcript. Skip a tool if this run knows its call by the original id.
    await _publish(execution, [tool for tool in tools if tool.original_id not in execution.has_result_by_call_id])


async def _publish(execution: Execution, tools: Sequence[EarlierStep]) -> None:
    """Appends the result of each tool that has one, unless this run knows its tool call already."""
    for tool in tools:
        if tool.result and tool.result["toolCallId"] not in execution.has_result_by_call_id:
            await execution.commit([tool.result], {TOOL_ERROR: tool.original_error} if tool.original_error else None)
