"""What a crash test tests: the user's agent, the agents of its children, and its input.

Each simulated host gets new agents, as a new process would. So the user passes functions that create them.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from .._api_types import JsonObject
from .._errors import describe
from .._run import Agent, with_typed_input
from .._runtime._user_functions import await_if_needed
from .._summary import Summarize, summarizing
from .._typed import AnyAgent, name_of_agent
from ._effects import Effect

# The keys are of the type AnyAgent. They are declared as Any, because mypy would otherwise reject a dict[str, Agent].
Agents = Mapping[Any, Agent]

_USAGE = "the first argument of crash_test must be a function that takes `effect` and returns the agent"


@dataclass(frozen=True)
class AgentUnderTest:
    """The arguments of `crash_test`, which describes them."""

    create: Callable[[Effect], Any]
    """Takes `effect`, and returns the main agent."""
    agent: AnyAgent | None
    """The name of the main agent, as a string or a TypedAgent."""
    input: JsonObject
    metadata: JsonObject | None
    decide: Callable[[JsonObject], Any] | None
    """The argument `answer`: it gets an interrupt, and returns the payload of the decision."""
    child_agents: Agents | Callable[[Effect], Agents]
    summarize: Summarize | None

    async def create_agents(self, effect: Effect) -> dict[str | None, Agent]:
        """Returns the agents of a new host by their names."""
        main_agent = await self._create_main_agent(effect)
        agents = [*self._create_child_agents(effect).items(), (self.agent, summarizing(main_agent, self.summarize))]
        return {name_of_agent(name): with_typed_input(agent, name) for name, agent in agents}

    async def _create_main_agent(self, effect: Effect) -> Any:
        try:
            agent = await await_if_needed(self.create(effect))
        except Exception as error:
            raise TypeError(f"{_USAGE}, but it has raised {describe(error)}") from error
        if not callable(agent):
            raise TypeError(_USAGE)
        return agent

    def _create_child_agents(self, effect: Effect) -> Agents:
        children = self.child_agents
        if callable(children):
            children = children(effect)
        if not isinstance(children, Mapping):
            raise TypeError(f"agents must be a dict from names to agents, not {type(children).__name__}")
        for name, child in children.items():
            if not callable(child):
                raise TypeError(f"agents[{name!r}] must be an agent, not {type(child).__name__}")
        return children
