"""Stores the outcome of a tool call in its step, and reads it back.

An `Outcome` has the tool's output, such as "rain", and details: what the call has changed in the SDK's state.

| situation                                       | value of the step                   | details are in         |
| usually: readers get the output with the step   | "rain"                              | the step record        |
| the output is held back from readers            | {HELD: {"output": "rain", details}} | the value              |
| the same, in a run that resumes an interrupt    | WITHHELD                            | the record, under HELD |
| the agent runs inside a tool, unseen by readers | {"output": "rain", details}         | the value              |

If a run that resumes an interrupt does not finish, the next run can publish the value of a tool's step as its result.
`EarlierStep` recognizes HELD there, but hosts in other languages do not. So that value must not contain an output
that a guardrail could reject.
"""

from typing import Any

from agents import FunctionTool

from .._api_types import JsonObject
from .._events import HELD, TOOL_ERROR, WITHHELD, as_text, to_bytes
from .._lease._append_size_limits import check_size
from .._step import Attempt
from ._delayed_tool_results import DelayedToolResults
from ._invoke_state import Invocation
from ._tool_outcome import INNER_USAGE, Outcome
from ._tool_output_codec import for_the_model


def store_outcome(
    invocation: Invocation, tool: FunctionTool, call_id: str, attempt: Attempt, json_output: Any, details: JsonObject
) -> Any:
    """Returns the value of the step, and adds the rest to the attempt's record."""
    if not invocation.delayed_events:  # the agent runs inside a tool
        return {"output": json_output, **details}
    # A tool has paused if it runs an agent that waits for an approval. Its real output comes in a later run.
    if "paused" in details or tool.tool_output_guardrails or may_be_checked_as_final_output(invocation, tool):
        attempt.withholds_result = True  # the step stores no TOOL_CALL_RESULT
        held = {HELD: {"output": json_output, "metadata": attempt.result_metadata, **details}}
        if "paused" in details:
            return held
        # A cancel can arrive while the record is stored. The tool has finished all the same.
        invocation.delayed_events.tool_results.hold(call_id, held[HELD])
        if not invocation.execution.journal.resumes_interrupts:
            return held
        check_size([to_bytes(held)])  # the record of a failure would have this field, too
        attempt.record_fields |= held
        return WITHHELD
    if attempt.error_for_readers is not None:  # later prompts must have the same text
        attempt.record_fields[TOOL_ERROR] = as_text(for_the_model(json_output))
    # A field `usage` would add to the run's total, but the model steps inside the tool have counted these tokens.
    for name, value in details.items():
        attempt.record_fields[INNER_USAGE if name == "usage" else name] = value
    return json_output


def read_outcome(invocation: Invocation, call_id: str, value: Any, record: JsonObject) -> Outcome:
    """Reverses `store_outcome`. It passes a held outcome to `delayed_events`, which publishes it later."""
    delayed_events = invocation.delayed_events
    outcome: Outcome
    if not delayed_events:  # the agent runs inside a tool
        outcome = value
    elif held := _held_outcome(delayed_events.tool_results, call_id, value, record):
        outcome = held
        if "paused" not in outcome:
            delayed_events.tool_results.hold(call_id, outcome)
    else:
        outcome = {**record, "output": value}
        delayed_events.tool_results.mark_published(call_id)
    return outcome


def value_for_text(invocation: Invocation, text: str) -> Any:
    """Returns the value that the step would have if the tool had returned a text, and nothing were held back."""
    return text if invocation.is_top_level else {"output": text}


def may_be_checked_as_final_output(invocation: Invocation, tool: FunctionTool) -> bool:
    """Returns whether a tool's output can become the agent's final output, which an output guardrail then checks."""
    behavior = invocation.agent.tool_use_behavior
    if not invocation.has_output_guardrails or behavior == "run_llm_again":
        return False
    if isinstance(behavior, dict):
        names = behavior.get("stop_at_tool_names", [])
        return tool.name in names or getattr(tool, "qualified_name", tool.name) in names  # older SDKs lack it
    return True


def _held_outcome(results: DelayedToolResults, call_id: str, value: Any, record: JsonObject) -> Outcome | None:
    """Returns the outcome that a step holds back, if any."""
    if value != WITHHELD:
        return value.get(HELD) if isinstance(value, dict) else None
    # The copy of a record from an earlier run has only the value.
    earlier = results.earlier_tool(call_id)
    return record.get(HELD) or (earlier.outcome.get(HELD) if earlier and earlier.outcome else None)
