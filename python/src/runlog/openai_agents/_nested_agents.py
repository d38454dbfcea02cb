"""Makes nested agents durable. Such an *inner agent* runs inside a tool, a handoff or a guardrail, its *caller*.

`as_tool` and the user's tools call `Runner` themselves, so `invoke` never sees these agents. This module therefore
replaces the SDK's default runner with a wrapper. Inside a caller, the wrapper runs a durable copy of the agent, whose
steps are nested in the caller's step. Readers see none of an inner agent's messages.
"""

import asyncio
import hashlib
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from typing import Any

from agents import Agent, ModelResponse, RunResult, RunState
from agents.items import TResponseStreamEvent
from pydantic_core import to_json

from .._api_types import JsonObject
from .._errors import StepInterrupted
from .._runtime._own_tasks import start_task
from .._runtime._thread_origins import context_of_caller
from .._steps._execution import Execution
from .._steps._scope import escape_step_name
from .._warnings import warn_once
from ._durable_agents import DurableAgents, config_of, original_of
from ._invoke_state import Invocation, current_caller
from ._model_proxy import ModelProxy
from ._model_step import CallModel, ModelArguments, ModelStep
from ._nested_agent_session import DurableSession
from ._private_api import AgentRunner, first_agent, sdk_runs, set_first_agent, set_last_agent
from ._reply_codec import last_events, response_of
from ._stream_reply_collection import ModelStream
from ._unsupported_features import check_inner_run

_PREFIX = "%agent:"  # no name of a user's step begins like this, because `%` is escaped
# The SDK executes these tool calls without a step. A replay must not execute them again, so it raises instead.
_CALLS_WITHOUT_STEPS = ("computer_call", "shell_call", "local_shell_call", "apply_patch_call", "custom_tool_call")


def install_runner_wrapper() -> None:
    """Installs the wrapper as the SDK's default runner, once. It changes only the calls of `Runner` inside a caller."""
    if not isinstance(runner := sdk_runs.get_default_agent_runner(), _Runner):
        sdk_runs.set_default_agent_runner(_Runner(runner))


class _Runner(AgentRunner):
    """Wraps the SDK's default runner."""

    def __init__(self, runner: AgentRunner) -> None:
        self._runner = runner

    async def run(self, starting_agent: Agent[Any], input: Any, **options: Any) -> Any:
        with _prepared(starting_agent, input, options) as agent:
            return _with_the_users_agents(_first_of(agent, input), await self._runner.run(agent, input, **options))

    def run_sync(self, starting_agent: Agent[Any], input: Any, **options: Any) -> Any:
        with _prepared(starting_agent, input, options) as agent:
            return _with_the_users_agents(_first_of(agent, input), self._runner.run_sync(agent, input, **options))

    def run_streamed(self, starting_agent: Agent[Any], input: Any, **options: Any) -> Any:
        with _prepared(starting_agent, input, options) as agent:
            result = self._runner.run_streamed(agent, input, **options)
        set_first_agent(result, _first_of(agent, input))
        return result


def _first_of(agent: Agent[Any], input: Any) -> Agent[Any]:
    """Returns the user's agent with which a run began.

    If the input is a RunState, that is the state's own first agent, to which its approvals belong. `agent` may be a
    different object then, because a library can have cloned it.
    """
    return original_of((first_agent(input) if isinstance(input, RunState) else None) or agent)


def _with_the_users_agents(first: Agent[Any], result: RunResult) -> RunResult:
    """Makes a result name the user's agents, instead of their durable copies."""
    set_first_agent(result, first)
    set_last_agent(result, original_of(result.last_agent))
    return result


@contextmanager
def _prepared(agent: Agent[Any], input: Any, options: dict[str, Any]) -> Iterator[Agent[Any]]:
    """Yields the agent to run instead of the given one, and changes the options and a RunState for it."""
    # `Invocation.step` sets `current_caller` while it runs the code of a tool, a handoff or a guardrail.
    caller = current_caller.get()
    if caller is None and context_of_caller().run(current_caller.get):
        warn_once("an agent in a thread without its tool's contextvars has no steps. Use asyncio.to_thread")
    # Outside a caller, or after its step has ended, there is no step in which to nest the agent's steps.
    if caller is None or caller.ended:
        yield agent
    elif _began_without_inner_agents(caller.execution):
        # New steps would make the replay diverge. So run this agent, and the agents inside it, without steps.
        token = current_caller.set(None)
        try:
            yield agent
        finally:
            current_caller.reset(token)
    else:
        config, prefix = config_of(options.get("run_config")), _prefix_of(caller.execution, agent, input)
        check_inner_run(caller, config)
        invocation = Invocation(caller, config, original_of(agent), prefix)
        durable_agents = DurableAgents(invocation, lambda model: _InnerModel(model, invocation))
        options["run_config"] = durable_agents.config()
        if options.get("session") is not None:
            options["session"] = DurableSession(invocation, options["session"])
        if isinstance(input, RunState):  # the agent resumes after approvals, so its state must use the copies, too
            durable_agents.adopt(input)
        yield durable_agents.agent(agent)


