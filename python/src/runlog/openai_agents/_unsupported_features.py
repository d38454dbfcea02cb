"""Rejects, before the first model call, the features of the OpenAI Agents SDK that cannot be durable.

Some features keep state that a new host would lack, such as a sandbox. Others run tools without a step. An inner agent,
which runs inside a tool, may always have tools without a step. It may keep such state only if that tool is in
`no_repeat`, because no new host runs such a tool again.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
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
    RunContextWrapper,
    RunState,
    WebSearchTool,
)
from pydantic_core import to_jsonable_python

from .._warnings import warn_once
from ._agent_discovery import reachable, team_of
from ._invoke_state import Caller, Invocation
from ._private_api import may_need_approval

_HOSTED_TOOLS = (CodeInterpreterTool, FileSearchTool, ImageGenerationTool, WebSearchTool)  # part of a model call
_OTHER_HISTORIES = ("session", "conversation_id", "previous_response_id", "auto_previous_response_id")
_UNSUPPORTED = {
    "sandbox": "a new host would lack the files of the sandbox",
    "input_queue": "a new host would lack the messages of input_queue. Use `steer` of `invoke`",
}
_PROTECT = "An inner agent may have it if its tool is in no_repeat"


def check_run(agent: Agent[Any], config: RunConfig, options: Mapping[str, Any], no_repeat: frozenset[str]) -> None:
    """Raises ValueError if the arguments of `invoke` cannot work."""
    reasons = [f"the history comes from the log, not from {name}" for name in _OTHER_HISTORIES if options.get(name)]
    team = team_of(agent)
    reasons += _unsupported_in(config)
    # Only the SDK's sandbox agents have `default_manifest`. Those behind a tool of `no_repeat` are allowed.
    sandboxed = [one for one in team_of(agent, without=no_repeat) if hasattr(one, "default_manifest")]
    reasons += [f"a new host would lack the sandbox of the agent {one.name}. {_PROTECT}" for one in sandboxed]
    if any(_is_persistent(one.model_settings) for one in team) or _is_persistent(config.model_settings):
        warn_once(
            "invoke cannot continue persistent reasoning after its deadline. It then returns a result without a "
            "final output, and `to_state().checkpoint_reason` says why"
        )
    if isinstance(options.get("input"), RunState):
        reasons.append("the input is a RunState. Decide approvals with the `resume` of the next run")
    if any(map(_may_interrupt, team)):  # the SDK finds the agents of a stored state by their names
        names = Counter(one.name for one in team)
        reasons += [
            f"approvals need unique names, and several agents are {name!r}" for name in names if names[name] > 1
        ]
    _reject(reasons)


def check_inner_run(caller: Caller, config: RunConfig) -> None:
    """Raises ValueError if the `run_config` of an inner agent cannot work. In `no_repeat`, no new host continues it."""
    if caller.may_repeat and (reasons := [f"{reason}. {_PROTECT}" for reason in _unsupported_in(config)]):
        warn_once(f"an inner agent cannot run: {'; '.join(reasons)}")  # the SDK hides the exceptions of tools
        _reject(reasons)


def check_agent(invocation: Invocation, agent: Agent[Any]) -> None:
    """Raises ValueError if an agent has a tool that the log could not show, or that `no_repeat` could not protect."""
    others = [tool for tool in agent.tools if not isinstance(tool, FunctionTool)]
    _check_protection(others, invocation.caller.no_repeat)
    # Only the top-level agent has `live_events`. The tool calls of an inner agent are not shown, so it may have any
    # tool.
    if invocation.live_events:
        _reject([f"the agent {agent.name} has a {_kind_of(tool)}" for tool in others if not _is_hosted(tool)])


async def checked_names(no_repeat: Collection[str | FunctionTool], agent: Agent[Any], context: Any) -> frozenset[str]:
    """Returns the names in `no_repeat`. It raises ValueError if one of them would protect nothing."""
    if isinstance(no_repeat, str):
        raise TypeError("no_repeat takes a list of names")
    names = frozenset(one if isinstance(one, str) else one.name for one in no_repeat)
    if not names:
        return names
    found = reachable(agent)
    agents = [one for one in found if isinstance(one, Agent)]
    tools = [tool for one in agents for tool in one.tools] + [one for one in found if isinstance(one, FunctionTool)]
    unknown = {one for one in no_repeat if isinstance(one, str)} - {tool.name for tool in tools}
    for one in agents:
        _check_protection(one.tools, names)
        # Listing the tools of an MCP server needs a request, so do it only while a name is still unknown.
        if unknown and one.mcp_servers:
            unknown -= {tool.name for tool in await one.get_mcp_tools(RunContextWrapper(context))}
    if unknown:
        hint = "If a tool makes an agent when it runs, give that agent's tool in place of its name"
        raise ValueError(f"no_repeat names tools that the agent does not have: {', '.join(sorted(unknown))}. {hint}")
    return names


def _unsupported_in(config: RunConfig) -> list[str]:
    return [reason for name, reason in _UNSUPPORTED.items() if getattr(config, name, None) is not None]


def _is_persistent(settings: ModelSettings | None) -> bool:
    reasoning = to_jsonable_python(settings and settings.reasoning) or {}
    return (reasoning.get("experimental") or {}).get("persistent") is not None


def _check_protection(tools: Iterable[Any], no_repeat: frozenset[str]) -> None:
    for tool in tools:
        if tool.name in no_repeat and not isinstance(tool, FunctionTool):
            raise ValueError(
                f"no_repeat cannot protect {tool.name}, because the calls of a {_kind_of(tool)} are no steps"
            )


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
