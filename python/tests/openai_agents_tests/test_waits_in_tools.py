"""Tools that sleep, read the inbox, call other agents and try again, and agents that the user steers."""

import asyncio
import concurrent.futures
from typing import Any

import pytest
from agents import GuardrailFunctionOutput, InputGuardrail, InputGuardrailTripwireTriggered, function_tool
from comparison import World
from features import Invoice, as_tool, tool
from provider import call

import ledger
import runlog
from runlog.openai_agents import invoke
from stage import Stage, resume_input, user_input


def said(world: World) -> list[Any]:
    """Returns the user's messages and the results in the last prompt."""
    items = world.provider.prompts[-1]["input"]
    return [item.get("output") or item["content"] for item in items if "output" in item or item.get("role") == "user"]


@pytest.mark.parametrize("way", ["async", "thread", "inner"])
async def test_waits_in_a_tool_do_not_run_again(stage: Stage, way: str) -> None:
    world, lost = World(), concurrent.futures.Future[None]()

    def flaky(step: runlog.Step) -> int:
        ledger.note("flaky")
        if step.attempt == 1:
            raise ConnectionError
        return step.attempt

    async def agent(run: runlog.Run) -> None:
        async def work() -> str:
            await run.sleep("rest", 0.01)
            attempt = await run.step("flaky", flaky, retry={"attempts": 2, "delay": 0.01})
            [sent] = await run.inbox("news", wait=300)
            invoice = await run.call("bill", user_input("Go"), agent="billing")
            if not run.taken_over:
                ledger.note("done")
                await asyncio.wrap_future(lost)
            return f"{attempt} {sent['messages'][0]['content']} {invoice}"

        waiting = function_tool((lambda: asyncio.run(work())) if way == "thread" else work, name_override="work")
        desk = world.agent("clerk", {"Go": call("work"), "work": "Done"}, tools=[waiting])
        if way == "inner":
            desk = world.agent("desk", {"Go": call("clerk", input="Go")}, tools=[as_tool(desk)])
        await invoke(run, desk)

    async def billing(run: runlog.Run) -> Any:
        ledger.note("billing")
        return await invoke(run, World().agent("billing", {"Go": '{"number":"7"}'}, output_type=Invoice))

    run_id = await stage.ask("Go")
    await stage.ask("Hurry", on_busy="enqueue")
    async with stage.serving(billing, agent="billing"):
        await stage.release_at(agent, run_id, "done")
        lost.cancel()  # ends the tool's thread
        await stage.take(agent, run_id)
    assert (ledger.entries("flaky"), ledger.entries("billing")) == (["flaky"] * 2, ["billing"])
    outputs = [item.get("output") for prompt in world.provider.prompts for item in prompt["input"]]
    assert "2 Hurry {'number': '7'}" in outputs
    assert await stage.contents("user") == ["Go", "Hurry"]


def interrupted(stage: Stage, text: str) -> Any:
    @function_tool
    async def look() -> str:
        await stage.ask(text, on_busy="enqueue")
        return "seen"

    return look


async def test_a_message_stays_where_the_model_got_it(stage: Stage) -> None:
    world = World()
    tools = [interrupted(stage, "Pay less"), tool(world, "pay", "paid", needs_approval=True)]
    desk = world.agent("desk", {"Go": call("look"), "Pay less": call("pay")}, tools=tools)

    async def agent(run: runlog.Run) -> None:
        await invoke(run, desk, steer=True)
        ledger.note("invoked")
        if not run.taken_over:
            await asyncio.Event().wait()

    async def on_two_hosts(input: Any, status: str) -> None:
        await stage.release_at(agent, run_id := await stage.ask(input), "invoked")
        await stage.take(agent, run_id, status)

    await on_two_hosts("Go", "waiting")
    await on_two_hosts(resume_input((await stage.interrupts())[0], True), "completed")
    assert (said(world), len(world.provider.prompts)) == (["Go", "seen", "Pay less", "paid"], 3)
    assert [one["content"] for one in await stage.messages() if one["role"] in ("user", "tool")] == said(world)


async def test_input_guardrails_check_a_steering_message(stage: Stage) -> None:
    world = World()
    cheats = InputGuardrail(lambda _context, _agent, items: GuardrailFunctionOutput(None, "Cheat" in str(items)))
    desk = world.agent("desk", {"Go": call("look")}, tools=[interrupted(stage, "Cheat")], input_guardrails=[cheats])
    outcome = await stage.turn(lambda run: invoke(run, desk, steer=True), "Go", "failed")
    assert (type(outcome.error), said(world)) == (InputGuardrailTripwireTriggered, ["Go"])
