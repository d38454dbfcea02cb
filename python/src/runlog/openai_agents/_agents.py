"""Copies of agents whose models, tools, handoffs and guardrails are steps."""

import copy
import dataclasses
from collections.abc import Callable
from typing import Any, TypeVar

from agents import Agent, FunctionTool, Handoff, Model, ModelProvider, RunConfig, RunContextWrapper, RunState, handoff

from ._guardrails import durable_guardrails
from ._handoffs import durable_handoff
from ._invocation import Invocation
from ._model import Proxy
from ._private import current_agent, replace_current_agent, replace_open_calls, share_decisions
from ._refusals import check_agent
from ._tools import durable_tool

T = TypeVar("T")

_ORIGINAL = "_runlog_original"


def original_of(value: T) -> T:
    """Returns the user's agent, tool or handoff for a copy, and any other value as it is."""
    return getattr(value, _ORIGINAL, value)


def config_of(given: RunConfig | dict[str, Any] | None) -> RunConfig:
    """Returns the `run_config` that the SDK would use."""
    return RunConfig(**given) if isinstance(given, dict) else original_of(given) or RunConfig()


class Copies:
    """The copies for one invocation. The user's objects do not change, so all runs can share them."""

    def __init__(self, invocation: Invocation, wrap_model: Callable[[Model], Model]) -> None:
        self._invocation, self._wrap_model = invocation, wrap_model
        self._agents: dict[int, Agent[Any]] = {}

    def config(self) -> RunConfig:
        """Returns the `run_config` for the copies."""
        given = self._invocation.config
        config = dataclasses.replace(
            given,
            model=self._model(given.model),
            model_provider=_Provider(given.model_provider, self._model),
            input_guardrails=durable_guardrails(self._invocation, given.input_guardrails),
            output_guardrails=durable_guardrails(self._invocation, given.output_guardrails),
        )
        return _copy_of(given, config)

    def agent(self, given: Agent[Any]) -> Agent[Any]:
        """Returns the copy of an agent. It raises ValueError if that agent or a later one cannot be durable."""
        original, invocation = original_of(given), self._invocation
        if id(original) in self._agents:
            return self._agents[id(original)]
        check_agent(invocation, original)

        async def get_all_tools(context: RunContextWrapper[Any]) -> list[Any]:
            invocation.agent = original  # the SDK asks at the start of each turn. The tools of MCP servers are included
            tools = await original.get_all_tools(context)
            durable = {id(tool): self._tool(tool) for tool in tools}
            # Just before a call, the SDK checks `is_enabled` again, but only for the objects in this list.
            agent.tools = [durable.get(id(tool), tool) for tool in original.tools]
            return [durable[id(tool)] for tool in tools]

        agent = self._agents[id(original)] = _copy_of(original, copy.copy(original))
        share_decisions(agent, original)
        vars(agent)["get_all_tools"] = get_all_tools
        agent.model = self._model(original.model)
        agent.input_guardrails = durable_guardrails(invocation, original.input_guardrails)
        agent.output_guardrails = durable_guardrails(invocation, original.output_guardrails)
        agent.handoffs = [self._handoff(one) for one in original.handoffs]
        return agent

    def adopt(self, state: RunState[Any]) -> None:
        """Makes a run that has waited for approvals continue with the copies."""
        original = self._invocation.agent = original_of(current_agent(state))
        replace_current_agent(state, self.agent(original), lambda owner: original_of(owner) is original)
        self._invocation.calls = replace_open_calls(state, self._tool, self._handoff)

    def _model(self, given: Any) -> Any:
        """The name of a model stays as it is, because the SDK derives default settings from it."""
        if not isinstance(given, Model):
            return given
        return self._wrap_model(given.original if isinstance(given, Proxy) else given)

    def _tool(self, given: Any) -> Any:
        if not isinstance(original := original_of(given), FunctionTool):
            return given
        return _copy_of(original, durable_tool(self._invocation, original))

    def _handoff(self, given: Agent[Any] | Handoff[Any, Any]) -> Handoff[Any, Any]:
        original = handoff(given) if isinstance(given, Agent) else original_of(given)
        return _copy_of(original, durable_handoff(self._invocation, original, self.agent))


def _copy_of(original: T, copied: T) -> T:
    setattr(copied, _ORIGINAL, original)
    return copied


class _Provider(ModelProvider):
    def __init__(self, provider: ModelProvider, wrap: Callable[[Model], Model]) -> None:
        self._provider, self._wrap = provider, wrap

    def get_model(self, model_name: str | None) -> Model:
        return self._wrap(self._provider.get_model(model_name))
