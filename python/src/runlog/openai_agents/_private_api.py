"""Reads and sets the undocumented attributes of the OpenAI Agents SDK, which an update of the SDK can break.

`SDK.require` makes the import fail if a name is missing that all supported versions have. Names that only newer
versions have are read with a default, and setting them has no effect on older versions.
"""

import json
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from agents import Agent, FunctionTool, Handoff, RunResult, RunState, Usage, function_tool
from agents.result import RunResultBase
from agents.tool_context import ToolContext

from .._framework_versions import Framework

SDK = Framework("openai-agents", oldest="0.10", newest="0.32")
SDK.warn_if_untested()

SDK.require(
    "agents",
    "FunctionTool._agent_instance",
    "Handoff._agent_ref",
    "RunResult._last_agent",
    "RunState._agent_tool_state_scope_id",
    "RunState._context",
    "RunState._current_agent",
    "RunState._current_step",
    "RunState._last_processed_response",
    "RunState._original_input",
)
SDK.require(
    "agents.run_internal.run_steps",
    "NextStepInterruption.interruptions",
    "ProcessedResponse.functions",
    "ProcessedResponse.handoffs",
    "ProcessedResponse.interruptions",
    "ToolRunFunction.function_tool",
    "ToolRunFunction.tool_call",
    "ToolRunHandoff.handoff",
    "ToolRunHandoff.tool_call",
)
SDK.require_in(function_tool(lambda: None, name_override="probe"), "FunctionTool", "on_invoke_tool._invoke_tool_impl")

sdk_runs = SDK.require("agents.run", "AgentRunner", "get_default_agent_runner", "set_default_agent_runner")
if TYPE_CHECKING:
    from agents.run import AgentRunner as AgentRunner
else:
    AgentRunner = sdk_runs.AgentRunner

sdk_tools = SDK.require(
    "agents.tool",
    "default_tool_timeout_error_message",
    "invoke_function_tool",
    "maybe_invoke_function_tool_failure_error_function",
    "resolve_function_tool_failure_error_function",
    "set_function_tool_failure_error_function",
)

tool_state = SDK.require(
    "agents.agent_tool_state",
    "drop_agent_tool_run_result",
    "get_agent_tool_state_scope",
    "peek_agent_tool_run_result",
    "record_agent_tool_run_result",
)

FAKE_RESPONSES_ID: str = SDK.require("agents.models.fake_id", "FAKE_RESPONSES_ID").FAKE_RESPONSES_ID

PUBLIC_AGENT = "_agents_public_agent"
"""The attribute by which a copy of an agent points to its original.

From SDK 0.23 on, an approval belongs to an agent object. With this attribute, a copy gets the original's approvals.
"""


# Tools


def agent_of_tool(tool: object) -> Any:
    """Returns the agent of a tool that `as_tool` has made, or None."""
    return getattr(tool, "_agent_instance", None)


def function_of(tool: FunctionTool) -> object:
    """Returns the SDK's wrapper of a tool's function. The user's own function is in the closure of that wrapper."""
    return getattr(tool.on_invoke_tool, "_invoke_tool_impl", tool.on_invoke_tool)


def validation_changes(tool: FunctionTool, arguments: dict[str, Any]) -> bool:
    """Reports whether the function of a tool may get other arguments than the model has sent, such as 9 for "9"."""
    prepare = getattr(tool.on_invoke_tool, "prepare_arguments", None)
    prepared = prepare(json.dumps(arguments), tool.name) if prepare else None
    return prepared is not None and not prepared.unchanged


def output_schema_of(tool: FunctionTool) -> dict[str, Any]:
    """Returns the options that `ItemHelpers.tool_call_output_item` needs for a tool's output schema, or else `{}`."""
    schema = getattr(tool, "output_json_schema", None)
    return {"output_json_schema": schema, "output_type_adapter": tool._output_type_adapter} if schema else {}


