"""A subgraph with `checkpointer=True` has one namespace for all its calls."""

from typing import Any

import pytest
from features import chain
from langgraph.graph import MessagesState
from langgraph.types import interrupt

import ledger
from runlog.langgraph import invoke
from stage import Stage, resume_input


def agent_with(pause: Any) -> Any:
    """The reply lists what the subgraph remembers. `pause` gets each point of the second turn."""

    async def reach(place: str, state: MessagesState) -> None:
        if state["messages"][-1].text == "Two":
            await pause(place)

    async def remember(state: MessagesState) -> None:
        await reach("inside", state)

    memory = chain(remember).compile(checkpointer=True)

    async def recall(state: MessagesState) -> Any:
        await reach("before", state)
        known = (await memory.ainvoke({"messages": [state["messages"][-1].text]}))["messages"]
        await reach("after", state)
        return {"messages": [("ai", "+".join(one.text for one in known))]}

    return lambda run: invoke(run, chain(recall).compile())


@pytest.mark.parametrize("place", ["before", "inside", "after"])
async def test_it_gets_its_input_once_if_the_host_changes(stage: Stage, place: str) -> None:
    agent = agent_with(ledger.reach)
    await stage.turn(agent, "One")
    run_id = await stage.ask("Two")
    with ledger.holding([place]):
        await stage.release_at(agent, run_id, place)
    await stage.take(agent, run_id)
    assert await stage.contents("assistant") == ["One", "One+Two"]


@pytest.mark.parametrize("place", ["before", "inside", "after"])
async def test_it_gets_its_input_once_with_an_interrupt(stage: Stage, place: str) -> None:
    async def confirm(reached: str) -> None:
        if reached == place:
            interrupt("Sure?")

    agent = agent_with(confirm)
    await stage.turn(agent, "One")
    await stage.turn(agent, "Two", "waiting")
    await stage.turn(agent, resume_input((await stage.interrupts())[0], True))
    assert await stage.contents("assistant") == ["One", "One+Two"]
