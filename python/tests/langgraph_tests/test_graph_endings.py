"""Tools and nodes that hang or exit, and the cleanup after a graph."""

import asyncio
import sys
from typing import Any

import pytest
from graphs import chat, weather
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import tool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode

import ledger
import runlog
from runlog.langgraph import durable_tools, invoke
from stage import DAY, TIMED_OUT, Stage, expire_timeouts, resist, until

WAYS = ["async", "resists", "thread", "node in a thread"]


def hanging(way: str, test_over: asyncio.Event, *, repeat: bool) -> Any:
    """Returns a graph whose tool `hangs` does so the first time."""

    async def waits() -> str:
        """Hangs."""
        if not ledger.entries("hangs"):
            ledger.note("hangs")
            await (resist("resists", test_over) if way == "resists" else test_over.wait())
        return "done"

    def blocks() -> str:
        """Hangs."""
        if not ledger.entries("hangs"):
            ledger.reach_blocking("hangs")
        return "done"

    def in_thread(state: MessagesState, config: RunnableConfig) -> Any:
        return node.invoke(state, config)

    wrapper = durable_tools(no_repeat=[] if repeat else ["hangs"])
    node = ToolNode([tool("hangs")(blocks if "thread" in way else waits)], awrap_tool_call=wrapper)
    return chat(tools=in_thread if way == "node in a thread" else node)


async def expiring(work: Any) -> Any:
    with ledger.holding(["hangs"]):
        task = asyncio.create_task(work)
        await until(lambda: ledger.entries("hangs") or task.done())
        await until(lambda: expire_timeouts() or task.done())  # LangGraph waits twice
        return await task


async def assert_timed_out(stage: Stage, *, repeat: bool) -> None:
    [result] = await stage.messages("tool")
    assert "has timed out" in result["content"] if repeat else result["content"] == TIMED_OUT
    assert result["metadata"] == {"failed" if repeat else "interrupted": True}


@pytest.mark.parametrize("repeat", [True, False])
@pytest.mark.parametrize("way", WAYS)
async def test_the_model_goes_on_after_tool_timeout(
    stage: Stage, test_over: asyncio.Event, way: str, repeat: bool
) -> None:
    async def agent(run: runlog.Run) -> list[Any]:
        state = await invoke(run, hanging(way, test_over, repeat=repeat), tool_timeout=DAY)
        return [(message.type, message.text) for message in state["messages"]]

    outcome = await expiring(stage.turn(agent, "!hangs"))
    assert [kind for kind, _ in outcome.result] == ["human", "ai", "tool", "ai"]
    await assert_timed_out(stage, repeat=repeat)


@pytest.mark.parametrize("limit", ["step_timeout", "wait_for"])
@pytest.mark.parametrize(("way", "repeat"), [*((way, True) for way in WAYS), ("async", False)])
async def test_a_timeout_of_the_graph_times_its_tools_out(
    stage: Stage, test_over: asyncio.Event, way: str, repeat: bool, limit: str
) -> None:
    async def agent(run: runlog.Run) -> Any:
        graph = hanging(way, test_over, repeat=repeat)
        graph.step_timeout = DAY if limit == "step_timeout" else None
        return await asyncio.wait_for(invoke(run, graph), DAY if limit == "wait_for" else None)

    outcome = await expiring(stage.turn(agent, "!hangs", "failed"))
    assert isinstance(outcome.error, TimeoutError)
    await assert_timed_out(stage, repeat=repeat)

    retried = await stage.take(agent, await stage.log.retry(outcome.run_id))
    assert (retried.result["messages"][2].text == "done") == repeat


async def test_tool_timeout_rejects_tools_that_it_cannot_limit(stage: Stage) -> None:
    graph = chat(tools=ToolNode([weather]))
    outcome = await stage.turn(lambda run: invoke(run, graph, tool_timeout=1), status="failed")
    assert "durable_tools" in str(outcome.error)


def exits(state: Any = None) -> str:
    """Exits."""
    sys.exit(2)


async def exits_async(state: Any = None) -> str:
    """Exits."""
    sys.exit(2)


@pytest.mark.parametrize("fn", [exits, exits_async])
async def test_an_exit_fails_only_its_tool_or_its_run(stage: Stage, fn: Any) -> None:
    node = ToolNode([tool("exits")(fn)], awrap_tool_call=durable_tools(), handle_tool_errors=True)
    state = (await stage.turn(lambda run: invoke(run, chat(tools=node)), "!exits")).result
    assert ("SystemExit: 2" in state["messages"][-2].text, await stage.contents("tool")) == (True, ["The tool failed."])

    parallel = StateGraph(MessagesState).add_node("a", fn).add_node("b", fn).add_edge(START, "a").add_edge(START, "b")
    outcome = await stage.turn(lambda run: invoke(run, parallel.compile()), status="failed")
    assert isinstance(outcome.error, SystemExit)


async def test_a_tool_defers_the_cleanup_after_a_cancel(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        @tool
        async def sandbox() -> str:
            """Creates a sandbox."""
            await run.defer("remove", {"name": "box"}, agent="cleanup")
            ledger.note("created")
            await run.sleep("work", DAY)
            return "done"

        await invoke(run, chat(tools=ToolNode([sandbox], awrap_tool_call=durable_tools())))

    async def cleanup(run: runlog.Run) -> None:
        ledger.note(f"removed {run.input['name']} after {run.caller_status}")

    run_id = await stage.ask("!sandbox")
    async with stage.serving(agent), stage.serving(cleanup, agent="cleanup"):
        await until(lambda: ledger.entries("created"))
        await stage.log.cancel(run_id)
        assert await until(lambda: ledger.entries("removed")) == ["removed box after cancelled"]
