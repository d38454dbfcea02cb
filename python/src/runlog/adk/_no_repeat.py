"""The option `no_repeat`. A misspelled name would protect nothing, so it fails before the first model request."""

from collections.abc import Callable, Collection, Iterable
from typing import Any

from google.adk.tools.base_tool import BaseTool

type ToolReference = str | BaseTool | Callable[..., Any]


class NoRepeat:
    """The names of the tools that must not run twice."""

    def __init__(self, tools: Collection[ToolReference]) -> None:
        if isinstance(tools, str):
            raise TypeError("no_repeat takes a list of tools or of their names")
        self.names = frozenset(map(_name_of, tools))
        self._unseen = set(self.names)
        self.unlisted: set[object] = set()
        """The toolsets that may still offer further tools."""

    def note(self, tools: Iterable[BaseTool]) -> None:
        """Gets tools that the app has."""
        self._unseen -= {tool.name for tool in tools}

    def check(self) -> None:
        """Raises ValueError if all tools are known, and a name is not among them."""
        if self._unseen and not self.unlisted:
            raise ValueError(f"no_repeat names tools that the app does not have: {', '.join(sorted(self._unseen))}")


def _name_of(tool: ToolReference) -> str:
    if isinstance(tool, str):
        return tool
    return tool.name if isinstance(tool, BaseTool) else tool.__name__
