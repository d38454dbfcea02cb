"""Makes an agent durable, and finds out beforehand whether that is possible."""

import copy
import dataclasses
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from agents import (
    Agent,
    CodeInterpreterTool,
    FileSearchTool,
    FunctionTool,
    ImageGenerationTool,
    Model,
    ModelProvider,
    RunConfig,
    WebSearchTool,
)

from ._model import Proxy

_HOSTED_TOOLS = (CodeInterpreterTool, FileSearchTool, ImageGenerationTool, WebSearchTool)  # part of a model call
_OTHER_HISTORIES = ("session", "conversation_id", "previous_response_id", "auto_previous_response_id")
_ORIGINAL = "_runlog_original"


def obstacles(agent: Agent[Any], config: RunConfig, options: Mapping[str, Any]) -> Iterator[str]:
    """Yields the reasons why the model calls and tools of an agent cannot be steps."""
    if agent.handoffs:
        yield "the agent has handoffs"
    if agent.mcp_servers:
        yield "the agent has mcp_servers"
    if getattr(config, "sandbox", None):
        yield "the run has a sandbox"
    yield from (f"the history comes from the log, not from {name}" for name in _OTHER_HISTORIES if options.get(name))
    for tool in agent.tools:
        if not isinstance(tool, FunctionTool):
            if not isinstance(tool, _HOSTED_TOOLS):
                yield f"the agent has a {type(tool).__name__}"
        elif tool.needs_approval:
            yield f"the tool {tool.name} needs approval"


def config_of(given: RunConfig | dict[str, Any] | None) -> RunConfig:
    """Returns the `run_config` that the SDK uses."""
    return RunConfig(**given) if isinstance(given, dict) else given or RunConfig()


def wrapped(
    agent: Agent[Any],
    config: RunConfig,
    wrap_model: Callable[[Model], Model],
    wrap_tool: Callable[[FunctionTool], FunctionTool],
) -> tuple[Agent[Any], RunConfig]:
    """Returns copies whose models and function tools are wrapped. An inner agent loses inherited wrappers."""

    def model(given: Model) -> Model:
        return wrap_model(given.original if isinstance(given, Proxy) else given)

    def tool(given: FunctionTool) -> FunctionTool:
        original = getattr(given, _ORIGINAL, given)
        if (result := wrap_tool(original)) is not original:
            setattr(result, _ORIGINAL, original)
        return result

    # Names of models stay as they are, because the SDK derives default settings from them.
    agent = copy.copy(agent)
    agent.tools = [tool(one) if isinstance(one, FunctionTool) else one for one in agent.tools]
    if isinstance(agent.model, Model):
        agent.model = model(agent.model)
    config = dataclasses.replace(config, model_provider=_Provider(config.model_provider, model))
    if isinstance(config.model, Model):
        config.model = model(config.model)
    return agent, config


class _Provider(ModelProvider):
    def __init__(self, provider: ModelProvider, wrap: Callable[[Model], Model]) -> None:
        self._provider, self._wrap = provider, wrap

    def get_model(self, model_name: str | None) -> Model:
        return self._wrap(self._provider.get_model(model_name))
