"""The crash test with an agent of the SDK."""

import asyncio
import dataclasses
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import assistant
import pytest
from agents import Agent, function_tool
from provider import Provider, Say

import ledger
import runlog
from runlog.openai_agents import invoke
from runlog.testing import Effect, crash_test
from stage import INTERRUPTED, WARNING, Stage, resume_input, user_input


@pytest.mark.usefixtures("kit")
async def test_an_agent_with_an_approval() -> None:
    script = {"Go": Say("I pay.", (("pay", {}),)), "pay": "It is paid."}
    model = Provider(lambda _: asyncio.sleep(0)).model("assistant", script)

    def create(effect: Effect) -> Any:
        @function_tool(needs_approval=True)
        def pay() -> str:
            effect("pay", runlog.current_step().key)
            return "paid"

        return lambda run: invoke(run, Agent("assistant", model=model, tools=[pay]))

    assert (await crash_test(create, input=user_input("Go"), answer=lambda _: {"approved": True})).points >= 15


async def asks_first(run: runlog.Run) -> None:
    pay = dataclasses.replace(assistant.pay, needs_approval=True)
    await invoke(run, assistant.assistant(tools=[pay]), no_repeat=["pay"], max_turns=20, store_instructions=True)
    await ledger.reach("after")


@pytest.mark.parametrize(
    ("point", "result"), [pytest.param("pay", INTERRUPTED, marks=pytest.mark.short), ("model 2", "paid")]
)
async def test_kills_before_and_after_an_approval(stage: Stage, point: str, result: str) -> None:
    await stage.kill_at(asks_first, run_id := await stage.ask("!pay"), "after")
    await stage.take(asks_first, run_id, "waiting")
    assert ledger.entries("pay") == []
    await stage.kill_at(asks_first, run_id := await stage.ask(resume_input(*await stage.interrupts(), True)), point)
    await stage.take(asks_first, run_id)
    assert (ledger.entries("model 1"), ledger.entries("pay")) == (["model 1"], ["pay"])
    assert await stage.contents("tool") == [result]
    assert assistant.requests()[-1]["input"][-1]["output"] == result + (WARNING if point == "pay" else "")


async def test_a_check_calls_no_model_and_no_tool(stage: Stage) -> None:
    run_id = await stage.ask("!weather")
    with ledger.holding(["model 2"]):
        await stage.release_at(assistant.agent, run_id, "model 2")
    before = ledger.entries(), (await stage.log.run(run_id))["tail"]
    assert await stage.log.check(assistant.agent, prefix=stage.thread_id) == runlog.Checked(1, [])
    assert (ledger.entries(), (await stage.log.run(run_id))["tail"]) == before


async def test_the_hook_runs_around_the_work_that_a_new_host_has_left(stage: Stage) -> None:
    @contextmanager
    def around(scope: runlog.Scope) -> Iterator[None]:
        before, replays = len(ledger.entries()), scope.run.is_replaying()
        yield
        if "book" in ledger.entries()[before:]:
            seen.append((scope.step is not None, scope.in_thread, replays, scope.run.is_replaying()))

    seen: list[tuple[bool, ...]] = []
    with ledger.holding(["model 1"]):
        await stage.release_at(assistant.agent, run_id := await stage.ask("!book"), "model 1")
    async with runlog.Client(stage.cluster.urls, around=around) as log:
        await log.record(assistant.agent, run_id=run_id, wait=60)
    assert seen == [(True, True, False, False), (True, False, False, False), (False, False, True, False)]
