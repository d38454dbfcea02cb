"""Makes copies of the user's agents in which models, tools, handoffs and guardrails are steps.

All runs share the user's objects, so these must not change. `invoke` gives the SDK copies instead. Each copy points to
its original, because the user's code and the SDK's stored approvals expect the original objects.

The models, handoffs and guardrails of a copy are wrapped when they are assigned. Its tools are wrapped at the start of
each turn, because MCP servers list theirs only then.
"""

import copy
import dataclasses
from collections.abc import Callable
from typing import Any

from agents import Agent, FunctionTool, Handoff, Model, ModelProvider, RunConfig, RunContextWrapper, RunState, handoff

from ._agent_subclass import ORIGINAL, durable_subclass
from ._durable_tools import durable_tool
from ._guardrails import durable_guardrails
from ._handoffs import durable_handoff
from ._invoke_state import Invocation
from ._model_proxy import ModelProxy
from ._private_api import current_agent, replace_current_agent, replace_open_calls
from ._unsupported_features import check_agent


def original_of[T](value: T) -> T:
    """Returns the user's agent, tool or handoff for a copy, and any other value as it is."""
    return getattr(value, ORIGINAL, value)


def config_of(given: RunConfig | dict[str, Any] | None) -> RunConfig:
    """Returns the `run_config` that the SDK would use."""
    return RunConfig(**given) if isinstance(given, dict) else original_of(given) or RunConfig()


class DurableAgents:
    """The copies for one invocation, which is one call of the SDK's `Runner`."""

    def __init__(self, invocation: Invocation, wrap_model: Callable[[Model], Model]) -> None:
        self._invocation, self._wrap_model = invocation, wrap_model
        self._agents: dict[int, Agent[Any]] = {}  # each copy, by the id of its original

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
        return _link_to_original(given, config)

    def agent(self, given: Agent[Any]) -> Agent[Any]:
        """Returns the copy of an agent. It raises ValueError if that agent or a later one cannot be durable."""
        original = original_of(given)
        if id(original) in self._agents:
            return self._agents[id(original)]
        check_agent(self._invocation, original)
        agent = self._agents[id(original)] = copy.copy(original)
        agent.__class__ = durable_subclass(original, agent, wrap_field=self._field, get_tools=self._begin_turn)
        # The new class passes each assigned value through `_field`.
        for name in ("model", "input_guardrails", "output_guardrails", "handoffs"):
            setattr(agent, name, getattr(original, name))
        return agent

    def adopt(self, state: RunState[Any]) -> None:
        """Makes a run that has waited for approvals continue with the copies."""
        original = self._invocation.agent = original_of(current_agent(state))
        # The copy becomes the current agent, and the owner of the open approvals of the original.
        replace_current_agent(state, self.agent(original), lambda owner: original_of(owner) is original)
        handoff_calls = replace_open_calls(state, tool=self._tool, handoff=self._handoff)
        self._invocation.calls = handoff_calls  # the SDK does not tell a handoff the id of its call, so it looks here

    async def _begin_turn(self, agent: Agent[Any], context: RunContextWrapper[Any]) -> list[Any]:
        """Returns the tools of an agent, also those of MCP servers. The SDK calls this at the start of each turn."""
        original = self._invocation.agent = original_of(agent)
        if id(original) not in self._agents:  # a clone with changed fields, which `agent` has not checked
            check_agent(self._invocation, original)
        tools = await original.get_all_tools(context)
        durable = {id(tool): self._tool(tool) for tool in tools}
        # Just before a tool call, the SDK checks `is_enabled` again, but only for tools in `agent.tools`. So put the
        # copies there.
        agent.tools = [durable.get(id(tool), tool) for tool in original.tools]
        return [durable[id(tool)] for tool in tools]

    def _field(self, name: str, value: Any) -> Any:
        """Returns the durable form of the value of an agent's field."""
        if name == "model":
            return self._model(value)
        if name == "handoffs":
            return [self._handoff(given) for given in value]
        if name in ("input_guardrails", "output_guardrails"):
            return durable_guardrails(self._invocation, value)
        return value

    def _model(self, given: Any) -> Any:
        """Wraps a model object. A model's name is not wrapped, because the SDK derives default settings from it."""
        # A model that another invocation has wrapped must be unwrapped first, or its steps would go to that invocation.
        if isinstance(given, ModelProxy):
            return given if given.belongs_to(self._invocation) else self._wrap_model(given.original)
        return self._wrap_model(given) if isinstance(given, Model) else given

    def _tool(self, given: Any) -> Any:
        """Returns the durable copy of a function tool.

        Other tools, and the copies that this invocation has made, stay the same.
        """
        if not isinstance(given, FunctionTool) or self._invocation.is_durable(given.on_invoke_tool):
            return given
        original = original_of(given)
        return _link_to_original(original, durable_tool(self._invocation, original))

    def _handoff(self, given: Agent[Any] | Handoff[Any, Any]) -> Handoff[Any, Any]:
        """Returns the durable copy of a handoff. An agent in `handoffs` is short for `handoff(agent)`."""
        if isinstance(given, Handoff) and self._invocation.is_durable(given.on_invoke_handoff):
            return given
        original = handoff(given) if isinstance(given, Agent) else original_of(given)
        return _link_to_original(original, durable_handoff(self._invocation, original, self.agent))


def _link_to_original[T](original: T, copied: T) -> T:
    setattr(copied, ORIGINAL, original)
    return copied


class _Provider(ModelProvider):
    """Wraps each model that the SDK gets by its name."""

    def __init__(self, provider: ModelProvider, wrap: Callable[[Model], Model]) -> None:
        self._provider, self._wrap = provider, wrap

    def __deepcopy__(self, _: object) -> "_Provider":
        """Returns a shallow copy, so that its models still belong to the same invocation."""
        return copy.copy(self)

    def get_model(self, model_name: str | None) -> Model:
        return self._wrap(self._provider.get_model(model_name))
