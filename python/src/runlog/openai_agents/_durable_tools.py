"""Runs each call of a function tool as a step. The SDK also makes function tools of the tools of MCP servers."""

import copy
from typing import Any

from agents import FunctionTool, Usage, default_tool_error_function
from agents.tool import ToolErrorFunction
from agents.tool_context import ToolContext

from .._api_types import JsonObject
from .._errors import STEP_TIMEOUT, Exited, StepFailed, StepInterrupted
from .._events import INTERRUPTED, TIMED_OUT
from .._runtime._process_exit import contained
from .._runtime._user_functions import awaited
from .._step import Attempt
from .._steps._scope import escape
from ._guardrails import durable_guardrails
from ._model_reply import tokens_of, usage_of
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
from ._run_state import Paused, dump_state, load_state
from ._runner_call import Invocation
from ._tool_outputs import HELD, decoded, encoded, for_the_model, parts_of, storable

_INNER_USAGE = "innerUsage"  # the `usage` of a record counts for the run, and the inner steps have these tokens already
_CANCEL_TIME = 2.0  # after a tool's own timeout, the SDK waits for as long as the tool ignores the cancel


def durable_tool(invocation: Invocation, tool: FunctionTool) -> FunctionTool:
    """Returns a copy of a tool whose calls and guardrails are steps."""

    async def invoke(context: ToolContext[Any], arguments: str) -> Any:
        context.agent, context.run_config = invocation.agent, invocation.config  # the tool gets the user's objects
        if invocation.caller.ended:
            return await sdk_tools.invoke_function_tool(function_tool=tool, context=context, arguments=arguments)
        return await _Call(invocation, tool, context, arguments).perform()

    durable = copy.copy(tool)
    durable.on_invoke_tool = invocation.own(invoke)
    durable.needs_approval = _approval_rule(tool)
    durable.timeout_seconds = None  # the limit applies inside the step, so that a timeout is its recorded result
    durable.tool_input_guardrails = durable_guardrails(invocation, tool.tool_input_guardrails)
    durable.tool_output_guardrails = durable_guardrails(invocation, tool.tool_output_guardrails)
    return durable


def _approval_rule(tool: FunctionTool) -> Any:
    """Returns the `needs_approval` for the copy of a tool.

    The SDK always requires an approval if the rule would see other arguments than the tool gets. It cannot check that
    for a copy.
    """
    if not callable(rule := tool.needs_approval):
        return rule

    async def needs_approval(context: Any, arguments: dict[str, Any], call_id: str) -> Any:
        return validation_changes(tool, arguments) or await awaited(rule(context, arguments, call_id))

    return needs_approval


