"""An agent runs an approved call as it was shown, or its run fails."""

from collections.abc import AsyncGenerator
from typing import Any

import pytest
from desk import Desk
from google.adk import Agent
from google.adk.models import BaseLlm, LlmRequest, LlmResponse
from google.adk.tools import FunctionTool
from google.genai.types import Content, FunctionCall, Part

import runlog
from random_approvals import (
    EDIT,
    SEEDS,
    Chat,
    Shop,
    approve_after_a_regenerate,
    catch_the_error_of_an_overtaken_call,
    invoke_twice,
)
from random_jobs import Jobs
from runlog.adk import invoke
from stage import Stage


class Model(BaseLlm):
    shop: Shop

    async def generate_content_async(self, llm_request: LlmRequest, stream: bool) -> AsyncGenerator[LlmResponse]:
        calls = await self.shop.calls_for(llm_request.contents[-1].parts[-1].text or "")
        parts = [Part(function_call=FunctionCall(id=id, name="pay", args={"euros": calls[id]})) for id in calls]
        yield LlmResponse(content=Content(role="model", parts=[Part(text=f"In {runlog.current_step().key}"), *parts]))


class Refunds(Shop):
    async def agent(self, run: runlog.Run, **options: Any) -> None:
        tools = [FunctionTool(self.pay, require_confirmation=True)]
        await invoke(run, Agent(name="desk", model=Model(model="m", shop=self), tools=tools), **options)


@pytest.mark.parametrize("seed", SEEDS)
async def test_random_actions(stage: Stage, seed: int) -> None:
    await Chat(Refunds(stage, reuses_ids=seed % 3 == 2), seed).play()


@pytest.mark.parametrize("seed", SEEDS)
async def test_random_jobs(stage: Stage, seed: int) -> None:
    await Jobs(Refunds(stage, reuses_ids=seed % 3 == 2), seed).play()


@pytest.mark.parametrize("story", [approve_after_a_regenerate, catch_the_error_of_an_overtaken_call, invoke_twice])
async def test_the_stories_of_all_adapters(stage: Stage, story: Any) -> None:
    await story(Refunds(stage))


@pytest.mark.parametrize(("point", "end", "paid"), [("model", "completed", [1]), ("end", "interrupt_outdated", [])])
async def test_a_denial_counts_once_the_model_has_replied(stage: Stage, point: str, end: str, paid: list[int]) -> None:
    [request] = await (shop := Refunds(stage)).ask()
    await shop.decide(request, "deny", f"failure at {point}")
    assert (await shop.decide(request), shop.paid) == (end, paid)


async def test_the_calls_of_one_reply_can_be_decided_one_by_one(stage: Stage) -> None:
    first, second = await (shop := Refunds(stage)).ask("Refund Refund")
    assert (await shop.decide(first), shop.paid, await shop.listed()) == ("completed", [first.euros], [second])
    assert (await shop.decide(second, "edit"), shop.paid[1:]) == ("completed", [second.euros + EDIT])
    assert sorted(await stage.amounts()) == shop.paid


async def test_a_tool_that_has_failed_runs_at_the_next_approval(stage: Stage) -> None:
    [request] = await (shop := Refunds(stage)).ask()
    assert await shop.decide(request, trouble="failure at tool") == "agent_failed"
    assert (await shop.decide(request), shop.paid) == ("completed", [request.euros])


async def test_the_interrupt_has_the_hint_and_the_payload(stage: Stage) -> None:
    await stage.turn(Desk(), "use refund", "waiting")
    [asked] = await stage.interrupts()
    assert (asked["message"].partition("\n\n")[2], asked["metadata"]["payload"]) == ("How much?", {"euros": 0})
    assert await stage.roles() == ["user", "assistant"]
