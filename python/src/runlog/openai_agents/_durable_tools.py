"""Runs each call of a function tool as a step. The SDK also makes function tools of the tools of MCP servers.

Besides its output, a tool call changes the SDK's state: it adds token usage, and a tool that runs an agent can pause
for an approval. The step stores all of this as an `_Outcome`, from which a new host restores it without running the
tool. The outcome has one of three stored forms:

| situation                                      | value of the step | also in the step record |
| the usual case: readers get the output at once | the output        | the other fields        |
| the output is held back from readers           | `{HELD: outcome}` |                         |
| an inner agent, which readers never see        | the outcome       |                         |

An output is held back if a guardrail can still replace it, or if the tool has paused. An inner agent is one that runs
inside a tool. Its invocation has no `live_events`.
"""

import copy
from typing import Any

from agents import FunctionTool, Usage, default_tool_error_function
from agents.tool import ToolErrorFunction
from agents.tool_context import ToolContext

from .._api_types import JsonObject
from .._errors import STEP_TIMEOUT, Exited, StepFailed, StepInterrupted
from .._events import INTERRUPTED, TIMED_OUT
from .._runtime._exit_guard import contain_exits
from .._runtime._user_functions import await_if_needed
from .._step import Attempt
from .._steps._scope import escape
from ._guardrails import durable_guardrails
from ._invoke_state import Invocation
from ._private_api import (
    agent_of_tool,
    custom_data,
    output_schema_of,
    sdk_tools,
    set_custom_data,
    set_usage,
    skip_output_schema,
    tool_state,
    validation_changes,
)
from ._reply_layout import METADATA
from ._reply_recorder import tokens_of, usage_of
from ._run_state_codec import Paused, dump_state, load_state
from ._tool_output_codec import HELD, decoded, encoded, for_the_model, parts_of, storable

_Outcome = JsonObject
"""What a tool call has produced. All fields but `output` are optional.

- `output`: the output as JSON.
- `object`: the output with its Python types, if JSON loses them.
- `usage` or `innerUsage`: the tokens of each model request that the tool has made.
- `paused`: the RunState of the tool's agent, if that agent waits for an approval.
- `customData`: what the `custom_data_extractor` of an MCP server has returned.
- `skipsSchema`: the tool has failed, so its output need not match its output schema.
- `metadata`: the metadata for the result event of an output that is held back.
"""

# The name of `usage` in a step record. A field `usage` there would be added to the run's total, and the inner model
# steps have counted these tokens already.
_INNER_USAGE = "innerUsage"
# The seconds that a tool gets to stop after its own timeout. The SDK waits forever for a tool that ignores the cancel.
_CANCEL_TIME = 2.0


def durable_tool(invocation: Invocation, tool: FunctionTool) -> FunctionTool:
    """Returns a copy of a tool whose calls and guardrails are steps."""

    async def invoke(context: ToolContext[Any], arguments: str) -> Any:
        context.agent, context.run_config = invocation.agent, invocation.config  # the tool gets the user's objects
        # An inner agent can outlive the tool that has started it. No step can begin there, so just call the tool.
        if invocation.caller.ended:
            return await sdk_tools.invoke_function_tool(function_tool=tool, context=context, arguments=arguments)
        return await _Call(invocation, tool, context, arguments).perform()

    durable = copy.copy(tool)
    # `own` marks the wrapper, so that this invocation does not wrap it a second time.
    durable.on_invoke_tool = invocation.own(invoke)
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
    if not callable(rule := tool.needs_approval):
        return rule

    async def needs_approval(context: Any, arguments: dict[str, Any], call_id: str) -> Any:
        return validation_changes(tool, arguments) or await await_if_needed(rule(context, arguments, call_id))

    return needs_approval


