"""Runs an agent of the SDK in a run."""

from collections.abc import Collection, Iterator
from typing import Any

from agents import Agent, FunctionTool, RunConfig, Runner, RunResult

from .._conversation import without_untrusted
from .._run import Run
from .._step import current_step
from ._agents import config_of, obstacles, wrapped
from ._discovery import agents_as_tools, agents_in, tool_names_in
from ._history import input_items
from ._inner import check_no_repeat, watch_runner
from ._model import DurableModel
from ._tools import current_tool, durable_tool, show_missing_results


async def invoke(
    run: Run,
    agent: Agent[Any],
    *,
    no_repeat: Collection[str | FunctionTool] = (),
    allow_untrusted_instructions: bool = False,
    **options: Any,
) -> RunResult:
    """Runs an agent with the conversation of the run, and returns the result of `Runner.run`.

    `no_repeat` has the tools, or their names, that do not run again if a host dies during their call. They can belong
    to inner agents. With `allow_untrusted_instructions`, the model also gets the system and developer messages of
    tickets that may not write. `options` go to `Runner.run`.

    If the agent has something that cannot be made durable, this raises ValueError before the first model call.
    """
    config = config_of(options.pop("run_config", None))
    if reasons := [*obstacles(agent, config, options), *_unseen(agent)]:
        raise ValueError(f"runlog cannot make this durable: {'; '.join(reasons)}")
    names = _names_of(no_repeat, agent)
    messages = run.messages if allow_untrusted_instructions else without_untrusted(run.messages)
    input = options.pop("input") if "input" in options else input_items(messages)
    if isinstance(input, list) and not allow_untrusted_instructions:  # the host can pass `run.messages` on
        input = without_untrusted(input)

    execution, outer = run._execution, current_step()
    agent, config = wrapped(
        agent,
        config,
        lambda model: DurableModel(execution, model, outer),
        lambda tool: durable_tool(execution, names, tool),
    )
    watch_runner()
    token = current_tool.set(None)  # if a tool calls `invoke`, this is still no inner agent
    try:
        result = await Runner.run(agent, input, run_config=config, **options)
    finally:
        current_tool.reset(token)
    await show_missing_results(execution, result.to_input_list())
    return result


def _unseen(agent: Agent[Any]) -> Iterator[str]:
    """Yields what readers would see too early, or never."""
    for tool in agent.tools:
        if isinstance(tool, FunctionTool) and tool.tool_output_guardrails:
            yield f"the log would show the output of {tool.name} before its guardrails"
    for inner in agents_as_tools(agent):
        for tool in inner.tools:
            if isinstance(tool, FunctionTool) and tool.needs_approval:
                yield f"the tool {tool.name} of the inner agent {inner.name} needs approval"


def _names_of(no_repeat: Collection[str | FunctionTool], agent: Agent[Any]) -> frozenset[str]:
    if isinstance(no_repeat, str):
        raise TypeError("no_repeat takes a list of names")
    names = frozenset(one if isinstance(one, str) else one.name for one in no_repeat)
    if not names:
        return names
    if unknown := {one for one in no_repeat if isinstance(one, str)} - tool_names_in(agent):
        hint = "If a tool makes an agent when it runs, give that agent's tool in place of its name"
        raise ValueError(f"no_repeat names tools that the agent does not have: {', '.join(sorted(unknown))}. {hint}")
    for inner in agents_in(agent)[1:]:
        check_no_repeat(inner, [*obstacles(inner, RunConfig(), {})], names)
    return names
