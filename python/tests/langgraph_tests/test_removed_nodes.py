"""A deploy renames a node while a run is open. LangGraph alone would end that run without the rest of its work."""

from typing import Any

import pytest
from features import chain, says
from graphs import runs
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Command, Send, interrupt

import ledger
import runlog
from runlog.langgraph import checkpointer
from stage import Stage, resume_input, until


async def gather(_: MessagesState) -> None:
    ledger.note("gather")


async def write(state: MessagesState) -> Any:
    await ledger.reach("write")
    return await says("Report")(state)


def with_edge(name: str, first: str = "gather", **options: Any) -> Any:
    graph = StateGraph(MessagesState).add_node(first, gather).add_node(name, write, **options)
    return graph.add_edge(START, first).add_edge(first, name).compile()


def with_send(name: str) -> Any:
    graph = StateGraph(MessagesState).add_node(name, write)
    return graph.add_conditional_edges(START, lambda state: [Send(name, state)]).compile()


def with_command(name: str) -> Any:
    graph = StateGraph(MessagesState).add_node("route", lambda _: Command(goto=name)).add_node(name, write)
    return graph.add_edge(START, "route").compile()


def with_join(name: str) -> Any:
    """The renamed node has not begun, but one of the two nodes before it has finished."""
    graph = with_edge("slow").builder.add_node(name, says("Sum"))
    return graph.add_edge(["gather", "slow"], name).compile()


def in_a_function(name: str) -> Any:
    inner = with_edge(name)

    async def node(state: MessagesState) -> Any:
        return await inner.ainvoke(state)

    return chain(node).compile()


def in_a_thread(name: str) -> Any:
    def blocking(_: MessagesState) -> Any:
        ledger.reach_blocking("write")
        return {"messages": [("ai", "Report")]}

    inner = StateGraph(MessagesState).add_node(name, blocking).add_edge(START, name).compile()
    return chain(lambda state: inner.invoke(state)).compile()


SEEN_BY_CHECK = {
    "edge": with_edge,
    "deferred": lambda name: with_edge(name, defer=True),
    "send": with_send,
    "command": with_command,
    "join": with_join,
    "subgraph": lambda name: chain(with_edge(name)).compile(),
}
SHAPES = SEEN_BY_CHECK | {"in a function": in_a_function, "in a thread": in_a_thread}


async def open_run(stage: Stage, agent: Any) -> str:
    run_id = await stage.ask()
    with ledger.holding(["write"]):
        await stage.release_at(agent, run_id, "write")
    return run_id


@pytest.mark.parametrize("shape", SHAPES)
async def test_the_run_diverges_and_the_old_graph_can_retry_it(stage: Stage, shape: str) -> None:
    old, new = runs(SHAPES[shape]("write")), runs(SHAPES[shape]("publish"))
    run_id = await open_run(stage, old)
    before = ledger.entries()
    assert await stage.log.check(old, prefix=stage.thread_id) == runlog.Checked(1, [])
    listed = (await stage.log.check(new, prefix=stage.thread_id)).diverged
    assert [one.run_id for one in listed] == ([run_id] if shape in SEEN_BY_CHECK else [])
    assert ledger.entries() == before

    error: Any = (await stage.take(new, run_id, "failed")).error
    assert (error.code, "write, and this graph lacks it" in error.detail) == ("steps_diverged", True)
    assert all(one.message == error.detail for one in listed)
    await stage.take(old, await stage.log.retry(run_id))
    assert (await stage.contents("assistant"))[0].startswith("Report")


async def test_a_host_gives_the_run_back_to_one_with_the_old_graph(stage: Stage) -> None:
    run_id = await open_run(stage, runs(with_edge("write")))
    epoch = (await stage.log.run(run_id))["epoch"]
    async with stage.serving(runs(with_edge("publish"))):

        async def is_given_back() -> bool:
            run = await stage.log.run(run_id)
            return run["epoch"] > epoch and run["lease"]["state"] != "held"

        await until(is_given_back)
    await stage.take(runs(with_edge("write")), run_id)
    assert (await stage.contents("assistant"))[0].startswith("Report")


async def test_a_finished_node_may_get_another_name(stage: Stage) -> None:
    run_id, new = await open_run(stage, runs(with_edge("write"))), runs(with_edge("write", first="collect"))
    assert await stage.log.check(new, prefix=stage.thread_id) == runlog.Checked(1, [])
    await stage.take(new, run_id)


async def test_a_decision_for_a_renamed_node_is_not_lost(stage: Stage) -> None:
    def asking(name: str) -> Any:
        graph = StateGraph(MessagesState).add_node(name, lambda _: {"messages": [("ai", interrupt("Which city?"))]})
        return runs(graph.add_edge(START, name).compile())

    await stage.turn(asking("ask"), status="waiting")
    decision = resume_input(*await stage.interrupts(), "Lima")
    assert (await stage.turn(asking("confirm"), decision, "failed")).error.code == "steps_diverged"
    await stage.turn(asking("ask"), decision)
    assert await stage.contents("assistant") == ["Lima"]


async def test_a_new_turn_needs_no_node_of_a_cancelled_one(stage: Stage) -> None:
    await stage.log.cancel(run_id := await open_run(stage, runs(with_edge("write"))))
    assert await stage.status(run_id) == "cancelled"
    await stage.turn(runs(with_edge("publish")), "Again")


async def test_check_skips_a_run_whose_graph_it_cannot_reach(stage: Stage) -> None:
    async def with_a_new_step(run: runlog.Run) -> None:
        await run.step("new", lambda _: ledger.note("new"))

    await open_run(stage, runs(with_edge("write")))
    found = await stage.log.check(with_a_new_step, prefix=stage.thread_id)
    assert (found.checked, found.skipped, found.diverged, ledger.entries("new")) == (0, 1, [], [])


async def test_check_lists_a_run_whose_agent_fails_before_its_graph(stage: Stage) -> None:
    await open_run(stage, runs(with_edge("write")))
    [diverged] = (await stage.log.check(runs("no graph"), prefix=stage.thread_id)).diverged
    assert "invoke needs a compiled graph" in diverged.message


async def test_check_skips_a_graph_that_has_only_the_checkpointer(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        graph = with_edge("write").copy({"checkpointer": await checkpointer(run)})
        await run.step("first", lambda _: None)
        await graph.ainvoke({"messages": []}, {"configurable": {"thread_id": run.thread_id}}, durability="sync")

    await open_run(stage, agent)
    before = ledger.entries()
    found = await stage.log.check(agent, prefix=stage.thread_id)
    assert (found.checked, found.skipped, ledger.entries()) == (0, 1, before)