def _began_without_inner_agents(execution: Execution) -> bool:
    """Returns whether the caller is replaying an old step, whose records have no steps of inner agents."""
    order = execution.scopes.order()
    if not order.has_unreplayed_steps:
        return False
    return not any(name.rpartition("/")[2].startswith(_PREFIX) for name in order.recorded)


def _prefix_of(execution: Execution, agent: Agent[Any], input: Any) -> str:
    """Returns the prefix for the names of an inner agent's steps: `%agent:NAME:HASH:NUMBER:`.

    The hash of the input keeps parallel runs of one agent from getting each other's results.
    """
    if isinstance(input, RunState):
        # A resumed agent is identified by the tool calls that have waited for approvals.
        input = [[item.name, item.call_id, item.arguments] for item in input.get_interruptions()]
    content = input.encode(errors="surrogatepass") if isinstance(input, str) else to_json(input, fallback=repr)
    numbered = execution.scopes.next_name(
        f"{_PREFIX}{escape_step_name(agent.name)}:{hashlib.sha256(content).hexdigest()[:12]}"
    )
    # Drop the prefix of the scope, and keep the number: "tool#1/%agent:NAME:HASH#2" gives "%agent:NAME:HASH:2:".
    return numbered.rpartition("/")[2].replace("#", ":") + ":"


class _InnerModel(ModelProxy):
    """The model of an inner agent. Its calls are steps without events."""

    async def get_response(self, *arguments: Any, **options: Any) -> ModelResponse:
        if self._invocation.caller.ended:
            return await super().get_response(*arguments, **options)

        request = self.request_of(arguments, options)

        async def call_model(stream: ModelStream) -> JsonObject:
            return await stream.read_whole(self.original.get_response(*request.positional, **request.named))

        return response_of(await self._step(request, call_model))

    def stream_response(self, *arguments: Any, **options: Any) -> AsyncIterator[TResponseStreamEvent]:
        if self._invocation.caller.ended:
            return super().stream_response(*arguments, **options)
        return self._stream(self.request_of(arguments, options))

    async def _stream(self, request: ModelArguments) -> AsyncIterator[TResponseStreamEvent]:
        """Passes the events on as they arrive, but the last one only when the reply is stored."""
        events: asyncio.Queue[TResponseStreamEvent | None] = asyncio.Queue()  # None means that the step has ended
        ends: list[TResponseStreamEvent] = []  # the final event of the stream, which is held back

        async def call_model(stream: ModelStream) -> JsonObject:
            def on_event(event: TResponseStreamEvent) -> None:
                if event is stream.end:
                    ends.append(event)
                else:
                    events.put_nowait(event)

            return await stream.read(self.original.stream_response(*request.positional, **request.named), on_event)

        step = start_task(self._step(request, call_model))
        step.add_done_callback(lambda _: events.put_nowait(None))
        try:
            while event := await events.get():
                yield event
        finally:
            step.cancel()
        recorded = step.result()
        # A replayed step had no stream, so its final events are rebuilt from the record.
        for event in ends[-1:] or last_events(recorded):
            yield event

    async def _step(self, request: ModelArguments, call_model: CallModel) -> JsonObject:
        """Runs or replays a model step. It raises if a replayed reply has a tool call that would run without a step."""
        step = ModelStep(self._invocation, self.original, request, call_model)
        value = await step.run()
        if step.has_called_model:
            return value
        calls = [item["type"] for item in value["output"] if item["type"] in _CALLS_WITHOUT_STEPS]
        if calls:
            raise StepInterrupted(f"a host died after the agent had made a {calls[0]}. It may have had its effect")
        return value
