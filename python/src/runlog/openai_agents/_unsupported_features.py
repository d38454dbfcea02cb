"""Rejects, before the first model call, the features of the OpenAI Agents SDK that cannot be durable.

Some features keep state that a new host would lack, such as a sandbox. Others run tools without a step. An inner agent,
which runs inside a tool, may always have tools without a step. It may keep such state only if that tool is in
`no_repeat`, because no new host runs such a tool again.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

from agents import (
    Agent,
    CodeInterpreterTool,
    FileSearchTool,
    FunctionTool,
    HostedMCPTool,
    ImageGenerationTool,
    ModelSettings,
    RunConfig,
    RunState,
    WebSearchTool,
)
from pydantic_core import to_jsonable_python

from .._warnings import warn_once
from ._agent_discovery import team_of
from ._invoke_state import Caller, Invocation
from ._private_api import may_need_approval

_HOSTED_TOOLS = (CodeInterpreterTool, FileSearchTool, ImageGenerationTool, WebSearchTool)  # part of a model call
_OTHER_HISTORIES = ("session", "conversation_id", "previous_response_id", "auto_previous_response_id")
_REASONS_BY_CONFIG_FIELD = {
    "sandbox": "a new host would lack the files of the sandbox",
    "input_queue": "a new host would lack the messages of input_queue. Use `steer` of `invoke`",
}
_INNER_AGENT_HINT = "An inner agent may have it if its tool is in no_repeat"


def check_run(agent: Agent[Any], config: RunConfig, options: Mapping[str, Any], no_repeat: frozenset[str]) -> None:
    """Raises ValueError if the arguments of `invoke` cannot work."""
    reasons = [f"the history comes from the log, not from {name}" for name in _OTHER_HISTORIES if options.get(name)]
    # The team is the agent, and all agents that it reaches through handoffs and tools.
    team = team_of(agent)
    reasons += _config_reasons(config)
    reasons += _sandbox_reasons(agent, no_repeat)
    if _has_persistent_reasoning(team, config):
        warn_once(
            "invoke cannot continue persistent reasoning after its deadline. It then returns a result without a "
            "final output, and `to_state().checkpoint_reason` says why"
        )
    if isinstance(options.get("input"), RunState):
        reasons.append("the input is a RunState. Decide approvals with the `resume` of the next run")
    if any(map(_may_interrupt, team)):
        reasons += _duplicate_name_reasons(team)
    _reject(reasons)


def check_inner_run(caller: Caller, config: RunConfig) -> None:
    """Raises ValueError if the `run_config` of an inner agent cannot work.

    `caller` describes the tool that runs the agent. If that is in `no_repeat`, no new host runs it, so all is allowed.
    """
    if not caller.may_repeat:
        return
    if reasons := [f"{reason}. {_INNER_AGENT_HINT}" for reason in _config_reasons(config)]:
        warn_once(f"an inner agent cannot run: {'; '.join(reasons)}")  # the SDK hides the exceptions of tools
        _reject(reasons)


def check_agent(invocation: Invocation, agent: Agent[Any]) -> None:
    """Raises ValueError if an agent has a tool that the log could not show, or that `no_repeat` could not protect."""
    others = [tool for tool in agent.tools if not isinstance(tool, FunctionTool)]
    check_protection(others, invocation.caller.no_repeat)
    if invocation.is_top_level:  # readers do not see the tool calls of an inner agent, so it may have any tool
        _reject([f"the agent {agent.name} has a {_kind_of(tool)}" for tool in others if not _is_hosted(tool)])


def check_protection(tools: Iterable[Any], no_repeat: frozenset[str]) -> None:
    """Raises ValueError if `no_repeat` names a tool whose calls are no steps."""
    for tool in tools:
        if tool.name in no_repeat and not isinstance(tool, FunctionTool):
            raise ValueError(
                f"no_repeat cannot protect {tool.name}, because the calls of a {_kind_of(tool)} are no steps"
            )


def _sandbox_reasons(agent: Agent[Any], no_repeat: frozenset[str]) -> list[str]:
    """Describes each sandbox agent, except for those behind a tool of `no_repeat`."""
    return [
        f"a new host would lack the sandbox of the agent {reached.name}. {_INNER_AGENT_HINT}"
        for reached in team_of(agent, without=no_repeat)
        if hasattr(reached, "default_manifest")  # only the SDK's sandbox agents have it
    ]


def _duplicate_name_reasons(team: list[Agent[Any]]) -> list[str]:
    """Describes each name that several agents have. The SDK finds the agents of a stored state by their names."""
    counts = Counter(agent.name for agent in team)
    return [f"approvals need unique names, and several agents are {name!r}" for name in counts if counts[name] > 1]


def _has_persistent_reasoning(team: list[Agent[Any]], config: RunConfig) -> bool:
    return any(_is_persistent(agent.model_settings) for agent in team) or _is_persistent(config.model_settings)


def _config_reasons(config: RunConfig) -> list[str]:
    return [reason for name, reason in _REASONS_BY_CONFIG_FIELD.items() if getattr(config, name, None) is not None]


def _is_persistent(settings: ModelSettings | None) -> bool:
    reasoning = to_jsonable_python(settings and settings.reasoning) or {}
    return (reasoning.get("experimental") or {}).get("persistent") is not None


def _may_interrupt(agent: Agent[Any]) -> bool:
    servers = [*map(may_need_approval, agent.mcp_servers), agent.mcp_config.get("tool_needs_approval")]
    return any(servers) or any(getattr(tool, "needs_approval", False) for tool in agent.tools)


def _is_hosted(tool: object) -> bool:
    """Returns whether the provider runs a tool entirely inside a model call, without waiting for an approval."""
    if isinstance(tool, HostedMCPTool):
        return tool.tool_config.get("require_approval") == "never"
    return isinstance(tool, _HOSTED_TOOLS)


def _kind_of(tool: object) -> str:
    needs_approval = isinstance(tool, HostedMCPTool) and not _is_hosted(tool)
    return type(tool).__name__ + (' without require_approval="never"' if needs_approval else "")


def _reject(reasons: list[str]) -> None:
    if reasons:
        raise ValueError(f"runlog cannot make this durable: {'; '.join(reasons)}")
