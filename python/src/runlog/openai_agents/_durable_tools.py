"""Runs each call of a function tool as a step. The SDK also makes function tools of the tools of MCP servers.

The step stores the call's `Outcome`: its output, and what it has changed in the SDK's state. There are three forms:

| situation                                      | value of the step | also in the step record |
| the usual case: readers get the output at once | the output        | the other fields        |
| the output is held back from readers           | `{HELD: outcome}` |                         |
| an inner agent, which readers never see        | the outcome       |                         |

An output is held back if a guardrail can still replace it, or if the tool has paused: it runs an agent that waits for
an approval. An inner agent is one that runs inside a tool.

An `invocation` is one call of the SDK's `Runner`. Two of its fields matter here:

- `caller` describes who has called `Runner`: runlog's public function `invoke`, or a tool, a handoff or a guardrail.
  It has the user's options `no_repeat` and `tool_timeout`, and `ended` says that the calling code has ended.
- `delayed_events` publishes a held output later. It is None for an inner agent.
"""

import copy
from typing import Any

from agents import FunctionTool
from agents.tool_context import ToolContext

from .._api_types import JsonObject
from .._errors import STEP_TIMEOUT, StepFailed, StepInterrupted
from .._events import INTERRUPTED, TIMED_OUT
from .._runtime._user_functions import await_if_needed
from .._step import Attempt
from .._steps._scope import escape
from ._guardrails import durable_guardrails
from ._invoke_state import Invocation
from ._private_api import sdk_tools, skip_output_schema, validation_changes
from ._tool_failures import call_tool
from ._tool_outcome import INNER_USAGE, Outcome, ToolCallState
from ._tool_output_codec import HELD, storable

# After a tool's own timeout, the SDK cancels it, and would wait forever if it ignores that. So the step times out this
# many seconds later.
_CANCEL_TIME = 2.0


def durable_tool(invocation: Invocation, tool: FunctionTool) -> FunctionTool:
    """Returns a copy of a tool whose calls and guardrails are steps."""

    # The SDK calls this function for each call of the tool. It is not runlog's public `invoke`.
    async def invoke(context: ToolContext[Any], arguments: str) -> Any:
        context.agent, context.run_config = invocation.agent, invocation.config  # the tool gets the user's objects
        # An inner agent can outlive the tool that has started it. No step can begin there, so just call the tool.
        if invocation.caller.ended:
            return await sdk_tools.invoke_function_tool(function_tool=tool, context=context, arguments=arguments)
        return await _Call(invocation, tool, context, arguments).perform()

    durable = copy.copy(tool)
    durable.on_invoke_tool = invocation.own(invoke)  # marks the function, so that it is not wrapped a second time
    durable.needs_approval = _approval_rule(tool)
    durable.timeout_seconds = None  # the limit applies inside the step, so that a timeout is its recorded result
    durable.tool_input_guardrails = durable_guardrails(invocation, tool.tool_input_guardrails)
    durable.tool_output_guardrails = durable_guardrails(invocation, tool.tool_output_guardrails)
    return durable


def _approval_rule(tool: FunctionTool) -> Any:
    """Returns the `needs_approval` for the copy of a tool.

    The SDK requires an approval if validation changes the arguments, because the rule would then judge other arguments
    than the tool gets. It cannot detect that for a copy, so the returned rule does the check.
    """
    rule = tool.needs_approval
    if not callable(rule):
        return rule

    async def needs_approval(context: Any, arguments: dict[str, Any], call_id: str) -> Any:
        return validation_changes(tool, arguments) or await await_if_needed(rule(context, arguments, call_id))

    return needs_approval


