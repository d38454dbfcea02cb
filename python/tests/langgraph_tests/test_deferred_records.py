"""A record without a result of a node goes with the next append. Its loss changes no key, and repeats no work."""

import asyncio
import secrets
import uuid
from typing import Any

import graphs
import pytest
from graphs import Model, chat, runs, sequence, tool_node
from langchain.agents import create_agent
from langchain.agents.middleware import wrap_tool_call
from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode

import ledger
import runlog
from proxy import proxy, refusal
from runlog.langgraph import durable_tools, invoke
from stage import Stage, until


@pytest.fixture(autouse=True)
def _channel() -> None:
    """Ignores RUNLOG_CHANNEL."""


@pytest.fixture
def _no_timer(monkeypatch: pytest.MonkeyPatch) -> None:
    """Deferred records wait for the next append, however slow the machine is."""
    monkeypatch.setattr("runlog._lease._append_sender._DEFER_TIME", 300)


def graph_records(stage: Stage, run_id: str) -> int:
    """Counts the records with operations. The request blocks the event loop, so no append can catch up."""
    names = (record.get("step", "") for record in stage.cluster.step_records(run_id))
    return sum(name.startswith("%graph#") for name in names)


def after_tools(node: Any, tools: Any = None, *, destinations: list[str] | None = None) -> Any:
    """Returns a graph of a reply with a tool call, its ToolNode, and another node."""

    def calls(_: MessagesState) -> dict[str, Any]:
        return {"messages": [AIMessage("", tool_calls=[{"id": str(uuid.uuid4()), "name": "weather", "args": {}}])]}

    builder = StateGraph(MessagesState).add_sequence([("calls", calls), ("tools", tools or tool_node(graphs.TOOLS))])
    builder.add_node("last", node).add_edge(START, "calls")
    return builder.add_conditional_edges("tools", lambda _: "last", destinations or ["last"]).compile()


def routed(node: Any) -> Any:
    return StateGraph(MessagesState).add_node("last", node).add_conditional_edges(START, lambda _: "last").compile()


def enclosed_tools() -> ToolNode:
    durable = durable_tools()

    async def audit(request: Any, execute: Any) -> Any:
        return await durable(request, execute)

    return ToolNode([graphs.weather], awrap_tool_call=audit)


async def tools_in_a_function(state: MessagesState) -> Any:
    return await tool_node(graphs.TOOLS).ainvoke(state)


@pytest.mark.short
@pytest.mark.usefixtures("_no_timer")
@pytest.mark.parametrize(
    ("make_graph", "missing"),
    [
        pytest.param(sequence, 2, id="the input"),
        pytest.param(after_tools, 1, id="stored results"),
        pytest.param(routed, 0, id="a route from START"),
        pytest.param(lambda node: after_tools(node, destinations=["last", END]), 0, id="a route from the tools"),
        pytest.param(lambda node: after_tools(node, ToolNode([graphs.weather])), 0, id="tools that are not durable"),
        pytest.param(lambda node: after_tools(node, enclosed_tools()), 0, id="a wrapper around durable_tools"),
        pytest.param(lambda node: after_tools(node, tools_in_a_function), 0, id="a function around the tools"),
    ],
)
async def test_a_node_waits_for_each_result_before_it(stage: Stage, make_graph: Any, missing: int) -> None:
    run_id, counts = await stage.ask(), []

    async def last(_: MessagesState) -> None:
        counts.append(graph_records(stage, run_id))

    await stage.take(runs(make_graph(last)), run_id)
    assert counts == [graph_records(stage, run_id) - 1 - missing]


@pytest.mark.usefixtures("_no_timer")
async def test_create_agent_waits_only_for_its_model_and_its_tool(stage: Stage) -> None:
    run_id, counts = await stage.ask("!weather"), []

    class Counting(Model):
        def _script(self, messages: Any) -> Any:
            counts.append(graph_records(stage, run_id))
            return super()._script(messages)

    await stage.take(
        runs(create_agent(Counting(), [graphs.weather], middleware=[wrap_tool_call(durable_tools())])), run_id
    )
    assert (counts, graph_records(stage, run_id)) == ([0, 3], 5)


@pytest.mark.usefixtures("_no_timer")
async def test_invoke_returns_a_stored_state(stage: Stage) -> None:
    call = AIMessage("", tool_calls=[{"id": "c1", "name": "weather", "args": {}}])
    graph = sequence(lambda _: {"messages": [call]}, tool_node(graphs.TOOLS))

    async def agent(run: runlog.Run) -> int:
        await invoke(run, graph)
        return graph_records(stage, run.run_id)

    assert (await stage.turn(agent)).result == 4


async def test_a_deferred_record_is_stored_while_its_node_runs(stage: Stage) -> None:
    run_id = await stage.ask()

    async def waits(_: MessagesState) -> None:
        await until(lambda: graph_records(stage, run_id) == 2)

    await stage.take(runs(sequence(waits)), run_id)


