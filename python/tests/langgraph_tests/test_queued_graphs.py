"""A graph on a host that drains, and in a thread with a queue."""

import asyncio
from collections import Counter
from typing import Any

import graphs
import pytest
from graphs import Model, chat, runs, sequence
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, wrap_tool_call
from langgraph.func import entrypoint, task
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.runtime import Runtime

import ledger
import runlog
from runlog.langgraph import durable_tools, invoke
from stage import Stage, until


def points() -> list[str]:
    return [entry for entry in ledger.entries() if not entry.startswith("key")]


def middleware_agent(*middleware: Any) -> Any:
    return create_agent(Model(), graphs.TOOLS, middleware=[*middleware, wrap_tool_call(durable_tools())])


def calling(inner: Any) -> Any:
    async def node(state: MessagesState) -> Any:
        return await inner.ainvoke(state)

    return sequence(node)


SHAPES = {
    "graph": chat,
    "create_agent": middleware_agent,
    "subgraph": lambda: sequence(chat()),
    "subgraph with its own memory": lambda: sequence(chat().copy({"checkpointer": True})),
    "node that calls a graph": lambda: calling(chat()),
}


@pytest.mark.parametrize("shape", SHAPES)
async def test_each_host_finishes_its_model_call_or_its_tools(stage: Stage, shape: str) -> None:
    agent, run_id = runs(SHAPES[shape]()), await stage.ask("!book !pay")
    await stage.drain_at(agent, "model 1")
    assert points() == ["model 1"]
    await stage.drain_at(agent, "book", "pay")
    assert sorted(points()) == ["book", "model 1", "pay"]
    await stage.drain_at(agent, "model 2")
    assert await stage.status(run_id) == "completed"
    assert sorted(points()) == ["book", "model 1", "model 2", "pay"]
    assert sorted(await stage.contents("tool")) == ["booked", "paid"]
    assert len(await stage.events(run_id, "TEXT_MESSAGE_START")) == 2


async def test_a_graph_inside_a_running_tool_goes_on(stage: Stage) -> None:
    run_id = await stage.ask("!research")
    await stage.drain_at(graphs.supervisor, "research ends")
    assert (points(), await stage.contents("tool")) == (
        ["model 1", "research begins", "research ends"],
        ["result of research"],
    )
    await stage.take(graphs.supervisor, run_id)
    assert points()[3:] == ["model 2"]


async def test_a_synchronous_subgraph_finishes_with_its_node(stage: Stage) -> None:
    run_id = await stage.ask()
    await stage.drain_at(graphs.nested_agent, "first 1")
    assert (await stage.status(run_id), points()) == ("completed", ["model 1", "first 1", "second 1"])


@pytest.mark.parametrize("asks_model", [False, True])
async def test_steps_in_a_node_stop_unless_the_node_would_lose_a_reply(stage: Stage, asks_model: bool) -> None:
    async def agent(run: runlog.Run) -> None:
        async def node(state: MessagesState) -> Any:
            answers = [await Model().ainvoke(state["messages"])] if asks_model else []
            for name in ("one", "two"):
                await run.step(name, lambda _, name=name: ledger.reach(name))
            return {"messages": answers}

        await invoke(run, sequence(node, lambda _: ledger.note("last")))

    run_id, all = await stage.ask(), ["model 1"] * asks_model + ["one", "two", "last"]
    await stage.drain_at(agent, "one")
    assert points() == (all[:-1] if asks_model else ["one"])
    await stage.take(agent, run_id)
    assert points() == all


async def test_tasks_of_the_functional_api(stage: Stage) -> None:
    @task
    async def work(name: str) -> str:
        await ledger.reach(name)
        return name

    @entrypoint()
    async def workflow(_: Any) -> list[str]:
        return [await work("one"), await work("two")]

    run_id = await stage.ask()
    await stage.drain_at(runs(workflow, {}), "one")
    assert points() == ["one"]
    await stage.take(runs(workflow, {}), run_id)
    assert points() == ["one", "two"]


async def test_parallel_subgraphs_keep_their_context(stage: Stage) -> None:
    def node(name: str) -> Any:
        async def count(_: MessagesState, runtime: Runtime[Counter[str]]) -> None:
            await ledger.reach(name)
            runtime.context[name] += 1

        return count

    builder = StateGraph(MessagesState).add_node("last", node("last"))
    for name in "ab":
        builder.add_node(name, sequence(node(f"{name}1"), node(f"{name}2"))).add_edge(START, name)
    builder.add_edge(["a", "b"], "last")

    async def agent(run: runlog.Run) -> Counter[str]:
        await invoke(run, builder.compile(), context=(context := Counter(["start"])))
        return context

    run_id = await stage.ask()
    await stage.drain_at(agent, "a1", "b1")
    assert "last" not in points()
    assert (await stage.take(agent, run_id)).result == Counter(["start", "a1", "a2", "b1", "b2", "last"])
    assert len(points()) == 5


ASKING = {
    "tool": chat,
    "subgraph": lambda: sequence(chat()),
    "subgraph with its own memory": SHAPES["subgraph with its own memory"],
    "middleware": lambda: middleware_agent(HumanInTheLoopMiddleware({"refund": True})),
}


@pytest.mark.parametrize("shape", ASKING)
async def test_a_queued_message_replaces_a_decision(stage: Stage, shape: str) -> None:
    """The model checks that each call in its history has a result."""
    states = asyncio.Queue[Any]()

    async def agent(run: runlog.Run) -> None:
        states.put_nowait(await invoke(run, ASKING[shape]()))

    with ledger.holding(["model 1"]) as go_on:
        async with stage.serving(agent):
            first = await stage.ask("!refund")
            await until(points)
            second, third = [await stage.ask(text, on_busy="enqueue") for text in ("Rather not", "!weather")]
            go_on.set()
            assert [await stage.status(id) for id in (first, second, third)] == ["waiting", "completed", "completed"]
    [asked] = (await stage.log.thread(stage.thread_id))["interrupts"]
    assert (asked["status"], asked["byRunId"]) == ("cancelled", second)
    assert points() == ["model 1", "model 1", "model 1", "weather", "model 2"]
    *_, state = [states.get_nowait() for _ in range(3)]
    assert [one.text for one in state["messages"] if one.type == "human"] == ["!refund", "Rather not", "!weather"]
    calls = [call["id"] for message in await stage.messages("assistant") for call in message.get("toolCalls", ())]
    assert [message["toolCallId"] for message in await stage.messages("tool")] == calls