class _Call:
    """One call of a tool."""

    def __init__(self, invocation: Invocation, tool: FunctionTool, context: ToolContext[Any], arguments: str) -> None:
        self._invocation, self._tool, self._context, self._arguments = invocation, tool, context, arguments
        self._id = invocation.id_of_step(context.tool_call_id)  # the call's id, or its hash if it is too long
        self._sdk_state = ToolCallState(tool, context)
        self._has_run_here = False
        self._output: Any = None  # the original object, if the tool has run on this host
        self._record: JsonObject = {}  # `recall` copies the record of a replayed step into it

    async def perform(self) -> Any:
        """Runs or replays the tool's step, and returns the output for the SDK."""
        outcome = self._read_outcome(await self._perform_step())
        # An error text does not match the tool's output schema, so the SDK must not validate it.
        if outcome.get("skipsSchema") or outcome["output"] in (INTERRUPTED, TIMED_OUT):
            skip_output_schema(self._context)
        if self._has_run_here:
            return self._output
        return await self._sdk_state.restore(outcome)

    async def _perform_step(self) -> Any:
        """Returns the value of the step. After a timeout or a crash, its output is a text that tells the model so."""
        invocation = self._invocation
        try:
            return await invocation.step(
                f"tool:{escape(self._id)}",
                self._attempt,
                label=self._tool.name,
                context=self._context.context,
                repeat=self._tool.name not in invocation.caller.no_repeat,
                call_id=self._id if invocation.is_top_level else None,
                timeout=self._timeout(),
                recall=self._record.update,
            )
        except StepFailed as failure:
            text = _text_for_model(failure)
            if text is None:
                raise
            skip_output_schema(self._context)
            # An inner agent's step value is a whole outcome (see the table in the module's docstring).
            return text if invocation.is_top_level else {"output": text}

    def _timeout(self) -> float | None:
        """Returns the shorter of `tool_timeout` and the tool's own limit, or None if neither is set."""
        limits = []
        if self._invocation.caller.tool_timeout:
            limits.append(self._invocation.caller.tool_timeout)
        if self._tool.timeout_seconds:
            limits.append(self._tool.timeout_seconds + _CANCEL_TIME)
        return min(limits, default=None)

    async def _attempt(self, attempt: Attempt) -> Any:
        """Runs the tool, and returns the value of its step."""
        if delayed_events := self._invocation.delayed_events:
            # Register the attempt, so that it gets a timeout record if a timeout ends the whole `invoke`.
            delayed_events.attempts[self._id] = attempt
        usage_counter = self._sdk_state.count_usage()
        try:
            output = await call_tool(self._tool, self._context, self._arguments, attempt)
        finally:
            usage = usage_counter.stop()

        if attempt.is_given_up:
            return None  # the step no longer waits for this attempt, for example after a timeout
        # On this host, `perform` gives the SDK the first original output, and not a copy restored from JSON.
        if not self._has_run_here:
            self._has_run_here = True
            self._output = output
        # The tool has had its effect. With `has_output`, an exception from here on does not make it run again.
        attempt.has_output = True

        json_output = storable(self._tool, output)
        details = self._sdk_state.capture(attempt, output, json_output, usage)
        return self._step_value(attempt, json_output, details)

    def _step_value(self, attempt: Attempt, json_output: Any, details: JsonObject) -> Any:
        """Returns the value of the step, in one of the three forms that the module's docstring lists."""
        if not self._invocation.is_top_level:
            return {"output": json_output, **details}
        if "paused" in details or self._may_be_replaced():
            # The step then stores no TOOL_CALL_RESULT. `delayed_events` gives the call its result later.
            attempt.withholds_result = True
            return {HELD: {"output": json_output, "metadata": attempt.result_metadata, **details}}
        # A field `usage` would add to the run's total, but the tool's inner model steps have counted these tokens.
        for name, value in details.items():
            attempt.record_fields[INNER_USAGE if name == "usage" else name] = value
        return json_output

    def _read_outcome(self, value: Any) -> Outcome:
        """Reverses `_step_value`, and tells `delayed_events` whether readers have the result."""
        delayed_events = self._invocation.delayed_events
        outcome: Outcome
        if not delayed_events:  # an inner agent
            outcome = value
        elif isinstance(value, dict) and HELD in value:
            outcome = value[HELD]
            # A paused tool has no result yet that could be published later.
            if "paused" not in outcome:
                delayed_events.held_results[self._id] = outcome
        else:
            outcome = {**self._record, "output": value}
            delayed_events.record_result(self._id)
        return outcome

    def _may_be_replaced(self) -> bool:
        """Reports whether a guardrail can still replace or reject the output. Readers then get it later."""
        # With any other behaviour, the tool's output can become the agent's final output, which output guardrails
        # check.
        may_be_final = self._invocation.agent.tool_use_behavior != "run_llm_again"
        return bool(self._tool.tool_output_guardrails) or (may_be_final and self._invocation.has_output_guardrails)


def _text_for_model(failure: StepFailed) -> str | None:
    """Describes a step that has timed out, or was cut off and must not repeat. It returns None for other failures."""
    if isinstance(failure, StepInterrupted):
        return TIMED_OUT if failure.code else INTERRUPTED  # it has a code after a timeout, and none after a crash
    return str(failure) if failure.code == STEP_TIMEOUT else None