async def has_effects(_: MessagesState) -> dict[str, Any]:
    """Each point blocks the event loop, so a host dies there without its deferred records."""
    run = runlog.current_run()

    async def charge(step: runlog.Step) -> None:
        ledger.note(f"key {step.key}")
        ledger.reach_blocking("in step")

    ledger.reach_blocking("in node")
    await run.step("charge", charge)
    return {"messages": [AIMessage("Done")]}


async def effects_at_start(run: runlog.Run) -> None:
    await invoke(run, sequence(has_effects))


async def effects_after_tools(run: runlog.Run) -> None:
    await invoke(run, after_tools(has_effects))


@pytest.mark.parametrize(("agent", "stored"), [(effects_at_start, 0), (effects_after_tools, 3)])
async def test_a_crash_changes_no_key_and_repeats_no_tool(stage: Stage, agent: Any, stored: int) -> None:
    run_id = await stage.ask()
    await stage.kill_at(agent, run_id, "in node")
    assert graph_records(stage, run_id) == stored
    await stage.kill_at(agent, run_id, "in step")
    await stage.take(agent, run_id)
    first_key, second_key = ledger.entries("key")
    assert first_key == second_key
    assert len(ledger.entries("weather")) == len(await stage.contents("tool")) == (1 if stored else 0)
    assert (await stage.contents("assistant")).count("Done") == 1


async def notes_its_input(state: MessagesState) -> None:
    ledger.note(f"input {state['messages'][-1].id} {state['messages'][-1].content}")
    ledger.reach_blocking("in node")


async def makes_its_input(run: runlog.Run) -> None:
    await invoke(run, sequence(notes_its_input), {"messages": [("user", secrets.token_hex())]})


async def test_a_crash_does_not_change_the_input_that_the_agent_has_made(stage: Stage) -> None:
    run_id = await stage.ask()
    await stage.kill_at(makes_its_input, run_id, "in node")
    await stage.take(makes_its_input, run_id)
    first, second = ledger.entries("input")
    assert first == second


@tool
async def send() -> str:
    """Sends a letter."""
    ledger.note(f"key {runlog.current_step().key}")
    ledger.reach_blocking("in tool")
    return "sent"


async def calls_in_its_input(run: runlog.Run) -> None:
    call = AIMessage("", tool_calls=[{"id": str(uuid.uuid4()), "name": "send", "args": {}}])
    await invoke(run, sequence(tool_node([send])), {"messages": [call]})


async def test_a_call_in_the_input_keeps_its_key(stage: Stage) -> None:
    run_id = await stage.ask()
    await stage.kill_at(calls_in_its_input, run_id, "in tool")
    await stage.take(calls_in_its_input, run_id)
    first_key, second_key = ledger.entries("key")
    assert first_key == second_key


@pytest.mark.usefixtures("_no_timer")
async def test_a_deferred_child_follows_the_checkpoint_that_gives_it_its_key(stage: Stage) -> None:
    run_id = await stage.ask()

    async def defers(_: MessagesState) -> None:
        await runlog.current_run().defer("clean up", {}, agent="nobody")
        assert graph_records(stage, run_id) == 2

    await stage.take(runs(sequence(defers)), run_id)


async def test_a_refused_record_fails_the_run(stage: Stage) -> None:
    run_id, refusals = await stage.ask(), [refusal(413, "too_large")]

    def refuse_first_append(method: str, path: str) -> tuple[int, bytes] | None:
        return refusals.pop() if refusals and method == "POST" and path.endswith("/events") else None

    async def never_ends(_: MessagesState) -> None:
        await asyncio.Event().wait()

    with proxy(stage.cluster.urls[0], refuse_first_append) as url:
        async with runlog.Client(url) as log:
            outcome = await log.record(runs(sequence(never_ends)), run_id=run_id)
    assert (outcome.status, outcome.error.code) == ("failed", "too_large")
    assert await stage.status(run_id) == "failed"


@pytest.mark.usefixtures("_no_timer")
@pytest.mark.parametrize("size", [20_000, 1_500_000])
async def test_a_large_input_is_stored_before_the_first_node(stage: Stage, size: int) -> None:
    run_id, counts = await stage.ask(), []
    document = secrets.token_hex(size)

    async def reads(state: dict[str, str]) -> None:
        counts.append(graph_records(stage, run_id))

    await stage.take(runs(sequence(reads, state=dict), {"document": document}), run_id)
    assert counts[0] >= graph_records(stage, run_id) - 2 > 0  # the copy into the channels is small


@pytest.mark.usefixtures("_no_timer")
async def test_deferred_records_before_more_events_than_one_append_takes(stage: Stage) -> None:
    texts = [str(number) for number in range(600)]
    await stage.turn(runs(sequence(lambda _: {"messages": [*map(AIMessage, texts)]})))
    assert await stage.contents("assistant") == texts
    assert len((await stage.turn(runs(chat()))).result["messages"]) == 603