class _Call:
    """One call of a tool.

    Its outcome has the `output` as JSON, and can have the `object`, the `metadata` of the result, the `usage` of an
    agent that is the tool, and the state of that agent if it has `paused` for an approval. If readers get the output at
    once, it is the step's value, and the record has the rest. Otherwise the value has the whole outcome.

    The rest can also have the `customData` of an MCP server, and `skipsSchema` if a tool with an output schema failed.
    """

    def __init__(self, invocation: Invocation, tool: FunctionTool, context: ToolContext[Any], arguments: str) -> None:
        self._invocation, self._tool, self._context, self._arguments = invocation, tool, context, arguments
        self._id = invocation.id_of_step(context.tool_call_id)
        self._scope = tool_state.get_agent_tool_state_scope(context)
        self._outputs: list[Any] = []  # has the output if the tool has run on this host
        self._record: JsonObject = {}

    async def perform(self) -> Any:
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
            text = str(failure)
            if isinstance(failure, StepInterrupted):
                text = TIMED_OUT if failure.code else INTERRUPTED
            value = text if live_events else {"output": text}
            skip_output_schema(context)
        if not live_events:
            outcome = value
        elif isinstance(value, dict) and HELD in value:
            outcome = value[HELD]
            if "paused" not in outcome:
                live_events.held_results[self._id] = outcome
        else:
            outcome = {**self._record, "output": value}
            live_events.record_result(self._id)
        if outcome.get("skipsSchema") or outcome["output"] in (INTERRUPTED, TIMED_OUT):
            skip_output_schema(context)
        return self._outputs[0] if self._outputs else await self._recalled(outcome)

    def _timeout(self) -> float | None:
        """Returns the shorter of `tool_timeout` and the tool's own limit, if there is any."""
        own = self._tool.timeout_seconds
        limits = (self._invocation.caller.tool_timeout, own and own + _CANCEL_TIME)
        return min(filter(None, limits), default=None)

    async def _run(self, attempt: Attempt) -> Any:
        """Runs the tool, and returns the value of its step."""
        tool, context = self._tool, self._context
        if live_events := self._invocation.live_events:
            live_events.attempts[self._id] = attempt
        shared, context.usage = context.usage, copy.deepcopy(context.usage)  # parallel tools add to it, too
        known = len(shared.request_usage_entries)
        if waiting := self._paused_agent():
            set_usage(waiting.to_state(), context.usage)
        try:
            output = await self._invoke(_marking_failures(tool, attempt))
        finally:
            usage = [tokens_of(request) for request in context.usage.request_usage_entries[known:]]
            context.usage = _with_added(shared, usage)
        if attempt.is_given_up:
            return None
        self._outputs.append(output)
        attempt.has_output = True

        stored = storable(tool, output)
        rest: JsonObject = {"usage": usage} if usage else {}
        if output_schema_of(tool) and (attempt.result_metadata or {}).get("failed"):
            rest["skipsSchema"] = True
            skip_output_schema(context)
        if data := custom_data(context):
            rest["customData"] = data
        if repr(stored) != repr(output):
            rest |= encoded(output)
        if not isinstance(stored, str):
            form = {METADATA: {"parts" if parts_of(output) else "json": True}}
            attempt.result_metadata = (attempt.result_metadata or {}) | form
        if waiting := self._paused_agent():
            rest["paused"] = dump_state(waiting.to_state())
        if not self._invocation.live_events:
            return {"output": stored, **rest}
        if "paused" in rest or self._may_be_replaced():
            attempt.withholds_result = True
            return {HELD: {"output": stored, "metadata": attempt.result_metadata, **rest}}
        attempt.record_fields.update({_INNER_USAGE if name == "usage" else name: value for name, value in rest.items()})
        return stored

    async def _invoke(self, tool: FunctionTool) -> Any:
        """The SDK gives the model the exceptions of a tool, but not its SystemExit."""
        context = self._context
        work = sdk_tools.invoke_function_tool(function_tool=tool, context=context, arguments=self._arguments)
        try:
            return await contained(work)
        except Exited as error:
            if not (describe := sdk_tools.resolve_function_tool_failure_error_function(tool)):
                raise
            return await awaited(describe(context, error))

    def _paused_agent(self) -> Any:
        """Returns the result of the agent that is this tool, if it waits for approvals."""
        call = self._context.tool_call
        result = tool_state.peek_agent_tool_run_result(call, scope_id=self._scope) if call else None
        return result if result and result.interruptions else None

    def _may_be_replaced(self) -> bool:
        """Reports whether a guardrail can still replace or reject the output. Readers then get it later."""
        may_be_final = self._invocation.agent.tool_use_behavior != "run_llm_again"
        return bool(self._tool.tool_output_guardrails) or (may_be_final and self._invocation.has_output_guardrails)

    async def _recalled(self, outcome: JsonObject) -> Any:
        """Does what the call has done to the SDK's state on another host, and returns its output."""
        context = self._context
        _with_added(context.usage, outcome.get(_INNER_USAGE) or outcome.get("usage", []))
        set_custom_data(context, outcome.get("customData"))
        if context.tool_call:
            tool_state.drop_agent_tool_run_result(context.tool_call, scope_id=self._scope)
            if "paused" in outcome:
                paused: Any = Paused(await load_state(outcome["paused"], agent_of_tool(self._tool), context.context))
                tool_state.record_agent_tool_run_result(context.tool_call, paused, scope_id=self._scope)
        # The code around the agent reads the object. The model must get the same as before, even if it has an address.
        output = decoded(outcome, outcome["output"])
        is_same = for_the_model(storable(self._tool, output)) == for_the_model(outcome["output"])
        return output if is_same else outcome["output"]


def _with_added(usage: Usage, requests: list[JsonObject]) -> Usage:
    for tokens in requests:
        usage.add(usage_of(tokens))
    return usage


def _marking_failures(tool: FunctionTool, attempt: Attempt) -> FunctionTool:
    """Returns a copy of a tool for one attempt. The SDK turns an exception or a timeout into a usual result."""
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
        # The SDK applies `tool_error_formatter` only to a tool without a function of its own, so not to the copy.
        describe = sdk_tools.maybe_invoke_function_tool_failure_error_function
        return describe(function_tool=tool, context=context, error=error)

    copied = copy.copy(tool)
    copied.timeout_error_function = marking(tool.timeout_error_function or describe_timeout)
    if failure_function:
        sdk_tools.set_function_tool_failure_error_function(copied, marking(describe_failure))
    return copied
