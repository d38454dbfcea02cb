"""A library can ignore its client."""

import asyncio
from typing import Any

import pytest
from libraries import Providers

import ledger
import runlog
from runlog.models import transport_for
from stage import Stage


def warnings_in(warned: pytest.LogCaptureFixture) -> int:
    return sum("has had no model request" in text for text in warned.messages)


async def test_an_ignored_client_gives_one_warning(
    stage: Stage, providers: Providers, warned: pytest.LogCaptureFixture
) -> None:
    async def agent(run: runlog.Run) -> None:
        transport_for(run)
        await run.step("model", lambda _: providers.model(durable=False).say())

    await stage.turn(lambda run: run.step("job", lambda _: 1))
    assert warnings_in(warned) == 0
    await stage.turn(agent)
    await stage.turn(agent)
    assert warnings_in(warned) == 1


@pytest.mark.parametrize("status", ["waiting", "failed", "cancelled"])
async def test_a_run_can_end_before_its_first_request(
    stage: Stage, warned: pytest.LogCaptureFixture, status: str
) -> None:
    async def agent(run: runlog.Run) -> None:
        transport_for(run)
        if status == "cancelled":
            await stage.log.cancel(run.run_id)
            await run.step("work", lambda _: asyncio.Event().wait())
        assert status == "waiting"
        run.interrupt("ok")

    await stage.turn(agent, status=status)
    assert warnings_in(warned) == 0


async def test_a_new_host_skips_the_only_request(
    stage: Stage, providers: Providers, warned: pytest.LogCaptureFixture
) -> None:
    model = providers.model()

    async def agent(run: runlog.Run) -> str:
        transport_for(run, silent=True)
        return await run.step("ask", lambda step: model.of(step).say())

    await stage.twice(agent)
    assert warnings_in(warned) == 0


async def with_openai_agents(run: runlog.Run, client: Any) -> None:
    from agents import Agent, OpenAIChatCompletionsModel, RunConfig, function_tool

    from runlog.openai_agents import invoke

    agent = Agent("clerk", model=OpenAIChatCompletionsModel("m", client), tools=[function_tool(ship)])
    await invoke(run, agent, run_config=RunConfig(tracing_disabled=True))


async def ship() -> str:
    """Ships the order."""
    ledger.note("ship")
    return "shipped"


async def test_an_adapter_above_the_transport(
    stage: Stage, providers: Providers, warned: pytest.LogCaptureFixture
) -> None:
    model, run_id = providers.model({"calls": [{"name": "ship", "args": {}}]}, {"text": "Done"}), await stage.ask()

    async def agent(run: runlog.Run) -> None:
        transport_for(run, silent=True)  # for a title that this run does not need
        await with_openai_agents(run, model.openai)
        await ledger.reach("end")

    with ledger.holding(["end"]):
        await stage.release_at(agent, run_id, "end")
    await stage.take(agent, run_id)
    await stage.turn(agent)
    assert (await stage.contents("tool"), ledger.entries().count("ship")) == (["shipped"] * 2, 2)
    assert (warnings_in(warned), "not durable" in warned.text) == (0, False)