class _Call:
    """One call of a tool."""

    def __init__(self, invocation: Invocation, tool: FunctionTool, context: ToolContext[Any], arguments: str) -> None:
        self._invocation, self._tool, self._context, self._arguments = invocation, tool, context, arguments
        self._id = invocation.id_of_step(context.tool_call_id)
        self._scope = tool_state.get_agent_tool_state_scope(context)
        self._has_run_here = False
        self._output: Any = None  # the original object, if the tool has run on this host
        self._record: JsonObject = {}  # the step record, if an earlier host has stored it

    async def perform(self) -> Any:
        """Runs or replays the tool's step, and returns the output for the SDK."""
        invocation, context, live_events = self._invocation, self._context, self._invocation.live_events
        try:
            value = await invocation.step(
                f"tool:{escape(self._id)}",
                self._run,
                label=self._tool.name,
                context=context.context,
                repeat=self._tool.name not in invocation.caller.no_repeat,
                call_id=self._id if live_events else None,
                timeout=self._timeout(),
                recall=self._record.update,
            )
        except StepFailed as failure:
            if failure.code != STEP_TIMEOUT and not isinstance(failure, StepInterrupted):
                raise
            # The step has timed out, or was cut off and must not repeat. The model gets a text that says so.
            text = str(failure)
            if isinstance(failure, StepInterrupted):
                text = TIMED_OUT if failure.code else INTERRUPTED
            value = text if live_events else {"output": text}
            skip_output_schema(context)
        outcome = self._read_outcome(value)
        # An error text does not match the tool's output schema, so the SDK must not validate it.
        if outcome.get("skipsSchema") or outcome["output"] in (INTERRUPTED, TIMED_OUT):
            skip_output_schema(context)
        return self._output if self._has_run_here else await self._restore(outcome)

    def _read_outcome(self, value: Any) -> _Outcome:
        """Returns the outcome for the value of the step, and tells `live_events` whether readers have the result."""
        live_events = self._invocation.live_events
        outcome: _Outcome
        if not live_events:  # an inner agent
            outcome = value
        elif isinstance(value, dict) and HELD in value:
            outcome = value[HELD]
            # A paused tool has no result yet that could be published later.
            if "paused" not in outcome:
                live_events.held_results[self._id] = outcome
        else:
            outcome = {**self._record, "output": value}
            live_events.record_result(self._id)
        return outcome

    def _timeout(self) -> float | None:
        """Returns the shorter of `tool_timeout` and the tool's own limit, or None if neither is set."""
        limits = []
        if self._invocation.caller.tool_timeout:
            limits.append(self._invocation.caller.tool_timeout)
        if self._tool.timeout_seconds:
            limits.append(self._tool.timeout_seconds + _CANCEL_TIME)
        return min(limits, default=None)

    async def _run(self, attempt: Attempt) -> Any:
        """Runs the tool, and returns the value of its step."""
        tool, context = self._tool, self._context
        if live_events := self._invocation.live_events:
            # If a timeout ends the whole `invoke`, `live_events` stores a timeout for each of these attempts.
            live_events.attempts[self._id] = attempt
        # Parallel tools add to the same usage object. Give this tool a copy, to find out which tokens are its own.
        shared_usage = context.usage
        context.usage = copy.deepcopy(shared_usage)
        earlier_requests = len(shared_usage.request_usage_entries)
        if waiting := self._paused_agent():
            # The tool resumes a paused agent, which must count its tokens in the copy, too.
            set_usage(waiting.to_state(), context.usage)
        try:
            output = await self._invoke(_marking_failures(tool, attempt))
        finally:
            usage = [tokens_of(request) for request in context.usage.request_usage_entries[earlier_requests:]]
            context.usage = _with_added(shared_usage, usage)

        if attempt.is_given_up:
            return None  # the step no longer waits for this attempt, for example after a timeout
        if not self._has_run_here:
            self._has_run_here = True
            self._output = output
        # The tool has had its effect. With `has_output`, an exception from here on does not make it run again.
        attempt.has_output = True

        stored = storable(tool, output)
        details = self._details_of(attempt, output, stored, usage)
        return self._step_value(attempt, stored, details)

    def _details_of(self, attempt: Attempt, output: Any, stored: Any, usage: list[JsonObject]) -> JsonObject:
        """Returns the outcome's fields other than `output`. It also sets the metadata of the result event."""
        details: JsonObject = {"usage": usage} if usage else {}
        if output_schema_of(self._tool) and (attempt.result_metadata or {}).get("failed"):
            details["skipsSchema"] = True
            skip_output_schema(self._context)
        if data := custom_data(self._context):
            details["customData"] = data
        if repr(stored) != repr(output):  # the conversion to JSON has lost types
            details |= encoded(output)
        if not isinstance(stored, str):  # later runs must know how to parse the text of the result
            form = {METADATA: {"parts" if parts_of(output) else "json": True}}
            attempt.result_metadata = (attempt.result_metadata or {}) | form
        if waiting := self._paused_agent():
            details["paused"] = dump_state(waiting.to_state())
        return details

    def _step_value(self, attempt: Attempt, stored: Any, details: JsonObject) -> Any:
        """Returns the value of the step, in one of the three forms that the module's docstring lists."""
        if not self._invocation.live_events:
            return {"output": stored, **details}
        if "paused" in details or self._may_be_replaced():
            # The step then stores no TOOL_CALL_RESULT. `live_events` gives the call its result later.
            attempt.withholds_result = True
            return {HELD: {"output": stored, "metadata": attempt.result_metadata, **details}}
        for name, value in details.items():
            attempt.record_fields[_INNER_USAGE if name == "usage" else name] = value
        return stored

    async def _invoke(self, tool: FunctionTool) -> Any:
        """Calls the tool. A SystemExit becomes an error text for the model, as other exceptions do in the SDK."""
        context = self._context
        work = sdk_tools.invoke_function_tool(function_tool=tool, context=context, arguments=self._arguments)
        try:
            return await contain_exits(work)
        except Exited as error:
            if not (describe := sdk_tools.resolve_function_tool_failure_error_function(tool)):
                raise
            return await await_if_needed(describe(context, error))

    def _paused_agent(self) -> Any:
        """Returns the result of the agent that is this tool, if it waits for approvals."""
        call = self._context.tool_call
        result = tool_state.peek_agent_tool_run_result(call, scope_id=self._scope) if call else None
        return result if result and result.interruptions else None

    def _may_be_replaced(self) -> bool:
        """Reports whether a guardrail can still replace or reject the output. Readers then get it later."""
        # With any other behaviour, the tool's output can become the agent's final output, which output guardrails
        # check.
        may_be_final = self._invocation.agent.tool_use_behavior != "run_llm_again"
        return bool(self._tool.tool_output_guardrails) or (may_be_final and self._invocation.has_output_guardrails)

    async def _restore(self, outcome: _Outcome) -> Any:
        """Applies a stored outcome to the SDK's state, and returns the tool's output."""
        context = self._context
        _with_added(context.usage, outcome.get(_INNER_USAGE) or outcome.get("usage", []))
        set_custom_data(context, outcome.get("customData"))
        if context.tool_call:
            # The SDK keeps the result of an agent that is a tool in a registry. Make that registry match the outcome.
            tool_state.drop_agent_tool_run_result(context.tool_call, scope_id=self._scope)
            if "paused" in outcome:
                paused: Any = Paused(await load_state(outcome["paused"], agent_of_tool(self._tool), context.context))
                tool_state.record_agent_tool_run_result(context.tool_call, paused, scope_id=self._scope)
        # Prefer the typed object, which the user's code may read. But the model must get the same text as before, and
        # the text of a rebuilt object can differ, for example by a memory address.
        output = decoded(outcome, outcome["output"])
        is_same = for_the_model(storable(self._tool, output)) == for_the_model(outcome["output"])
        return output if is_same else outcome["output"]


