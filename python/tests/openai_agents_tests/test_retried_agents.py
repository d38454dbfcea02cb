"""A retry continues the agent of a failed or lost run."""

import json
from pathlib import Path
from typing import Any

import assistant
import httpx
import pytest
from agents import Agent, OpenAIResponsesModel, function_tool

import ledger
import runlog
from runlog.openai_agents import invoke
from stage import INTERRUPTED, Stage, resume_input

CONVERSATION = ["user", "reasoning", "assistant", "tool", "reasoning", "assistant"]


@pytest.fixture
def outage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """While this file exists, the provider rejects each request with the result of a tool."""
    (file := tmp_path / "outage").touch()
    healthy = assistant.provider

    async def provider(request: httpx.Request) -> httpx.Response:
        if file.exists() and "output" in json.loads(request.content)["input"][-1]:
            ledger.note("429")
            return httpx.Response(429, json={"error": {"message": "slow down"}}, headers={"retry-after-ms": "1"})
        return await healthy(request)

    monkeypatch.setattr(assistant, "provider", provider)
    return file


async def input_tokens(stage: Stage, run_id: str) -> list[int]:
    return [one["inputTokens"] for one in (await stage.events(run_id))[-1].get("usage", ())]


@pytest.mark.parametrize("tool", ["book", "expert"])
async def test_a_model_is_overloaded_after_a_tool(stage: Stage, outage: Path, tool: str) -> None:
    async def agent(run: runlog.Run) -> Any:
        model = OpenAIResponsesModel("scripted", assistant.client().with_options(max_retries=2))
        tools = [assistant.book, assistant.assistant().as_tool("expert", "Knows.")]
        return await invoke(run, assistant.assistant(tools=tools, model=model))

    first = (await stage.turn(agent, f"!{tool}", "failed")).run_id
    tree = stage.cluster.get(f"/v1/runs/{first}/steps")
    assert [step["usage"][0]["model"] for step in tree["steps"] if step["status"] == "failed"] == ["scripted"]
    assert tree["failure"]["name"] == "RateLimitError"
    await stage.take(agent, second := await stage.log.retry(first), "failed")
    outage.unlink()
    third = await stage.log.retry(second)
    async with stage.serving(agent, result=True):
        assert await stage.log.result(third) == (await stage.contents("assistant"))[-1]
    counts = [ledger.entries().count(point) for point in ("model 1", "book", "429", "model 2")]
    assert counts == ([1, 1, 6, 1] if tool == "book" else [2, 0, 6, 1])
    assert await stage.roles() == CONVERSATION
    assert [await input_tokens(stage, id) for id in (first, second, third)] == [[10 * counts[0]], [], [10]]


@pytest.mark.parametrize("point", ["model 1", "book", "pay", "model 2", "after"])
async def test_a_lost_run(stage: Stage, point: str) -> None:
    run_id = await stage.ask("!pay" if point == "pay" else "!book")
    await stage.kill_at(assistant.agent, run_id, point, shown=point if "model" in point else "")
    await stage.lose(run_id)
    result = (await stage.take(assistant.agent, await stage.log.retry(run_id))).result
    assert await stage.roles() == CONVERSATION
    assert (await stage.contents())[-1] == result.final_output
    assert await stage.contents("tool") == [INTERRUPTED if point == "pay" else "booked"]
    points = [entry for entry in ledger.entries() if not entry.startswith(("key", "request"))]
    assert [entry for entry in set(points) if points.count(entry) > 1] == ([] if point == "pay" else [point])
    assert len(set(ledger.entries("key"))) == (point != "pay")


@function_tool(needs_approval=True)
async def refund() -> str:
    ledger.note("refund")
    return "refunded"


async def test_runs_that_interrupt_and_that_approve(stage: Stage, outage: Path) -> None:
    async def agent(run: runlog.Run) -> None:
        desk: Agent[Any] = assistant.assistant(tools=[refund])
        await invoke(run, desk, approvals_need="write")
        if not ledger.entries("crash"):
            ledger.note("crash")
            raise RuntimeError

    failed = await stage.turn(agent, "!refund", "failed")
    await stage.take(agent, await stage.log.retry(failed.run_id), "waiting")
    [asked] = await stage.interrupts()
    assert asked["metadata"]["runlog.needs"] == "write"
    failed = await stage.turn(agent, resume_input(asked, {"approved": True}), "failed")
    outage.unlink()
    await stage.take(agent, await stage.log.retry(failed.run_id))
    assert [ledger.entries().count(point) for point in ("model 1", "refund", "model 2")] == [1, 1, 1]
    assert (await stage.roles(), await stage.interrupts()) == (CONVERSATION, [])
