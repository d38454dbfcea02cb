"""Makes copies of the user's agents in which models, tools, handoffs and guardrails are steps.

All runs share the user's objects, so these must not change. `invoke` gives the SDK copies instead. Each copy points to
its original, because the user's code and the SDK's stored approvals expect the original objects.

A copied agent has a generated subclass, which wraps each model, handoff and guardrail that is assigned to it. Its tools
are wrapped at the start of each turn, because MCP servers list theirs only then.
"""

import copy
import dataclasses
from collections.abc import Callable
from typing import Any, TypeVar

from agents import Agent, FunctionTool, Handoff, Model, ModelProvider, RunConfig, RunContextWrapper, RunState, handoff

from ._durable_tools import durable_tool
from ._guardrails import durable_guardrails
from ._handoffs import durable_handoff
from ._invoke_state import Invocation
from ._model_proxy import ModelProxy
from ._private_api import PUBLIC_AGENT, current_agent, replace_current_agent, replace_open_calls
from ._unsupported_features import check_agent

T = TypeVar("T")

_ORIGINAL = "_runlog_original"


def original_of(value: T) -> T:
    """Returns the user's agent, tool or handoff for a copy, and any other value as it is."""
    return getattr(value, _ORIGINAL, value)


def config_of(given: RunConfig | dict[str, Any] | None) -> RunConfig:
    """Returns the `run_config` that the SDK would use."""
    return RunConfig(**given) if isinstance(given, dict) else original_of(given) or RunConfig()


class DurableCopies:
    """The copies for one invocation. The user's objects do not change, so all runs can share them."""

    def __init__(self, invocation: Invocation, wrap_model: Callable[[Model], Model]) -> None:
        self._invocation, self._wrap_model = invocation, wrap_model
        self._agents: dict[int, Agent[Any]] = {}  # each copy, by the id of its original
        # Each copy and its original, by the id of the copy. The reference to the copy keeps that id in use.
        self._originals: dict[int, tuple[Agent[Any], Agent[Any]]] = {}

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
        agent.__class__ = self._class_for(original)
        self._originals[id(agent)] = agent, original
        # The `__setattr__` of the new class makes each of these durable.
        for name in ("model", "input_guardrails", "output_guardrails", "handoffs"):
            setattr(agent, name, getattr(original, name))
        return agent

    def adopt(self, state: RunState[Any]) -> None:
        """Makes a run that has waited for approvals continue with the copies."""
        original = self._invocation.agent = original_of(current_agent(state))
        # The copy becomes the current agent, and the owner of the open approvals of the original.
        replace_current_agent(state, self.agent(original), lambda owner: original_of(owner) is original)
        # The open calls get durable tools and handoffs. A handoff looks up the id of its call in `calls`.
        self._invocation.calls = replace_open_calls(state, self._tool, self._handoff)

    def _class_for(self, original: Agent[Any]) -> type[Agent[Any]]:
        """Returns a subclass that makes each assigned field durable.

        A library can clone the copy, as Sentry does. A clone keeps only the fields and the class, so the wrapping must
        be in the class.
        """
        copies, base = self, type(original)

        class Durable(base):  # type: ignore[valid-type, misc]
            def __setattr__(self, name: str, value: Any) -> None:
                super().__setattr__(name, copies._field(name, value))

            async def get_all_tools(self, run_context: RunContextWrapper[Any]) -> list[Any]:
                return await copies._begin_turn(self, run_context)

        # The subclass has the name of the user's class. Two attributes lead from an instance to its original: ours, and
        # the one that the SDK reads.
        for name in ("__name__", "__qualname__", "__module__"):
            setattr(Durable, name, getattr(base, name))
        for name in (_ORIGINAL, PUBLIC_AGENT):
            setattr(Durable, name, _Default(lambda agent: self._original_of(agent, original)))
        return Durable

    def _original_of(self, agent: Agent[Any], source: Agent[Any]) -> Agent[Any]:
        """Returns the original for `agent`, which is the copy of `source` or a clone of that copy.

        If a clone has changed fields, it gets an original of its own with those fields.
        """
        if id(agent) not in self._originals:
            original = source
            if _fields_of(agent) != _fields_of(self._agents[id(source)]):
                original = copy.copy(agent)
                original.__class__ = type(source)
            self._originals[id(agent)] = agent, original
        _, original = self._originals[id(agent)]
        return original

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
        if not isinstance(given, FunctionTool) or self._invocation.owns(given.on_invoke_tool):
            return given
        original = original_of(given)
        return _link_to_original(original, durable_tool(self._invocation, original))

    def _handoff(self, given: Agent[Any] | Handoff[Any, Any]) -> Handoff[Any, Any]:
        """Returns the durable copy of a handoff. An agent in `handoffs` is short for `handoff(agent)`."""
        if isinstance(given, Handoff) and self._invocation.owns(given.on_invoke_handoff):
            return given
        original = handoff(given) if isinstance(given, Agent) else original_of(given)
        return _link_to_original(original, durable_handoff(self._invocation, original, self.agent))


class _Default:
    """A descriptor like a property, but an object can get a value of its own."""

    def __init__(self, get: Callable[[Any], Any]) -> None:
        self._get = get

    def __get__(self, instance: object, _: type) -> Any:
        return self if instance is None else self._get(instance)


def _fields_of(agent: Agent[Any]) -> list[Any]:
    return [getattr(agent, field.name) for field in dataclasses.fields(agent) if field.init]


def _link_to_original(original: T, copied: T) -> T:
    setattr(copied, _ORIGINAL, original)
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
