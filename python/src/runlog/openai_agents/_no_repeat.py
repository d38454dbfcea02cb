"""Checks the option `no_repeat` of `invoke`: the tools that must not run again if a host dies during their call.

A misspelled name would silently protect nothing. So each name must belong to a function tool that the agent can reach,
directly, through other agents, or on an MCP server.
"""

from collections.abc import Collection
from typing import Any

from agents import Agent, FunctionTool, RunContextWrapper

from ._agent_discovery import reachable
from ._unsupported_features import check_protection


async def checked_names(no_repeat: Collection[str | FunctionTool], agent: Agent[Any], context: Any) -> frozenset[str]:
    """Returns the names in `no_repeat`. It raises ValueError if one of them would protect nothing."""
    if isinstance(no_repeat, str):
        raise TypeError("no_repeat takes a list of names")
    names = frozenset(tool if isinstance(tool, str) else tool.name for tool in no_repeat)
    if not names:
        return names
    objects = reachable(agent)
    unknown = {name for name in no_repeat if isinstance(name, str)} - _tool_names_in(objects)
    for reached_agent in _agents_in(objects):
        check_protection(reached_agent.tools, names)  # raises for a named tool that is not a function tool
        # Listing the tools of an MCP server needs a request, so do it only while a name is still unknown.
        if unknown and reached_agent.mcp_servers:
            unknown -= await _mcp_tool_names(reached_agent, context)
    _reject_unknown(unknown)
    return names


def _agents_in(objects: list[object]) -> list[Agent[Any]]:
    return [agent for agent in objects if isinstance(agent, Agent)]


def _tool_names_in(objects: list[object]) -> set[str]:
    names = {tool.name for agent in _agents_in(objects) for tool in agent.tools}
    return names | {tool.name for tool in objects if isinstance(tool, FunctionTool)}


async def _mcp_tool_names(agent: Agent[Any], context: Any) -> set[str]:
    return {tool.name for tool in await agent.get_mcp_tools(RunContextWrapper(context))}


def _reject_unknown(unknown: set[str]) -> None:
    if unknown:
        hint = "If a tool makes an agent when it runs, give that agent's tool in place of its name"
        raise ValueError(f"no_repeat names tools that the agent does not have: {', '.join(sorted(unknown))}. {hint}")
