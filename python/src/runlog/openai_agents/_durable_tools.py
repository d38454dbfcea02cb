"""Runs each call of a function tool as a step. The SDK also makes function tools of the tools of MCP servers.

The model's call `c1` of `weather` runs in the step `tool:c1`. That stores the output, and what the call has changed in
the SDK's state. A new host does not run `weather` again, but restores both.

An `invocation` is one call of the SDK's `Runner`. Its `caller` has the user's options, and stands for the code that has
made this call: runlog's `invoke`, or a tool that runs an *inner agent*.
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
from .._steps._scope import escape_step_name
from ._guardrail_records import ToolSubject, recorded_output_change
from ._guardrails import durable_guardrails, durable_output_guardrails
from ._invoke_state import Invocation
from ._private_api import sdk_tools, skip_output_schema, validation_changes
from ._tool_failures import call_tool
from ._tool_outcome import ERROR_FOR_READERS, Outcome, ToolCallState, with_change
from ._tool_output_codec import storable
from ._tool_step_value import may_be_checked_as_final_output, read_outcome, store_outcome, value_for_text

# After a tool's own timeout, the SDK cancels it, and would wait forever if it ignores that. So the step times out this
# many seconds later.
_CANCEL_TIME = 2.0


def durable_tool(invocation: Invocation, tool: FunctionTool) -> FunctionTool:
    """Returns a copy of a tool whose calls and guardrails are steps."""

    async def on_invoke_tool(context: ToolContext[Any], arguments: str) -> Any:
        context.agent, context.run_config = invocation.agent, invocation.config  # the tool gets the user's objects
        # An inner agent can outlive the tool that has started it. No step can begin there, so just call the tool.
        if invocation.caller.ended:
            return await sdk_tools.invoke_function_tool(function_tool=tool, context=context, arguments=arguments)
        return await _Call(invocation, tool, context, arguments).perform()

    durable = copy.copy(tool)
    # The mark keeps this invocation from wrapping the function a second time.
    durable.on_invoke_tool = invocation.mark_durable(on_invoke_tool)
    durable.needs_approval = _approval_rule(tool)
    durable.timeout_seconds = None  # the limit applies inside the step, so that a timeout is its recorded result
    durable.tool_input_guardrails = durable_guardrails(invocation, tool.tool_input_guardrails)
    durable.tool_output_guardrails = durable_output_guardrails(invocation, tool)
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
        self._step_name = f"tool:{escape_step_name(self._id)}"
        has_guardrails = bool(tool.tool_output_guardrails) or may_be_checked_as_final_output(invocation, tool)
        self._sdk_state = ToolCallState(tool, context, has_guardrails=has_guardrails)
        self._has_run_here = False
        self._original_output: Any = None  # if the tool has run here, the SDK gets this, and not a copy from JSON
        self._record: JsonObject = {}  # the fields of the step's record

    async def perform(self) -> Any:
        """Runs or replays the tool's step, and returns the output for the SDK."""
        full_step_name = self._invocation.execution.scopes.upcoming_name(self._invocation.prefix + self._step_name)
        self._invocation.outputs_without_types.pop(self._context.tool_call_id, None)  # a provider can reuse the id
        value = await self._perform_step()
        # If the step has held the result back from readers, this also passes it to `delayed_events`.
        outcome = read_outcome(self._invocation, self._id, value, self._record)
        if ERROR_FOR_READERS in outcome:
            self._invocation.errors_for_readers[str(outcome["output"])] = outcome[ERROR_FOR_READERS]
        # An error text does not match the tool's output schema, so the SDK must not validate it.
        if outcome.get("skipsSchema") or outcome["output"] in (INTERRUPTED, TIMED_OUT):
            skip_output_schema(self._context)
        output = self._original_output if self._has_run_here else await self._restore(outcome, full_step_name)
        events = self._invocation.delayed_events
        if events and may_be_checked_as_final_output(self._invocation, self._tool):
            events.tool_results.watch_possible_final_output(self._id, output, ToolSubject(self._tool, output).change)
        return output

    async def _restore(self, outcome: Outcome, full_step_name: str) -> Any:
        """Returns the output of a tool that has run on another host, with the changes of its guardrails so far."""
        invocation, call_id = self._invocation, self._context.tool_call_id
        change = recorded_output_change(invocation, self._tool, call_id)
        output, has_lost_types = await self._sdk_state.restore(with_change(outcome, change) if change else outcome)
        if not has_lost_types:
            return output
        # After an interrupt has reopened, the guardrails run again. An earlier run can show what they have passed.
        if not change and (events := invocation.delayed_events):
            passed = events.tool_results.adopt_passed_result(self._id, full_step_name)
            if passed is not None:
                return passed
        invocation.outputs_without_types[call_id] = output
        return output

    async def _perform_step(self) -> Any:
        """Returns the value of the step. After a timeout or a crash, its output is a text that tells the model so."""
        invocation = self._invocation
        try:
            return await invocation.step(
                self._step_name,
                self._attempt,
                label=self._tool.name,
                context=self._context.context,
                repeat=self._tool.name not in invocation.caller.no_repeat,
                # The step publishes its result for this call. Readers do not see the calls of an inner agent.
                call_id=self._id if invocation.is_top_level else None,
                timeout=self._timeout(),
                on_replay=self._record.update,
            )
        except StepFailed as failure:
            text = _text_for_model(failure)
            if text is None:
                raise
            skip_output_schema(self._context)
            return value_for_text(invocation, text)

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
            delayed_events.tool_attempts[self._id] = attempt
        usage_counter = self._sdk_state.count_usage()
        try:
            output = await call_tool(self._tool, self._context, self._arguments, attempt)
        finally:
            usage = usage_counter.stop()

        if attempt.is_given_up:
            return None  # the step no longer waits for this attempt, for example after a timeout
        if not self._has_run_here:
            self._has_run_here = True
            self._original_output = output
        # The tool has had its effect. With `has_output`, an exception from here on does not make it run again.
        attempt.has_output = True

        json_output = storable(self._tool, output)
        details = self._sdk_state.capture(attempt, output, json_output, usage)
        # This returns the step's value. The details go into that value, or into the step's record.
        value = store_outcome(self._invocation, self._tool, self._id, attempt, json_output, details)
        self._record.update(attempt.record_fields)
        return value


def _text_for_model(failure: StepFailed) -> str | None:
    """Describes a step that has timed out, or was cut off and must not repeat. It returns None for other failures."""
    if isinstance(failure, StepInterrupted):
        return TIMED_OUT if failure.code else INTERRUPTED  # it has a code after a timeout, and none after a crash
    return str(failure) if failure.code == STEP_TIMEOUT else None
