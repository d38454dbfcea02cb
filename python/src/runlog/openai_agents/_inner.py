"""Agents that run inside a tool. Their model calls and tools are steps inside the tool's step. Readers see none.

`as_tool` and the functions of tools call `Runner` themselves. Only the SDK's default runner sees all these calls.
"""

import asyncio
import hashlib
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from typing import Any

from agents import Agent, FunctionTool, Model, ModelBehaviorError, ModelResponse
from agents.items import TResponseStreamEvent
from agents.run import AgentRunner, get_default_agent_runner, set_default_agent_runner
from agents.tool import invoke_function_tool
from agents.tool_context import ToolContext
from pydantic_core import to_json

from .._context import Unstorable, decode, encode
from .._errors import StepInterrupted
from .._events import INTERRUPTED, Json
from .._execution import Execution, escape
from ._agents import config_of, obstacles, wrapped
from ._answer import answer_value, last_events, response_of
from ._discovery import tool_names_in
from ._model import Proxy, model_step
from ._tools import RunningTool, current_tool, storable, tool_step, with_invoker

_PREFIX = "%agent:"  # no name of a user's step begins like this, because `%` is escaped
_ENDS = ("response.completed", "response.incomplete", "response.failed")


def watch_runner() -> None:
    """Makes the agents durable that tools run. All other calls of `Runner` stay as they are."""
    if not isinstance(runner := get_default_agent_runner(), _Runner):
        set_default_agent_runner(_Runner(runner))


def check_no_repeat(agent: Agent[Any], reasons: list[str], no_repeat: frozenset[str]) -> None:
    """Raises ValueError if `no_repeat` names a tool of an inner agent whose tools cannot be steps."""
    if reasons and (names := no_repeat & tool_names_in(agent)):
        what = f"{', '.join(sorted(names))} in the inner agent {agent.name}"
        raise ValueError(f"no_repeat cannot protect {what}: {'; '.join(reasons)}")


class _Runner(AgentRunner):
    def __init__(self, runner: AgentRunner) -> None:
        self._runner = runner

    async def run(self, starting_agent: Agent[Any], input: Any, **options: Any) -> Any:
        with _prepared(starting_agent, input, options) as agent:
            return await self._runner.run(agent, input, **options)

    def run_sync(self, starting_agent: Agent[Any], input: Any, **options: Any) -> Any:
        with _prepared(starting_agent, input, options) as agent:
            return self._runner.run_sync(agent, input, **options)

    def run_streamed(self, starting_agent: Agent[Any], input: Any, **options: Any) -> Any:
        with _prepared(starting_agent, input, options) as agent:
            return self._runner.run_streamed(agent, input, **options)


@contextmanager
def _prepared(agent: Agent[Any], input: Any, options: dict[str, Any]) -> Iterator[Agent[Any]]:
    """Yields the agent to run in place of the given one, and changes the options for it."""
    tool = current_tool.get()
    if tool is None or tool.ended:
        yield agent
        return
    config = config_of(options.get("run_config"))
    reasons = [*obstacles(agent, config, options)] if isinstance(input, str | list) else ["it continues a RunState"]
    check_no_repeat(agent, reasons, tool.no_repeat)
    if not reasons and not _began_without_inner_agents(tool.execution):
        inner = _InnerAgent(tool, agent, input)
        agent, options["run_config"] = wrapped(agent, config, lambda model: _InnerModel(model, inner), inner.durable)
        yield agent
        return
    # This agent is only a part of the tool's step. It runs anew with each attempt, and so do the agents inside it.
    _, options["run_config"] = wrapped(agent, config, lambda model: model, lambda tool: tool)
    token = current_tool.set(None)
    try:
        yield agent
    finally:
        current_tool.reset(token)


def _began_without_inner_agents(execution: Execution) -> bool:
    """Earlier versions of this package stored only the steps that the tool's own code called."""
    order = execution.order()
    return order.behind and not any(name.rpartition("/")[2].startswith(_PREFIX) for name in order.recorded)


class _InnerAgent:
    """One run of an agent inside a tool.

    The names of its steps contain a hash of its input. So parallel runs of an agent cannot get each other's results.
    """

    def __init__(self, caller: RunningTool, agent: Agent[Any], input: str | list[Any]) -> None:
        self.caller = caller
        content = input.encode(errors="surrogatepass") if isinstance(input, str) else to_json(input, fallback=repr)
        numbered = caller.execution.next_name(
            f"{_PREFIX}{escape(agent.name)}:{hashlib.sha256(content).hexdigest()[:12]}"
        )
        self.name = numbered.rpartition("/")[2].replace("#", ":")

    def durable(self, tool: FunctionTool) -> FunctionTool:
        """Returns a copy of a tool whose calls are steps."""

        async def invoke(context: ToolContext[Any], arguments: str) -> Any:
            if self.caller.ended:
                return await invoke_function_tool(function_tool=tool, context=context, arguments=arguments)
            outputs = []

            def store(output: Any) -> Json:
                outputs.append(output)
                return _output_value(tool, output)

            name, caller = f"{self.name}:tool:{escape(context.tool_call_id)}", self.caller
            try:
                value = await tool_step(caller.execution, caller.no_repeat, name, None, tool, context, arguments, store)
            except StepInterrupted:
                return INTERRUPTED
            return outputs[0] if outputs else _output_of(value)

        return with_invoker(tool, invoke)


def _output_value(tool: FunctionTool, output: Any) -> Json:
    """The code around an inner agent can read the outputs of its tools, so they keep their types if possible."""
    value = {"output": storable(tool, output)}
    try:
        return value if repr(value["output"]) == repr(output) else {**value, "object": encode(output)}
    except Unstorable:
        return value


def _output_of(value: Json) -> Any:
    try:
        return decode(value["object"]) if "object" in value else value["output"]
    except Unstorable:
        return value["output"]


class _InnerModel(Proxy):
    def __init__(self, model: Model, agent: _InnerAgent) -> None:
        super().__init__(model)
        self._caller, self._step = agent.caller, f"{agent.name}:model"

    async def get_response(self, *arguments: Any, **options: Any) -> ModelResponse:
        if self._caller.ended:
            return await super().get_response(*arguments, **options)

        async def ask() -> Json:
            response = await self.original.get_response(*arguments, **options)
            name = getattr(self.original, "model", None)
            return answer_value(
                response.response_id, name if isinstance(name, str) else "", response.output, response.usage
            )

        return response_of(await model_step(self._caller.execution, self._step, ask))

    def stream_response(self, *arguments: Any, **options: Any) -> AsyncIterator[TResponseStreamEvent]:
        return (super().stream_response if self._caller.ended else self._stream)(*arguments, **options)

    async def _stream(self, *arguments: Any, **options: Any) -> AsyncIterator[TResponseStreamEvent]:
        """Passes the events on as they arrive, but the last one only when the answer is stored."""
        events: asyncio.Queue[TResponseStreamEvent | None] = asyncio.Queue()
        ends: list[Any] = []

        async def ask() -> Json:
            async for event in self.original.stream_response(*arguments, **options):
                (ends.append if event.type in _ENDS else events.put_nowait)(event)
            if not ends:
                raise ModelBehaviorError("the model's stream ended before its answer was complete")
            response = ends[-1].response
            return answer_value(response.id, getattr(response, "model", ""), response.output or (), response.usage)

        step = asyncio.create_task(model_step(self._caller.execution, self._step, ask))
        step.add_done_callback(lambda _: events.put_nowait(None))
        try:
            while event := await events.get():
                yield event
        finally:
            step.cancel()
        recorded = step.result()
        for event in ends or last_events(recorded):
            yield event
