"""A run fails if its agent catches the error of a graph's model, and nothing follows."""

import asyncio
from contextlib import suppress
from typing import Any

import pytest
from langchain_core.language_models import FakeListChatModel
from langchain_core.language_models.fake_chat_models import FakeListChatModelError
from langchain_core.tools import tool
from langgraph.graph import START, MessagesState, StateGraph

import runlog
from runlog.langgraph import invoke
from stage import Stage, until

BROKEN = FakeListChatModel(responses=["Hello"], error_on_chunk_number=2)


@tool
async def research() -> str:
    """Asks a model."""
    return (await BROKEN.ainvoke("Research")).text


async def perform(part: str, run: runlog.Run) -> None:
    async def node(state: MessagesState) -> Any:
        if part == "tool":
            await research.ainvoke({})
        if part == "node-step":
            await runlog.current_run().step("ask", lambda _: BROKEN.ainvoke("Reply"))
        model = FakeListChatModel(responses=["Spare"]) if part == "spare" else BROKEN
        return {"messages": [await model.ainvoke("Reply", {"tags": [part]})]}

    graph = StateGraph(MessagesState).add_node("node", node).add_edge(START, "node").compile()
    if part == "alert":
        await run.step("alert", lambda _: None)
    elif part == "in-step":
        await run.step("chat", lambda _: perform("reply", run))
    else:
        with suppress(FakeListChatModelError, runlog.StepFailed):
            await invoke(run, graph)


@pytest.mark.parametrize("takes_over", [False, True])
@pytest.mark.parametrize(
    ("parts", "status"),
    [
        ("reply", "failed"),
        ("in-step", "failed"),
        ("reply spare", "completed"),
        ("reply alert", "completed"),
        ("nostream", "completed"),
        ("tool", "completed"),
    ],
)
async def test_what_follows_decides(stage: Stage, parts: str, status: str, takes_over: bool) -> None:
    run_id, has_ended = await stage.ask(), asyncio.Event()

    async def agent(run: runlog.Run) -> None:
        for part in parts.split():
            await perform(part, run)

    async def stays(run: runlog.Run) -> None:
        await agent(run)
        has_ended.set()
        await asyncio.Event().wait()

    if takes_over:
        first = asyncio.create_task(stage.log.record(stays, run_id=run_id))
        await until(has_ended.is_set)
        first.cancel()
        await asyncio.wait([first])
    await stage.take(agent, run_id, status)
    codes = [event["code"] for event in await stage.events(run_id, "RUN_ERROR")]
    assert codes == (["model_call_failed"] if status == "failed" else [])


async def test_a_step_of_the_node_may_wrap_the_error(stage: Stage) -> None:
    await stage.turn(lambda run: perform("node-step", run), status="failed")
