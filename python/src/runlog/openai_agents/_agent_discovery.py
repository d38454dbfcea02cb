"""Finds the agents that the tools and handoffs of an agent can run, before any of them runs.

runlog needs them to check their features in advance, and to find an agent by its stored name. The SDK does not list an
agent that a function starts, so this module also searches the closures and globals of functions.
"""

import contextlib
import functools
import types
from collections.abc import Collection, Iterator
from typing import Any

from agents import Agent, FunctionTool, Handoff

from ._private_api import agent_of_handoff, agent_of_tool, function_of


def team_of(agent: Agent[Any], *, as_tools: bool = True, without: Collection[str] = ()) -> list[Agent[Any]]:
    """Returns an agent, and the agents that it reaches through handoffs and `as_tool`, at any depth.

    It follows no tools if `as_tools` is false, and never those whose names are in `without`.
    """
    team = [agent]
    for current in team:  # breadth-first search: the list grows during the loop
        for reached in _next_agents(current, as_tools, without):
            if all(reached is not known for known in team):
                team.append(reached)
    return team


def _next_agents(agent: Agent[Any], as_tools: bool, without: Collection[str]) -> list[Agent[Any]]:
    """Returns the agents that one handoff or one tool of an agent leads to."""
    agents = [target for handoff in agent.handoffs for target in targets_of(handoff)]
    if as_tools:
        agents += [agent_of_tool(tool) for tool in agent.tools if tool.name not in without]
    return [reached for reached in agents if reached is not None]


def targets_of(handoff: Agent[Any] | Handoff[Any, Any]) -> list[Agent[Any]]:
    """Returns the agents to which a handoff can lead."""
    known = handoff if isinstance(handoff, Agent) else agent_of_handoff(handoff)
    if isinstance(known, Agent):
        return [known]
    return [found for found in reachable(handoff, into_agents=False) if isinstance(found, Agent)]


def reachable(start: object, *, into_agents: bool = True) -> list[object]:
    """Returns an agent or a handoff, and all objects to which its tools, handoffs and functions refer.

    If `into_agents` is false, the search stops at each agent that it finds.
    """
    found: list[object] = [start]
    known = {id(start)}
    for current in found:
        if isinstance(current, Agent) and not into_agents:
            continue
        for reference in _references_of(current):
            if id(reference) not in known:
                known.add(id(reference))
                found.append(reference)
    return found


def _references_of(value: object) -> Iterator[object]:
    """Yields the objects to which a value refers directly, as far as they can lead to an agent."""
    if isinstance(value, Agent):
        yield from (*value.tools, *value.handoffs)
    elif isinstance(value, FunctionTool):
        yield function_of(value)
    elif isinstance(value, Handoff):
        yield value.on_invoke_handoff
    elif isinstance(value, types.FunctionType):
        yield from _used_by(value)
    elif isinstance(value, types.MethodType):
        yield value.__func__
        yield from _attributes(value.__self__, _names_in(getattr(value.__func__, "__code__", None)))
    elif isinstance(value, functools.partial):
        yield from (value.func, *value.args, *value.keywords.values())
    elif isinstance(value, list | tuple | dict):
        yield from _elements_of(value)


def _elements_of(collection: list[Any] | tuple[Any, ...] | dict[Any, Any]) -> list[object]:
    """Returns the agents, tools and functions in a collection."""
    elements = list(collection.values() if isinstance(collection, dict) else collection)
    return [element for element in elements if isinstance(element, Agent | FunctionTool | types.FunctionType)]


def _used_by(function: types.FunctionType) -> Iterator[object]:
    """Yields the defaults, the closure and the globals of a function, and those of their attributes that it names."""
    names = _names_in(function.__code__)
    used: list[object] = [*(function.__defaults__ or ())]
    for cell in function.__closure__ or ():
        with contextlib.suppress(ValueError):  # the variable has no value yet
            used.append(cell.cell_contents)
    # Search globals only for the user's functions. The wrappers of the SDK and of runlog have agents in their closures.
    if str(function.__module__).partition(".")[0] not in ("agents", "runlog"):
        used += [function.__globals__[name] for name in names if name in function.__globals__]
    for value in used:
        yield value
        yield from _attributes(value, names)  # as in `team.clerk`


def _attributes(holder: object, names: set[str]) -> list[object]:
    attributes = getattr(holder, "__dict__", {})
    return [attributes[name] for name in names if name in attributes]


def _names_in(code: object) -> set[str]:
    """Returns the names of the globals and attributes that some code uses, also in its nested functions."""
    if not isinstance(code, types.CodeType):
        return set()
    return set(code.co_names).union(*map(_names_in, code.co_consts))
