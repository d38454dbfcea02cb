"""Captures all that a tool call produces as JSON, so that a new host can restore it without running the tool.

Besides returning its output, a tool call changes the SDK's state: it adds token usage, and a tool that runs an agent
can pause for an approval.
"""

import copy
from typing import Any, NamedTuple

from agents import FunctionTool, RunResultStreaming, Usage
from agents.tool_context import ToolContext

from .._api_types import JsonObject
from .._step import Attempt
from ._agent_subclass import ORIGINAL
from ._private_api import (
    agent_of_tool,
    custom_data,
    output_schema_of,
    set_custom_data,
    set_usage,
    skip_output_schema,
    tool_state,
)
from ._reply_codec import tokens_of, usage_of
from ._reply_layout import METADATA
from ._run_state_codec import Paused, dump_state, load_state
from ._tool_output_codec import TYPES_LOST, decoded, encoded, for_the_model, format_of, storable, types_for_guardrails

Outcome = JsonObject
"""What a tool call has produced. All fields but `output` are optional.

- `output`: the output as JSON.
- `object`: the output with its Python types, if JSON loses them.
- `typesLost`: the output has guardrails, and its `object` cannot be stored.
- `usage` or `innerUsage`: the tokens of each model request that the tool has made.
- `paused`: the RunState of the tool's agent, if that agent waits for an approval.
- `customData`: what the `custom_data_extractor` of an MCP server has returned.
- `skipsSchema`: the tool has failed, so its output need not match its output schema.
- `metadata`: the metadata for the result event, if that is published only after a guardrail has accepted the output.
- `errorForReaders`: what readers get instead of the output, which was made of an exception.
"""

ERROR_FOR_READERS = "errorForReaders"

INNER_USAGE = "innerUsage"
"""The name of `usage` in a step record.

A field `usage` there would be added to the run's total, and the inner model steps have counted these tokens already.
"""


class RestoredOutput(NamedTuple):
    """The output of a tool that has run on another host."""

    value: Any
    has_lost_types: bool
    """Whether it is only the JSON or the text of what the tool has returned."""


class UsageCounter:
    """Counts the tokens of one tool. Parallel tools share a usage object, so this tool gets a copy for a while."""

    def __init__(self, context: ToolContext[Any]) -> None:
        self._context = context
        self._shared_usage = context.usage
        context.usage = copy.deepcopy(self._shared_usage)
        self._earlier_requests = len(self._shared_usage.request_usage_entries)

    def stop(self) -> list[JsonObject]:
        """Returns the tokens of each model request of the tool, and adds them to the shared usage."""
        requests = self._context.usage.request_usage_entries[self._earlier_requests :]
        tokens = [tokens_of(request) for request in requests]
        _add_tokens(self._shared_usage, tokens)
        self._context.usage = self._shared_usage
        return tokens


class ToolCallState:
    """The part of the SDK's state that belongs to one tool call."""

    def __init__(self, tool: FunctionTool, context: ToolContext[Any], *, has_guardrails: bool) -> None:
        self._tool, self._context, self._has_guardrails = tool, context, has_guardrails
        # The SDK's key for the part of its registry that has the results of this run's agents. It is no scope of steps.
        self._scope = tool_state.get_agent_tool_state_scope(context)

    def count_usage(self) -> UsageCounter:
        """Begins to count the tool's tokens, including those of a paused agent that it resumes."""
        counter = UsageCounter(self._context)
        if paused := self._paused_agent():
            set_usage(paused.to_state(), self._context.usage)
        return counter

    def capture(self, attempt: Attempt, output: Any, json_output: Any, usage: list[JsonObject]) -> JsonObject:
        """Returns the outcome's fields other than `output`. It also sets the metadata of the result event.

        `output` is what the tool has returned, and `json_output` is the form of it that the record stores.
        """
        details: JsonObject = {"usage": usage} if usage else {}
        if output_schema_of(self._tool) and _has_failed(attempt):
            details["skipsSchema"] = True
            skip_output_schema(self._context)
        if attempt.error_for_readers is not None:
            details[ERROR_FOR_READERS] = attempt.error_for_readers
        if data := custom_data(self._context):
            details["customData"] = data
        if self._has_guardrails:
            details |= types_for_guardrails(output, json_output)
        elif repr(json_output) != repr(output):
            details |= encoded(output)
        if format := format_of(output, json_output):
            attempt.result_metadata = (attempt.result_metadata or {}) | format
        if paused := self._paused_agent():
            if isinstance(paused, RunResultStreaming):
                # A streamed result still names the durable copy. The SDK stores only a state with the user's agents.
                paused.current_agent = getattr(paused.current_agent, ORIGINAL, paused.current_agent)
            details["paused"] = dump_state(paused.to_state())
        return details

    async def restore(self, outcome: Outcome) -> RestoredOutput:
        """Applies a stored outcome to the SDK's state, and returns the tool's output."""
        _add_tokens(self._context.usage, outcome.get(INNER_USAGE) or outcome.get("usage", []))
        set_custom_data(self._context, outcome.get("customData"))
        if self._context.tool_call:
            await self._restore_paused_agent(outcome)
        # Prefer the typed object, which the user's code may read. But the model must get the same text as before, and
        # the text of a rebuilt object can differ, for example by a memory address.
        json_output = copy.deepcopy(outcome["output"])  # a guardrail can change it in place
        typed_output = decoded(outcome, json_output)
        has_same_text = for_the_model(storable(self._tool, typed_output)) == for_the_model(json_output)
        if has_same_text and typed_output is not json_output:
            return RestoredOutput(typed_output, has_lost_types=False)
        return RestoredOutput(json_output, has_lost_types="object" in outcome or TYPES_LOST in outcome)

    def _paused_agent(self) -> Any:
        """Returns the result of the agent that is this tool, if it waits for approvals."""
        call = self._context.tool_call
        result = tool_state.peek_agent_tool_run_result(call, scope_id=self._scope) if call else None
        return result if result and result.interruptions else None

    async def _restore_paused_agent(self, outcome: Outcome) -> None:
        """The SDK keeps the result of an agent that is a tool in a registry. This makes it match the outcome."""
        context = self._context
        tool_state.drop_agent_tool_run_result(context.tool_call, scope_id=self._scope)
        if "paused" in outcome:
            state = await load_state(outcome["paused"], agent_of_tool(self._tool), context.context)
            tool_state.record_agent_tool_run_result(context.tool_call, Paused(state), scope_id=self._scope)


def _has_failed(attempt: Attempt) -> bool:
    return bool((attempt.result_metadata or {}).get("failed"))


def with_change(outcome: Outcome, change: JsonObject) -> Outcome:
    """Returns an outcome with the output that a guardrail has made of it. `ToolSubject` describes `change`."""
    metadata = {name: value for name, value in (outcome.get("metadata") or {}).items() if name != METADATA}
    details = {name: value for name, value in outcome.items() if name not in ("object", TYPES_LOST)}
    return details | change | {"metadata": (metadata | change["format"]) or None}


def _add_tokens(usage: Usage, requests: list[JsonObject]) -> None:
    for tokens in requests:
        usage.add(usage_of(tokens))
