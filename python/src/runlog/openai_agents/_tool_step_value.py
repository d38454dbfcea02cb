"""Stores the outcome of a tool call in its step, and reads it back.

An `Outcome` has the tool's output, such as "rain", and details: what the call has changed in the SDK's state.

| situation                                       | value of the step                   | details are in  |
| usually: readers get the output with the step   | "rain"                              | the step record |
| the output is held back from readers            | {HELD: {"output": "rain", details}} | the value       |
| the agent runs inside a tool, unseen by readers | {"output": "rain", details}         | the value       |
"""

from typing import Any

from agents import FunctionTool

from .._api_types import JsonObject
from .._step import Attempt
from ._invoke_state import Invocation
from ._tool_outcome import INNER_USAGE, Outcome
from ._tool_output_codec import HELD


def store_outcome(
    invocation: Invocation, tool: FunctionTool, attempt: Attempt, json_output: Any, details: JsonObject
) -> Any:
    """Returns the value of the step, and adds the rest to the attempt's record."""
    if not invocation.is_top_level:
        return {"output": json_output, **details}
    # A tool has paused if it runs an agent that waits for an approval. Its real output comes in a later run.
    if "paused" in details or _may_guardrail_replace_output(invocation, tool):
        attempt.withholds_result = True  # the step stores no TOOL_CALL_RESULT
        return {HELD: {"output": json_output, "metadata": attempt.result_metadata, **details}}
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
    elif isinstance(value, dict) and HELD in value:
        outcome = value[HELD]
        if "paused" not in outcome:
            delayed_events.tool_results.held[call_id] = outcome
    else:
        outcome = {**record, "output": value}
        delayed_events.tool_results.mark_published(call_id)
    return outcome


def value_for_text(invocation: Invocation, text: str) -> Any:
    """Returns the value that the step would have if the tool had returned a text, and nothing were held back."""
    return text if invocation.is_top_level else {"output": text}


def _may_guardrail_replace_output(invocation: Invocation, tool: FunctionTool) -> bool:
    # With any other behaviour, the tool's output can become the agent's final output, which output guardrails check.
    may_be_final = invocation.agent.tool_use_behavior != "run_llm_again"
    return bool(tool.tool_output_guardrails) or (may_be_final and invocation.has_output_guardrails)
