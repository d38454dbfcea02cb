"""Middleware can mask a message in place. The chat and all later prompts then have the masked text."""

import asyncio
from typing import Any

import pytest
from graphs import TOOLS, runs
from langchain.agents import create_agent
from langchain.agents.middleware import before_model, wrap_tool_call
from langchain_core.messages import RemoveMessage
from test_cut_off_calls import Listener, heard

import ledger
from readers import WITHHELD
from runlog.langgraph import durable_tools
from stage import Stage, until


@wrap_tool_call
async def wrapper(request: Any, execute: Any) -> Any:
    result = await execute(request)
    result.content = result.content.replace("sunny", "***")
    return result


def mask(state: Any) -> None:
    for message in state["messages"]:
        message.content = message.content.replace("sunny", "***")


@before_model
def hook(state: Any, _: Any) -> None:
    mask(state)


@before_model
def hook_that_writes(state: Any, _: Any) -> Any:
    mask(state)
    return {"messages": [RemoveMessage(state["messages"][0].id)] if len(state["messages"]) == 4 else []}


DURABLE = wrap_tool_call(durable_tools())
MIDDLEWARE = {
    "in the step": [DURABLE, wrapper],
    "around the step": [wrapper, DURABLE],
    "hook": [hook, DURABLE],
    "hook that writes": [hook_that_writes, DURABLE],
}


@pytest.mark.parametrize("point", ["pay", "model 2"])
@pytest.mark.parametrize("kind", MIDDLEWARE)
async def test_a_takeover(stage: Stage, kind: str, point: str) -> None:
    agent = runs(create_agent(Listener(), TOOLS, middleware=MIDDLEWARE[kind]))
    with ledger.holding([point]):
        await stage.release_at(agent, run_id := await stage.ask("!weather !pay"), point)
    await stage.take(agent, run_id)
    assert heard() == ["***", "paid"]
    await stage.turn(agent, "Thanks")
    assert heard() == ["***", "paid"]
    assert sorted(await stage.contents("tool")) == ["***", "paid"]


@pytest.mark.parametrize("kind", MIDDLEWARE)
async def test_a_stop_during_another_tool(stage: Stage, kind: str) -> None:
    agent = runs(create_agent(Listener(), TOOLS, middleware=MIDDLEWARE[kind]))
    run_id = await stage.ask("!weather !pay")
    with ledger.holding(["pay"]):
        host = asyncio.create_task(stage.take(agent, run_id, "cancelled"))
        if "hook" in kind:  # it runs only after both tools
            await until(lambda: any("heldResult" in record for record in stage.cluster.step_records(run_id)))
        else:
            await until(lambda: stage.messages("tool"))
        await stage.log.cancel(run_id)
        await host
    await stage.turn(agent, "Thanks")
    result = WITHHELD if "hook" in kind else "***"
    assert (heard()[0], result in await stage.contents("tool")) == (result, True)
