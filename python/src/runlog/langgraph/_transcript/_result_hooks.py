"""Finds the hooks of an agent that can mask a tool's result before the model gets it.

Each hook is a node of the agent's graph. Between the tools and the model, `create_agent` runs `before_model` of each
middleware, and `create_react_agent` its `pre_model_hook`. After a tool with `return_direct`, `after_agent` runs.
"""

import sys
from collections.abc import Iterable, Mapping
from typing import Any

from langchain_core.runnables import RunnableWithFallbacks
from langgraph.prebuilt import ToolNode

from .._private_api import nodes_triggered_by

_BEFORE_MODEL = (".before_model", "pre_model_hook")
_AFTER_AGENT = ".after_agent"
# These hooks of LangChain change no result. A summary can take long, and would delay the results.
_HARMLESS = ("ModelCallLimitMiddleware.before_model", "SummarizationMiddleware.before_model")


class ResultHooks:
    """The hooks of one graph. It is false if there are none."""

    def __init__(self, nodes: Mapping[str, Any]) -> None:
        self._tool_nodes = {name: node.bound for name, node in nodes.items() if isinstance(node.bound, ToolNode)}
        # The method `values` of these dictionaries would count as a builder that takes the tools.
        self.tools = [tool for node in self._tool_nodes.values() for tool in dict.values(node.tools_by_name)]
        self._before_model = [name for name in nodes if name.endswith(_BEFORE_MODEL)]  # in the order in which they run
        can_end_with_result = any(tool.return_direct for tool in self.tools)
        ends_in_hook = can_end_with_result and any(name.endswith(_AFTER_AGENT) for name in nodes)
        self._has_hooks = ends_in_hook or _can_mask(self._before_model)

    def __bool__(self) -> bool:
        return self._has_hooks

    def follow(self, node: str) -> bool:
        """Reports whether the results that a node writes have yet to pass the hooks."""
        return self._has_hooks and (node in self._tool_nodes or _is_hook(node))

    def are_skipped(self, node: str, written_channels: Iterable[str]) -> bool:
        """Reports whether a hook jumps over later ones, as to the end of the agent."""
        if node not in self._before_model:
            return False
        later = self._before_model[self._before_model.index(node) + 1 :]
        return _can_mask(later) and not any(name in self._before_model for name in nodes_triggered_by(written_channels))


def tool_nodes_in(nodes: Mapping[str, Any]) -> list[str]:
    """Returns the names of a graph's ToolNodes. One with fallbacks counts, as these get its exceptions."""
    return [name for name, node in nodes.items() if isinstance(_without_fallbacks(node.bound), ToolNode)]


def masks_pii_in_results(nodes: Mapping[str, Any]) -> bool:
    """Reports whether a graph has LangChain's `PIIMiddleware` with `apply_to_tool_results`."""
    # LangChain is optional. An app that uses this middleware has imported it.
    pii = getattr(sys.modules.get("langchain.agents.middleware"), "PIIMiddleware", None)
    hooks = (getattr(node.bound, "func", None) for name, node in nodes.items() if name.endswith(_BEFORE_MODEL))
    owners: Iterable[Any] = (getattr(hook, "__self__", None) for hook in hooks)
    return pii is not None and any(isinstance(one, pii) and one.apply_to_tool_results for one in owners)


def _without_fallbacks(runnable: object) -> object:
    return runnable.runnable if isinstance(runnable, RunnableWithFallbacks) else runnable


def is_hook_next(channels: Iterable[str]) -> bool:
    """Takes the channels of a checkpoint, and reports whether its graph goes on with a hook."""
    return any(map(_is_hook, nodes_triggered_by(channels)))


def _is_hook(node: str) -> bool:
    return node.endswith((*_BEFORE_MODEL, _AFTER_AGENT))


def _can_mask(hooks: list[str]) -> bool:
    return any(name not in _HARMLESS for name in hooks)
