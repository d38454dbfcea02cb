"""Some calls finish, another one raises an interrupt, and the user sends a new message instead of a decision."""

import operator
from typing import Annotated, Any

import pytest
from comparison import Deaths, Script, to_end
from features import agent, chain
from graphs import runs
from langchain.agents import AgentState
from langchain.tools import ToolRuntime
from langchain_core.messages import ToolMessage
from langchain_core.tools import tool
from langgraph.prebuilt import ToolNode
from langgraph.types import Command, interrupt

import runlog
from runlog.langgraph import durable_tools, invoke
from stage import Stage


class Cart(AgentState[Any]):
    items: Annotated[list[str], operator.add]
    last: str


@tool
async def add(item: str, runtime: ToolRuntime) -> Command[Any]:
    """Adds to the cart."""
    result = ToolMessage("added", tool_call_id=runtime.tool_call_id)
    return Command(update={"items": [item], "last": item, "messages": [result]})


@tool
async def order() -> str:
    """Asks first."""
    return str(interrupt("Order?"))


def in_one_node(model: Script) -> Any:
    async def reply(state: Cart) -> Any:
        return {"messages": [await model.ainvoke(state["messages"])]}

    return chain(reply, ToolNode([add, order], awrap_tool_call=durable_tools()), state=Cart).compile()


def in_own_nodes(model: Script) -> Any:
    return agent(model, tools=[add, order], state_schema=Cart)


def shopping(*items: str) -> Script:
    return Script(rounds=[[*(("add", {"item": item}) for item in items), ("order", {})]], rounds_once=True)


@pytest.mark.short
@pytest.mark.parametrize("build", [in_one_node, in_own_nodes])
async def test_an_update_counts_once(stage: Stage, build: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    graph, deaths = build(shopping("tea")), Deaths(monkeypatch)

    async def dying(run: runlog.Run) -> Any:
        deaths.run = run
        return await invoke(run, graph)

    await stage.turn(runs(graph), status="waiting")
    for text in ("Wait", "And now?"):
        state = (await to_end(stage, dying, await stage.ask(text))).result
        assert (state["items"], state["last"]) == (["tea"], "tea")
        assert [message.text for message in state["messages"]] == await stage.contents()


@pytest.mark.parametrize(("build", "status"), [(in_one_node, "waiting"), (in_own_nodes, "failed")])
async def test_updates_that_conflict_do_not_fail_the_next_turn(stage: Stage, build: Any, status: str) -> None:
    host = runs(build(shopping("tea", "jam")))
    await stage.turn(host, status=status)
    state = (await stage.turn(host, "Wait")).result
    assert (sorted(state["items"]), state.get("last")) == (["jam", "tea"], None)


async def test_an_update_counts_once_if_the_id_of_its_call_has_a_space(stage: Stage) -> None:
    host = runs(in_own_nodes(shopping("tea").model_copy(update={"call_id": "call 1"})))
    await stage.turn(host, status="waiting")
    assert (await stage.turn(host, "Wait")).result["items"] == ["tea"]
