"""Finds the setups in which a tool of `no_repeat` could still run twice, so that they fail before the tool runs.

`no_repeat` lists the tools that must not run again after a crash. For that, a new host must recognize the tool's call.
A call inside another such tool is always safe, because the outer tool does not run again.
"""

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


def unwrapped_tool_error(name: str, details: dict[str, Any]) -> ValueError | None:
    """Returns an error if an inner agent starts a tool of `no_repeat` without the wrapper `durable_tools`.

    An agent inside a tool can have the tools of the outer agent without its middleware, as in Deep Agents. `details`
    are the arguments of the callback `on_tool_start`.
    """
    enclosing = innermost_call()
    if not enclosing or not is_outside_no_repeat_tools() or not is_no_repeat_in_outer_agent(name):
        return None
    # With `durable_tools`, the innermost enclosing call is this tool's own call, so it has the same namespace.
    namespace = (details.get("metadata") or {}).get("langgraph_checkpoint_ns", enclosing.namespace)
    is_called_by_model = bool(details.get("tool_call_id"))
    if not is_called_by_model or namespace == enclosing.namespace:
        return None
    return ValueError(
        f"no_repeat cannot protect the tool {name} in the agent inside the tool "
        f"{enclosing.request.tool_call['name']}. Give that agent durable_tools, too"
    )
