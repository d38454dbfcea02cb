"""An agent behaves the same with and without runlog, also if its host is killed at each point."""

from dataclasses import replace
from typing import Any

import pytest
from comparison import Case, Deaths, Script, compare, compare_move
from features import CASES, DECISIONS, REFUND, agent, chain, refund, says
from graphs import runs
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, wrap_tool_call
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt
from versions import since

import ledger
from runlog.langgraph import durable_tools, invoke
from stage import Stage


@pytest.mark.parametrize("name", CASES)
async def test_feature(stage: Stage, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    await compare(stage, CASES[name], monkeypatch)


def only_chats(case: Case) -> bool:
    return all(isinstance(turn, str) for turn in case.turns) and not (case.raises or case.passes_messages)


@pytest.mark.parametrize("name", [name for name, case in CASES.items() if only_chats(case)])
async def test_a_move_to_runlog_after_the_first_turn(stage: Stage, name: str) -> None:
    case = CASES[name]
    await compare_move(stage, case if len(case.turns) > 1 else replace(case, turns=[*case.turns, "Again"]))


@pytest.mark.short
async def test_a_move_whose_hosts_die(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    case = Case(chain(says("Done"), says("More")).compile, ["One", "Two"])
    await compare_move(stage, case, Deaths(monkeypatch))


@since("langchain", "1.7")
@pytest.mark.parametrize("name", ["approve", "reject", "edit"])
async def test_a_review_for_each_call(stage: Stage, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    review, decision = HumanInTheLoopMiddleware({"refund": True}, interrupt_mode="per_call"), DECISIONS[name]
    case = Case(
        lambda: agent(Script(rounds=[[REFUND]]), review), ["Hello", decision], edit=decision.get("edited_action")
    )
    await compare(stage, case, monkeypatch)


@since("langchain", "1.7")
@pytest.mark.parametrize("resume", [{"status": "cancelled"}, {"status": "resolved", "payload": {"approved": False}}])
async def test_a_review_for_each_call_takes_a_denial(stage: Stage, resume: dict[str, Any]) -> None:
    graph = agent(Script(rounds=[[REFUND]]), HumanInTheLoopMiddleware({"refund": True}, interrupt_mode="per_call"))
    await stage.turn(runs(graph), status="waiting")
    [asked] = await stage.interrupts()
    await stage.turn(runs(graph), {"resume": [{"interruptId": asked["id"], **resume}]})
    assert [result.startswith("User rejected") for result in await stage.contents("tool")] == [True]
    assert ledger.entries("tool") == []


async def test_middleware_inside_the_step_gets_its_decision(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    @wrap_tool_call
    async def confirm(request: Any, handler: Any) -> Any:
        assert interrupt({"ask": "Refund?"}) is True
        return await handler(request)

    graph = create_agent(Script(rounds=[[REFUND]]), [refund], middleware=[wrap_tool_call(durable_tools()), confirm])
    await compare(stage, Case(lambda: graph, ["Hello", True]), monkeypatch)


@pytest.mark.parametrize("option", ["interrupt_before", "interrupt_after"])
async def test_breakpoints_are_rejected(stage: Stage, option: str) -> None:
    graph = chain(says("Here"), chain(says("There")).compile(**{option: ["n0"]})).compile()
    assert option in str((await stage.turn(lambda run: invoke(run, graph), status="failed")).error)
    assert ledger.entries() == []


@pytest.mark.short
@since("langgraph", "1.2")
async def test_error_handler(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fails(state: MessagesState) -> None:
        await Script(fails=lambda: True).ainvoke(state["messages"])

    graph = StateGraph(MessagesState).add_node(fails, error_handler=says("Sorry")).add_edge(START, "fails")
    await compare(stage, Case(graph.compile), monkeypatch)
