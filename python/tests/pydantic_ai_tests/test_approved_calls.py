"""An agent runs an approved call as it was shown, or its run fails."""

import json
from collections.abc import AsyncIterator
from typing import Any

import pytest
from pydantic_ai import Agent, DeferredToolRequests, ModelMessage, Tool, UserPromptPart
from pydantic_ai.models.function import DeltaToolCall, FunctionModel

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
from runlog.pydantic_ai import RunlogDurability, invoke
from stage import Stage


class Refunds(Shop):
    async def agent(self, run: runlog.Run, **options: Any) -> None:
        async def reply(messages: list[ModelMessage], _: object) -> AsyncIterator[Any]:
            last = messages[-1].parts[-1]
            calls = await self.calls_for(str(last.content) if isinstance(last, UserPromptPart) else "")
            yield f"Reply in {run.run_id}"
            for at, (id, euros) in enumerate(calls.items()):
                yield {at: DeltaToolCall("refund", json.dumps({"euros": euros}), tool_call_id=id)}

        desk = Agent(
            FunctionModel(stream_function=reply),
            tools=[Tool(self.pay, name="refund", requires_approval=True)],
            output_type=[str, DeferredToolRequests],
            capabilities=[RunlogDurability()],
        )
        await invoke(run, desk, **options)


@pytest.mark.short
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
    assert await stage.roles() == ["user", "assistant", "tool"]
    assert (await shop.decide(second, "edit"), shop.paid[1:]) == ("completed", [second.euros + EDIT])
    assert await stage.roles() == ["user", "assistant", "tool", "tool", "assistant"]
    assert sorted(await stage.amounts()) == shop.paid


async def test_the_edit_of_a_browser_needs_an_option(stage: Stage) -> None:
    [request] = await (shop := Refunds(stage)).ask()
    edit = shop.decision(request, "edit")
    edit["metadata"]["runlog.forwarded"] = True
    assert (await shop.end_after({"resume": [edit]}), shop.paid) == ("edit_not_supported", [])
    await stage.turn(lambda run: shop.agent(run, allow_untrusted_edits=True), {"resume": [edit]})
    assert shop.paid == [request.euros + EDIT]


async def test_a_tool_that_has_failed_runs_at_the_next_approval(stage: Stage) -> None:
    [request] = await (shop := Refunds(stage)).ask()
    assert await shop.decide(request, trouble="failure at tool") == "agent_failed"
    assert (await shop.decide(request), shop.paid) == ("completed", [request.euros])
