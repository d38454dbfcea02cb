"""Options that the oldest supported version of the SDK lacks, in cases that have no counterpart without runlog."""

from typing import Any

import agents
import assistant
import pytest
from agents import ModelSettings, RunConfig, Runner, function_tool
from agents.models.chatcmpl_helpers import ChatCmplHelpers
from comparison import NEWER, World, mcp_server
from features import Invoice
from provider import call

import ledger
import runlog
from runlog.openai_agents import invoke
from stage import INTERRUPTED, WARNING, Stage

pytestmark = NEWER


async def test_a_new_host_does_not_repeat_the_retries_of_the_sdk(stage: Stage) -> None:
    world = World()
    retry = agents.ModelRetrySettings(max_retries=1, backoff={"initial_delay": 0}, policy=lambda _: True)
    desk = world.agent("desk", model_settings=ModelSettings(retry=retry))
    world.provider.faults += ["breaks"] * 2

    async def agent(run: runlog.Run) -> str:
        return (await invoke(run, desk)).final_output

    outcome = await stage.twice(agent)
    assert (await stage.contents("assistant"), len(world.provider.prompts)) == ([outcome.result], 3)


async def test_a_stream_of_openai_itself_that_ends_early(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ChatCmplHelpers, "is_openai", lambda _: True)
    world = World()
    world.provider.faults.append("ends")
    await stage.turn(lambda run: invoke(run, world.agent("desk", chat=True)))
    assert await stage.contents("assistant") == [f"desk answers {[*world.provider.labels][1]}"]


async def test_an_interrupted_tool_need_not_fit_its_output_schema(stage: Stage) -> None:
    @function_tool(output_type=Invoice)
    async def bill() -> Invoice:
        await ledger.reach("bill")
        return Invoice(number="7")

    async def agent(run: runlog.Run) -> None:
        await invoke(run, assistant.assistant(tools=[bill]), no_repeat=["bill"])

    with ledger.holding(["bill"]):
        await stage.release_at(agent, run_id := await stage.ask("!bill"), "bill")
    await stage.take(agent, run_id)
    assert assistant.requests()[-1]["input"][-1]["output"] == INTERRUPTED + WARNING


async def test_a_new_host_gets_the_custom_data_of_an_mcp_server(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[Any]:
        result = await invoke(run, World().agent("desk", {"Hello": call("stock")}, mcp_servers=[mcp]))
        return [item.custom_data for item in result.new_items if item.type == "tool_call_output_item"]

    async with mcp_server(custom_data_extractor=lambda _: {"shelf": 3}) as mcp:
        assert (await stage.twice(agent)).result == [{"shelf": 3}]


async def test_an_inner_agent_with_an_input_queue_is_rejected(stage: Stage) -> None:
    world = World()

    @function_tool(failure_error_function=None)
    async def office() -> None:
        await Runner.run(world.agent("clerk"), "Pay", run_config=RunConfig(input_queue=agents.RunInputQueue()))

    desk = world.agent("desk", {"Go": call("office")}, tools=[office])
    assert "input_queue" in str((await stage.turn(lambda run: invoke(run, desk), "Go", "failed")).error)
    assert len(world.provider.prompts) == 1
