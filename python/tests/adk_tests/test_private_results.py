"""Readers get no exception, and nothing that a callback or a plugin has replaced."""

import os
import sys
from typing import Any

import apps
import pytest
from desk import Desk
from google.adk import Event
from google.adk.models import LlmResponse
from google.adk.plugins import BasePlugin
from google.adk.tools.mcp_tool import McpToolset, StdioConnectionParams
from google.genai.types import Content, Part
from mcp import StdioServerParameters

import ledger
from readers import SECRET, TOOL_FAILED, WITHHELD, results
from stage import TESTS, Stage

MASKED = {"card": "masked"}


async def mask(**_: Any) -> dict[str, str]:
    await ledger.reach("mask")
    if "broken" in ledger.entries():
        raise ValueError(SECRET)
    return MASKED


class MasksResults(BasePlugin):
    async def after_tool_callback(self, **_: Any) -> dict[str, str]:
        return await mask()


class MasksEvents(BasePlugin):
    async def on_event_callback(self, *, event: Event, **_: Any) -> Event:
        event = event.model_copy(deep=True)
        for result in event.get_function_responses():
            result.response = await mask()
        return event


@pytest.mark.parametrize(
    "fields", [{"after_tool_callback": mask}, {"plugins": [MasksResults("mask")]}, {"plugins": [MasksEvents("mask")]}]
)
async def test_a_mask_holds_after_a_takeover(stage: Stage, fields: dict[str, Any]) -> None:
    with ledger.holding(["mask"]):
        await stage.release_at(Desk(**fields), run_id := await stage.ask("use secret"), "mask")
    await stage.take(desk := Desk(**fields), run_id)
    await stage.turn(desk, "say")
    assert (await results(stage), desk.provider.results()) == (['{"card":"masked"}'], [MASKED])
    assert await stage.contents("assistant") == ["Reply 1", "Reply 1.", "Reply 2."]


async def test_a_stop_before_the_mask_withholds_the_result(stage: Stage) -> None:
    await stage.stop_at(desk := Desk(after_tool_callback=mask), await stage.ask("use secret"), "mask")
    await stage.turn(desk, "say")
    assert (await results(stage), desk.provider.results()[0]["status"]) == ([WITHHELD], "withheld")


async def test_a_mask_that_raises_withholds_the_result(stage: Stage) -> None:
    ledger.note("broken")
    await stage.turn(Desk(after_tool_callback=mask), "use secret", "failed")
    assert await results(stage) == [WITHHELD]


async def test_only_the_model_gets_the_exception_that_a_callback_passes_on(stage: Stage) -> None:
    apps.forgiving(desk := Desk())
    await stage.turn(desk, "use crash")
    assert (await results(stage), desk.provider.results()) == ([TOOL_FAILED], [{"error": f"KeyError('{SECRET}')"}])


async def test_readers_do_not_get_the_exception_of_a_sub_agent(stage: Stage) -> None:
    ledger.note("overbooked")
    await stage.turn(Desk(), "use helper")
    assert await results(stage) == [TOOL_FAILED] * 2


async def test_readers_get_the_reply_that_a_callback_has_made(stage: Stage) -> None:
    def censor(callback_context: Any, llm_response: LlmResponse) -> LlmResponse:
        calls = [part for part in llm_response.content.parts if part.function_call]
        return LlmResponse(content=Content(role="model", parts=[Part(text="Censored"), *calls]))

    with ledger.holding(["slow"]):
        await stage.release_at(desk := Desk(after_model_callback=censor), run_id := await stage.ask("use slow"), "slow")
    await stage.take(desk, run_id)
    assert await stage.contents() == ["use slow", "Censored", "slow", "Censored"]
    assert "Reply" not in str(await stage.events(run_id))


async def test_a_tool_of_mcp_is_a_step_and_hides_its_error(stage: Stage) -> None:
    server = StdioServerParameters(command=sys.executable, args=[str(TESTS / "shop_server.py")], env=dict(os.environ))
    shop = McpToolset(connection_params=StdioConnectionParams(server_params=server, timeout=120))
    amounts = [{"euros": SECRET}, {"euros": 30}]
    desk = Desk(tools=[shop], before_tool_callback=lambda args, **_: args.update(amounts[-1]))
    try:
        with ledger.holding(["reply"]):
            await stage.release_at(desk, run_id := await stage.ask("use charge"), "reply")
        await stage.take(lambda run: desk(run, no_repeat=["charge"]), run_id)
        amounts.pop()
        await stage.turn(desk, "use charge")
        misspelled = await stage.turn(lambda run: desk(run, no_repeat=["chrage"]), "say", "failed")
    finally:
        await shop.close()
    [receipt] = [entry for entry in ledger.entries() if len(entry) == 32]
    paid, failed = await results(stage)
    assert (receipt in paid, failed, "does not have: chrage" in str(misspelled.error)) == (True, TOOL_FAILED, True)
