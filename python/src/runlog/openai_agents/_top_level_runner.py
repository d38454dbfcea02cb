"""Calls the SDK's `Runner.run` with a durable copy of the agent that `invoke` has got.

Unlike an agent inside a tool, this top-level agent is visible to the run's readers. Guardrails can hold its replies and
tool results back, so the remaining ones are published before each model call, and when `Runner.run` has ended.
"""

import asyncio
from typing import Any

from agents import Agent, InputGuardrail, RunConfig, Runner, RunResult, RunState
from agents.run import CallModelData

from .._runtime._deferred_cancels import uninterrupted
from .._runtime._user_functions import await_if_needed
from .._step import current_step
from ._delayed_events import DelayedEvents
from ._durable_agents import DurableAgents
from ._durable_model import DurableModel
from ._invoke_state import Caller, Invocation, current_caller
from ._nested_agents import install_runner_wrapper
from ._steering import SteeringMessages
from ._unique_call_ids import with_numbered_calls


class TopLevelRunner:
    """Runs the agent of one call of `invoke`."""

    def __init__(self, caller: Caller, config: RunConfig, agent: Agent[Any]) -> None:
        """Raises ValueError if the agent, or one to which it hands off, cannot be durable."""
        events = DelayedEvents(caller.execution)
        outer_step = current_step()
        invocation = Invocation(caller, config, agent, delayed_events=events)
        self.invocation = invocation
        self._delayed_events = events
        self._durable_agents = DurableAgents(
            invocation, lambda model: DurableModel(model, invocation, events, outer_step)
        )
        self._durable_agents.agent(agent)  # makes the copies now, which checks the agents

    def input_guardrails_of(self, agent: Agent[Any]) -> list[InputGuardrail[Any]]:
        """Returns the guardrails that check the input if `agent` replies first."""
        return [*agent.input_guardrails, *(self.invocation.config.input_guardrails or ())]

    def adopt(self, state: RunState[Any], open_calls: set[str], denied_calls: set[str]) -> None:
        """Makes a stored state continue with the durable copies. Its open tool calls get their results in this run."""
        self._durable_agents.adopt(state)
        # `_durable_agents.adopt` has put the handoffs of the state's last reply into `invocation.calls`.
        handoff_calls = {call.call_id for call in self.invocation.calls}
        self._delayed_events.tool_results.expect(open_calls | handoff_calls, denied_calls)

    async def run(
        self, agent: Agent[Any], input: Any, options: dict[str, Any], steering: SteeringMessages
    ) -> RunResult:
        """Runs the durable copy of an agent. `options` go to `Runner.run`."""
        # The input of a stored state has passed its guardrails in the earlier run.
        guardrails = [] if isinstance(input, RunState) else self.input_guardrails_of(agent)
        # The gate holds the first reply back until this many guardrails have passed the input.
        self._delayed_events.input_gate.expect(len(guardrails))
        options["run_config"] = self._config_with_input_filter(steering)
        return await self._run_and_publish(self._durable_agents.agent(agent), input, options)

    def _config_with_input_filter(self, steering: SteeringMessages) -> RunConfig:
        """Returns the `run_config`, with a filter that runs before each model call, ahead of the user's own filter.

        The filter publishes the pending tool results, and inserts new user messages into the input.
        """
        config = self._durable_agents.config()
        users_filter = config.call_model_input_filter
        events = self._delayed_events

        async def prepare(data: CallModelData[Any]) -> Any:
            events.input_gate.record_model_call()
            await events.tool_results.publish(data.model_data.input)
            steered_input = await steering.insert_into(data.model_data.input, data.context)
            # Some providers reuse a tool call id, and the SDK would keep only its last result. So number the repeats.
            data.model_data.input = with_numbered_calls(steered_input)
            await self.invocation.cut_off_warnings.check_approvals(data.model_data.input)
            return await await_if_needed(users_filter(data) if users_filter else data.model_data)

        config.call_model_input_filter = prepare
        return config

    async def _run_and_publish(self, agent: Agent[Any], input: Any, options: dict[str, Any]) -> RunResult:
        """Calls `Runner.run`, and then publishes the remaining replies and results, however it has ended."""
        install_runner_wrapper()  # makes the agents durable that tools start through the SDK's `Runner`
        # Inside a tool, `current_caller` makes `Runner.run` treat its agent as an inner agent of that tool. Clear it:
        # the agent of `invoke` is top-level, even if a tool has called `invoke`.
        token = current_caller.set(None)
        try:
            result = await Runner.run(agent, input, **options)
        except asyncio.CancelledError:
            # If the run goes on, the cancel comes from a timeout around `invoke`.
            if not self._has_run_stopped():
                # Store the timeouts of the running tools, even if another cancel arrives meanwhile.
                await uninterrupted(self._delayed_events.time_out())
            raise
        except Exception:
            await self._delayed_events.fail()
            raise
        finally:
            current_caller.reset(token)
        await self._delayed_events.finish(result)
        return result

    def _has_run_stopped(self) -> bool:
        """Returns whether a new step would be rejected."""
        execution = self.invocation.execution
        return bool(execution.open_steps.rejection(execution.scopes.attempt()))
