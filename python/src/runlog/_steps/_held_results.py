"""Gives a result to each tool call whose result is still held back when nothing can release it any more.

A hook of a framework can mask a tool's result. So the tool's step can end without a TOOL_CALL_RESULT, and an adapter
publishes what the hook has made of the result. A step record then has the field `heldResult`, with the
TOOL_CALL_RESULT that stands in if the hook never runs. If that lacks `content`, it is the record's `value`.
"""

from .._api_types import JsonObject
from .._events import HELD_RESULT, WITHHELD, as_text, result_event, without_none
from ._execution import Execution


def own_result_fields(call_id: str) -> JsonObject:
    """Returns the record fields of a held result for which the tool's own result stands in."""
    return {HELD_RESULT: without_none(result_event(call_id, "") | {"content": None})}


async def publish_own_results(execution: Execution) -> None:
    """Publishes the held results for which the tool's own result stands in."""
    await _publish(execution, is_withheld=False)


async def publish_withheld_results(execution: Execution) -> None:
    """Publishes the held results for which `WITHHELD` stands in."""
    await _publish(execution, is_withheld=True)


def publish_after_cancel(execution: Execution) -> None:
    """Publishes all held results of a cancelled run. Otherwise the calls of these finished tools would be cut off."""
    for record in [*execution.journal.held_results.values()]:
        # If the append with the real result is still under way, the log rejects this one.
        execution.writer.add_after_stop(event := _stand_in(record))
        execution.journal.add_events([event])


async def _publish(execution: Execution, *, is_withheld: bool) -> None:
    held = execution.journal.held_results
    for call_id in [] if execution.held_run.is_read_only else [*held]:
        if call_id in held and (held[call_id][HELD_RESULT].get("content") == WITHHELD) == is_withheld:
            event = _stand_in(held[call_id])
            execution.journal.add_events([event])  # at once, so that a parallel task does not publish it, too
            await execution.commit([event])


def _stand_in(record: JsonObject) -> JsonObject:
    event: JsonObject = record[HELD_RESULT]
    return event if "content" in event else event | {"content": as_text(record["value"])}
