"""Finds the tools that a builder has taken out of a ToolNode with `durable_tools`, and has put into one without it.

For example, `create_supervisor` reads the tools of the node that it gets, adds its handoffs, and makes a new node. That
node has no wrapper, so a crash would repeat its tools. A tool that a program itself gives to two nodes is no such case.
"""

import weakref
from collections.abc import Iterable
from typing import Any

from langchain_core.runnables.config import var_child_runnable_config
from langchain_core.tools import BaseTool

_taken_tools: "weakref.WeakValueDictionary[int, BaseTool]" = weakref.WeakValueDictionary()  # a tool has no hash


class DurableToolsByName(dict[str, BaseTool]):
    """The `tools_by_name` of a node with `durable_tools`. It records that somebody has read the tools."""

    def __getitem__(self, name: str) -> BaseTool:
        self._record_read()
        return super().__getitem__(name)

    def values(self) -> Any:
        self._record_read()
        return super().values()

    def items(self) -> Any:
        self._record_read()
        return super().items()

    def __reduce__(self) -> tuple[Any, ...]:
        """A copy of the node keeps its wrapper, so copying is no read. The default would call `items`."""
        return type(self), (dict(super().items()),)

    def _record_read(self) -> None:
        if not var_child_runnable_config.get():  # a running node reads its own tools
            _taken_tools.update({id(tool): tool for tool in super().values()})


def names_of_taken(tools: Iterable[BaseTool]) -> set[str]:
    """Returns the names of those tools that come from a node with `durable_tools`."""
    return {tool.name for tool in tools if id(tool) in _taken_tools}
