"""The crash test with an agent of the SDK."""

import asyncio
from typing import Any

import assistant
import pytest
from agents import Agent, function_tool
from provider import Provider, Say

import ledger
import runlog
from runlog.openai_agents import invoke
from runlog.testing import Effect, crash_test
from stage import Stage, question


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

    assert (await crash_test(create, input=question("Go"), answer=lambda _: {"approved": True})).points >= 15


async def test_a_check_calls_no_model_and_no_tool(stage: Stage) -> None:
    run_id = await stage.ask("!weather")
    with ledger.holding(["model 2"]):
        await stage.release_at(assistant.agent, run_id, "model 2")
    before = ledger.entries(), (await stage.log.run(run_id))["tail"]
    assert await stage.log.check(assistant.agent, prefix=stage.thread_id) == runlog.Checked(1, [])
    assert (ledger.entries(), (await stage.log.run(run_id))["tail"]) == before