def skip_output_schema(context: ToolContext[Any]) -> None:
    """Tells the SDK that the output of a call describes a failure, and so need not fit the tool's output schema."""
    vars(context)["_function_tool_default_failure_handled"] = True


def custom_data(context: ToolContext[Any]) -> Any:
    """Returns what the `custom_data_extractor` of an MCP server has made of a call, or None."""
    return getattr(context, "_custom_data", None)


def set_custom_data(context: ToolContext[Any], data: Any) -> None:
    """Restores what `custom_data` has returned."""
    context._custom_data = data


def may_need_approval(mcp_server: object) -> bool:
    """Reports whether a server has a `require_approval`."""
    return bool(getattr(mcp_server, "_needs_approval_policy", False))


# Models and handoffs


def turn_decision(event: object) -> object:
    """Returns the model's decision on whether the agent's turn ends, or None if it has made none.

    `Model.with_turn_decision` adds it to the last event of a stream.
    """
    return getattr(event, "_agents_control", None)


def agent_of_handoff(handoff: Handoff[Any, Any]) -> Any:
    """Returns the agent of a handoff that `handoff` has made, or None."""
    return handoff._agent_ref and handoff._agent_ref()


def set_agent_of_handoff(handoff: Handoff[Any, Any], agent: Agent[Any]) -> None:
    """Changes the agent that the SDK expects behind a handoff."""
    handoff._agent_ref = weakref.ref(agent)


# Results and states. A state is the SDK's `RunState`, from which it continues after a pause for approvals.


def set_last_agent(result: RunResult, agent: Agent[Any]) -> None:
    """Changes the `last_agent` of a result."""
    result._last_agent = agent


def set_first_agent(result: RunResultBase, agent: Agent[Any]) -> None:
    """Sets the agent from which a result's state finds all other agents.

    The state stores only the approvals of the agents that it finds.
    """
    result._starting_agent_for_state = agent
    if state := getattr(result, "_state", None):  # a streamed result has one
        state._starting_agent = agent


def first_agent(state: RunState[Any]) -> Agent[Any] | None:
    """Returns the agent from which a state finds its other agents. Older versions do not keep it."""
    return getattr(state, "_starting_agent", None)


def current_agent(state: RunState[Any]) -> Agent[Any]:
    """Returns the agent that continues a state."""
    assert state._current_agent is not None
    return state._current_agent


def replace_current_agent(state: RunState[Any], agent: Agent[Any], is_replaced: Callable[[Agent[Any]], bool]) -> None:
    """Makes another agent continue a state. It also gets the open approvals, whose owner the SDK finds by identity."""
    state._current_agent = agent
    for holder in (state._current_step, state._last_processed_response):
        for item in getattr(holder, "interruptions", ()):
            if is_replaced(item.agent):
                item.agent = agent


def replace_open_calls(state: RunState[Any], tool: Callable[[Any], Any], handoff: Callable[[Any], Any]) -> list[Any]:
    """Replaces the tools and handoffs that the last reply of a state has called. It returns the calls of handoffs."""
    if not (response := state._last_processed_response):
        return []
    for function in response.functions:
        function.function_tool = tool(function.function_tool)
    for call in response.handoffs:
        call.handoff = handoff(call.handoff)
    return [call.tool_call for call in response.handoffs]


def inner_results(state: RunState[Any]) -> dict[str, Any]:
    """Returns, for each tool call in the last reply of a state, the result of the agent that runs inside that tool.

    The value is None if the SDK keeps no such result, as for a plain tool.
    """
    response, scope = state._last_processed_response, state._agent_tool_state_scope_id
    calls = [function.tool_call for function in response.functions] if response else []
    return {call.call_id: tool_state.peek_agent_tool_run_result(call, scope_id=scope) for call in calls}


def original_input(state: RunState[Any]) -> Any:
    """Returns the input that the SDK's runner got before it made this state."""
    return state._original_input


def set_usage(state: RunState[Any], usage: Usage) -> None:
    """Makes a state count its tokens in another object."""
    assert state._context is not None
    state._context.usage = usage
