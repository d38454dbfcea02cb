"""Converts the SDK's RunState to a text for a step record, and back.

A RunState is the SDK's snapshot of an agent that waits for approvals. It refers to agents by name, and contains the
states of inner agents, which run as tools. The user's context object is left out, because it can have secrets.
"""

import base64
import json
import zlib
from typing import Any

from agents import Agent, RunState
from pydantic_core import to_jsonable_python

from .._api_types import JsonObject
from ._agent_discovery import team_of
from ._private_api import inner_results, original_input


class Paused:
    """Stands for the result of an agent that is a tool and waits for approvals."""

    final_output = None

    def __init__(self, state: RunState[Any]) -> None:
        self._state, self.interruptions = state, state.get_interruptions()

    def to_state(self) -> RunState[Any]:
        """Returns the state with which the agent continues."""
        return self._state


def dump_state(state: RunState[Any]) -> str:
    """Returns a state without the user's context. It is compressed, because it has each item several times."""
    data = state.to_json(context_serializer=lambda _: {}, strict_context=True)
    _fix_up_json(data, state)
    text = json.dumps(data, default=lambda value: to_jsonable_python(value, fallback=str))
    return base64.b64encode(zlib.compress(text.encode())).decode()


async def load_state(stored: str, agent: Agent[Any], context: Any) -> RunState[Any]:
    """Reverses `dump_state`. `agent` is the first agent of the run. All restored agents get `context`."""
    data = json.loads(zlib.decompress(base64.b64decode(stored)))
    directory = directory_of(agent)
    return await RunState.from_json(directory, data, context_deserializer=lambda _: context, strict_context=True)


def directory_of(agent: Agent[Any]) -> Agent[Any]:
    """Returns a dummy agent with a handoff to each reachable agent, so that the SDK can find them all by name."""
    return Agent(name="%runlog", handoffs=[*team_of(agent)])


def paused_tools(state: RunState[Any]) -> dict[str, Any]:
    """Returns the results of the agents that are tools and wait for approvals, by the ids of their calls."""
    return {id: result for id, result in inner_results(state).items() if result and result.interruptions}


def _fix_up_json(data: JsonObject, state: RunState[Any]) -> None:
    """Changes the JSON of a state, and that of its inner agents, where the SDK's own form must not be stored."""
    data["context"]["context"] = {}  # the SDK ignores the serializer if the context is a dict
    data["original_input"] = original_input(state)  # the SDK's form of assistant messages fails with Chat Completions
    paused = paused_tools(state)
    for call in (data["last_processed_response"] or {}).get("functions", ()):
        if "agent_run_state" in call:
            _fix_up_json(call["agent_run_state"], paused[call["tool_call"]["call_id"]].to_state())
