"""Finds the setups in which a tool lacks the protection that it was given, so that they fail before the tool runs.

`no_repeat` lists the tools that must not run again after a crash. For that, a new host must recognize the tool's call.
A call inside another such tool is always safe, because the outer tool does not run again.
"""

from collections.abc import Collection
from typing import Any

from langchain_core.runnables import RunnableConfig

from .._namespaces import graph_of
from .._private_api import checkpointer_of
from .._state._checkpointer import Saver
from ._enclosing_tool_calls import innermost_call, is_no_repeat_in_outer_agent, is_outside_no_repeat_tools


def check_has_checkpoints(name: str, config: RunnableConfig, saver: Saver) -> None:
    """Raises unless the tool's graph uses the run's checkpointer. Without it, a new host gets new tool call ids."""
    if is_outside_no_repeat_tools() and not _has_checkpoints(config, saver):
        raise ValueError(
            f"no_repeat cannot protect the tool {name}, because its graph does not use "
            "the run's checkpointer. Remove checkpointer=False, and give the graph no `configurable` of its own"
        )


def _has_checkpoints(config: RunnableConfig, saver: Saver) -> bool:
    # LangGraph ends the path of a `@task` of its functional API with True.
    is_task = config.get("metadata", {}).get("langgraph_path", [None])[-1] is True
    graph = graph_of(config["configurable"]["checkpoint_ns"])
    return isinstance(checkpointer_of(config), Saver) and (is_task or graph in saver.opened)


class UnwrappedTools:
    """Finds the calls of one invocation that lack the `durable_tools` which their tool was given."""

    def __init__(self, no_repeat: Collection[str]) -> None:
        """`no_repeat` has the names in that option of all the graph's ToolNodes."""
        self._no_repeat = no_repeat
        self.dropped: dict[str, set[str]] = {}
        """By the namespace of a node: its tools whose wrapper a builder has dropped (see `_dropped_wrappers.py`)."""

    def error_for(self, name: str, details: dict[str, Any], *, is_in_step: bool) -> ValueError | None:
        """Returns an error if a tool must not begin. `details` are the arguments of the callback `on_tool_start`."""
        enclosing = innermost_call()
        namespace = (details.get("metadata") or {}).get("langgraph_checkpoint_ns", enclosing and enclosing.namespace)
        is_called_by_model = bool(details.get("tool_call_id"))
        # With `durable_tools`, the innermost enclosing call is this tool's own call, so it has the same namespace.
        is_wrapped = enclosing is not None and namespace == enclosing.namespace
        if not is_called_by_model or is_wrapped or not is_outside_no_repeat_tools():
            return None
        # An agent inside a tool can have the tools of the outer agent without its middleware, as in Deep Agents.
        if enclosing and is_no_repeat_in_outer_agent(name):
            return ValueError(
                f"no_repeat cannot protect the tool {name} in the agent inside the tool "
                f"{enclosing.request.tool_call['name']}. Give that agent durable_tools, too"
            )
        if name in self.dropped.get(str(namespace), ()):
            return ValueError(
                f"the tool {name} was given durable_tools, but the graph runs it in a new ToolNode without that. "
                "With create_supervisor, add the handoff tools to your ToolNode. "
                "If this node should have no wrapper, give it a copy: tool.model_copy()"
            )
        if name in self._no_repeat and not is_in_step:
            return ValueError(f"no_repeat cannot protect the tool {name} in a node without durable_tools")
        return None
