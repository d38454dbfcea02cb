"""Rejects, before the first model request, what would silently let a tool run twice."""

from collections.abc import Callable, Collection
from typing import Any

from pydantic_ai import AbstractToolset, ExternalToolset, FunctionToolset, Tool, ToolDefinition, UserError
from pydantic_ai.agent import AbstractAgent
from pydantic_ai.toolsets import DynamicToolset

type ToolReference = str | Tool[Any] | Callable[..., Any]


class NoRepeat:
    """The option `no_repeat`. A misspelled name would protect nothing."""

    def __init__(self, tools: Collection[ToolReference], agent: AbstractAgent[Any, Any]) -> None:
        if isinstance(tools, str):
            raise TypeError("no_repeat takes a list of tools or of their names")
        self.names = frozenset(map(_name_of, tools))
        leaves = _leaves_of(agent.toolsets)
        static = {name for leaf in leaves if isinstance(leaf, FunctionToolset) for name in leaf.tools}
        # A dynamic toolset can offer a tool in only some runs.
        can_check = not any(isinstance(leaf, DynamicToolset) for leaf in leaves)
        self._unchecked = {name for name in tools if isinstance(name, str) and can_check} - static

    def check(self, offered: list[ToolDefinition]) -> None:
        """Raises ValueError if a name is neither that of a function nor among the first tools that the model gets."""
        unknown, self._unchecked = self._unchecked - {tool.name for tool in offered}, set()
        if unknown:
            hint = "For the tool of an inner agent, give its function in place of its name"
            raise ValueError(
                f"no_repeat names tools that the agent does not have: {', '.join(sorted(unknown))}. {hint}"
            )


def check_toolsets(toolsets: Collection[AbstractToolset[Any]]) -> None:
    """Pydantic AI hands an engine only the calls of its own three kinds of toolsets."""
    for leaf in _leaves_of(toolsets):
        # The module of MCPToolset needs an optional package, so it is not imported.
        is_mcp = any(kind.__module__.startswith("pydantic_ai.mcp") for kind in type(leaf).__mro__)
        if not (is_mcp or isinstance(leaf, FunctionToolset | DynamicToolset | ExternalToolset)):
            remedy = 'Wrap it, as in DynamicToolset(lambda _: toolset, id="shop")'
            raise UserError(f"The tools of {type(leaf).__name__} would run again after a takeover. {remedy}")


def _leaves_of(toolsets: Collection[AbstractToolset[Any]]) -> list[AbstractToolset[Any]]:
    leaves: list[AbstractToolset[Any]] = []
    for toolset in toolsets:
        toolset.apply(leaves.append)
    return leaves


def _name_of(tool: ToolReference) -> str:
    if isinstance(tool, str):
        return tool
    return tool.name if isinstance(tool, Tool) else tool.__name__