def _with_added(usage: Usage, requests: list[JsonObject]) -> Usage:
    """Adds the tokens of some model requests to `usage`, and returns that same object."""
    for tokens in requests:
        usage.add(usage_of(tokens))
    return usage


def _marking_failures(tool: FunctionTool, attempt: Attempt) -> FunctionTool:
    """Returns a copy of a tool that marks the attempt's result as failed after an exception or a timeout.

    The SDK turns both into an ordinary output, so only the tool's error functions can notice them.
    """
    failure_function = sdk_tools.resolve_function_tool_failure_error_function(tool)

    def marking(describe: ToolErrorFunction) -> ToolErrorFunction:
        def mark(context: Any, error: Exception) -> Any:
            attempt.result_metadata = {"failed": True}
            return describe(context, error)

        return mark

    def describe_timeout(_context: Any, _error: Exception) -> Any:
        return sdk_tools.default_tool_timeout_error_message(
            tool_name=tool.name, timeout_seconds=tool.timeout_seconds or 0
        )

    def describe_failure(context: Any, error: Exception) -> Any:
        if isinstance(error, StepInterrupted) and failure_function is default_tool_error_function:
            return str(error)  # the default text can hide that a second call would repeat an effect
        # Format the error as for the original tool. The SDK would not apply `tool_error_formatter` to the copy, because
        # the copy has an error function.
        describe = sdk_tools.maybe_invoke_function_tool_failure_error_function
        return describe(function_tool=tool, context=context, error=error)

    copied = copy.copy(tool)
    copied.timeout_error_function = marking(tool.timeout_error_function or describe_timeout)
    if failure_function:
        sdk_tools.set_function_tool_failure_error_function(copied, marking(describe_failure))
    return copied
