"""Runs an agent of the SDK in a run."""

import copy
import dataclasses
from collections.abc import Collection, Iterator
from typing import Any

from agents import (
    Agent,
    CodeInterpreterTool,
    FileSearchTool,
    FunctionTool,
    ImageGenerationTool,
    Model,
    RunConfig,
    Runner,
    RunResult,
    WebSearchTool,
)

from .._run import Run
from .._step import current_step
from ._history import input_items
from ._model import DurableModel, DurableProvider
from ._tools import durable_tool, show_missing_results

_HOSTED_TOOLS = (CodeInterpreterTool, FileSearchTool, ImageGenerationTool, WebSearchTool)  # part of a model call
_OTHER_HISTORIES = ("session", "conversation_id", "previous_response_id", "auto_previous_response_id")


async def invoke(run: Run, agent: Agent[Any], *, no_repeat: Collection[str] = (), **options: Any) -> RunResult:
    """Runs an agent with the conversation of the run, and returns the result of `Runner.run`.

    `no_repeat` names the tools that do not run again if a host dies during their call. `options` go to `Runner.run`.
    If the agent has something that cannot be made durable, this raises ValueError before the first model call.
    """
    if isinstance(no_repeat, str):
        raise TypeError("no_repeat takes a list of names")
    given = options.pop("run_config", None) or RunConfig()
    config = RunConfig(**given) if isinstance(given, dict) else given
    if reasons := list(_obstacles(agent, config, options)):
        raise ValueError(f"runlog cannot make this durable: {'; '.join(reasons)}")
    if unknown := set(no_repeat) - {tool.name for tool in agent.tools}:
        raise ValueError(f"no_repeat names tools that the agent does not have: {', '.join(sorted(unknown))}")

    # Names of models stay as they are, because the SDK derives default settings from them.
    durable = copy.copy(agent)
    durable.tools = [
        durable_tool(run, tool, repeat=tool.name not in no_repeat) if isinstance(tool, FunctionTool) else tool
        for tool in agent.tools
    ]
    if isinstance(agent.model, Model):
        durable.model = DurableModel(run, agent.model, current_step())
    config = dataclasses.replace(config, model_provider=DurableProvider(run, config.model_provider))
    if isinstance(config.model, Model):
        config.model = DurableModel(run, config.model, current_step())

    input = options.pop("input") if "input" in options else input_items(run.messages)
    result = await Runner.run(durable, input, run_config=config, **options)
    await show_missing_results(run, result.to_input_list())
    return result


def _obstacles(agent: Agent[Any], config: RunConfig, options: dict[str, Any]) -> Iterator[str]:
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
        elif tool.tool_output_guardrails:
            yield f"the log would show the output of {tool.name} before its guardrails"
