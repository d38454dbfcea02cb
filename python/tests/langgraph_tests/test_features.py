"""An agent behaves the same with and without runlog, also if its host is killed at each point."""

from dataclasses import replace
from typing import Annotated, Any, TypedDict

import pytest
from comparison import Case, Deaths, Script, compare, compare_move
from features import CASES, chain, says
from langchain_core.messages import AIMessage, RemoveMessage
from langgraph import channels
from langgraph.graph import START, MessagesState, StateGraph, message

import feature_table
import ledger
from feature_table import Row
from runlog.langgraph import invoke
from stage import Stage

BREAKPOINTS = Row("`interrupt_before`, `interrupt_after`", False, "a new host would pass them. Call `interrupt()`")
only_1_2 = pytest.mark.skipif(not hasattr(channels, "DeltaChannel"), reason="needs LangGraph 1.2")


@pytest.mark.parametrize("name", CASES)
async def test_feature(stage: Stage, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    await compare(stage, CASES[name][1], monkeypatch)


def only_chats(case: Case) -> bool:
    return all(isinstance(turn, str) for turn in case.turns) and not (case.raises or case.passes_messages)


@pytest.mark.parametrize("name", [name for name, (_, case) in CASES.items() if only_chats(case)])
async def test_a_move_to_runlog_after_the_first_turn(stage: Stage, name: str) -> None:
    case = CASES[name][1]
    await compare_move(stage, case if len(case.turns) > 1 else replace(case, turns=[*case.turns, "Again"]))


async def test_a_move_whose_hosts_die(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    case = Case(chain(says("Done"), says("More")).compile, ["One", "Two"])
    await compare_move(stage, case, Deaths(monkeypatch))


@pytest.mark.parametrize("option", ["interrupt_before", "interrupt_after"])
async def test_breakpoints_are_refused(stage: Stage, option: str) -> None:
    graph = chain(says("Here"), chain(says("There")).compile(**{option: ["n0"]})).compile()
    assert option in str((await stage.turn(lambda run: invoke(run, graph), status="failed")).error)
    assert ledger.entries() == []


def test_the_table_in_the_documentation() -> None:
    feature_table.check("docs/howto/langgraph.md", "langgraph", [*(row for row, _ in CASES.values()), BREAKPOINTS])


@only_1_2
async def test_delta_channel(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    class State(TypedDict):
        messages: Annotated[list[Any], channels.DeltaChannel(message._messages_delta_reducer, snapshot_frequency=3)]

    async def answer(state: State) -> dict[str, Any]:
        return {"messages": [*state["messages"], await Script().ainvoke(state["messages"]), AIMessage("A secret")]}

    async def check(state: State) -> dict[str, Any]:
        return {"messages": [RemoveMessage(state["messages"][-1].id)]}

    case = Case(lambda: chain(answer, check, state=State).compile(), ["One", "Two", "Three"], keeps_removed=False)
    await compare_move(stage, case)
    await compare(stage, case, monkeypatch)


@only_1_2
async def test_error_handler(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fails(state: MessagesState) -> None:
        await Script(fails=lambda: True).ainvoke(state["messages"])

    graph = StateGraph(MessagesState).add_node(fails, error_handler=says("Sorry")).add_edge(START, "fails")
    await compare(stage, Case(graph.compile), monkeypatch)
