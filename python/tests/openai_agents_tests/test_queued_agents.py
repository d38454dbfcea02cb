"""An agent on a host that drains, and in a thread with a queue."""

import assistant

import ledger
import runlog
from runlog.openai_agents import invoke
from stage import Stage, until


def points() -> list[str]:
    return [entry for entry in ledger.entries() if not entry.startswith(("key", "request", "after"))]


async def test_each_host_finishes_its_model_call_or_its_tools(stage: Stage) -> None:
    run_id = await stage.ask("!book !pay")
    await stage.drain_at(assistant.agent, "model 1")
    assert points() == ["model 1"]
    await stage.drain_at(assistant.agent, "book", "pay")
    assert sorted(points()) == ["book", "model 1", "pay"]
    await stage.drain_at(assistant.agent, "model 2")
    assert await stage.status(run_id) == "completed"
    assert sorted(points()) == ["book", "model 1", "model 2", "pay"]
    assert sorted(await stage.contents("tool")) == ["booked", "paid"]


async def test_an_inner_agent_finishes_with_its_tool(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        expert = assistant.assistant().as_tool("expert", "Knows more.", input_builder=lambda _: "!pay")
        await invoke(run, assistant.assistant(tools=[expert]))

    run_id = await stage.ask("!expert")
    await stage.drain_at(agent, "pay")
    assert points() == ["model 1", "model 1", "pay", "model 2"]
    await stage.take(agent, run_id)
    assert points()[4:] == ["model 2"]


async def test_a_queued_message_replaces_a_decision(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        if len(run.messages) > 1:
            await assistant.agent(run)
            return
        await ledger.reach("asks")
        await run.step("model", lambda step: step.tool_call("call_1", "pay", {}))
        run.interrupt("approval", tool_call_id="call_1")

    with ledger.holding(["asks"]) as go_on:
        async with stage.serving(agent):
            await stage.ask("Pay")
            await until(points)
            second = await stage.ask("Rather not", on_busy="enqueue")
            go_on.set()
            assert await stage.status(second) == "completed"
    [asked] = (await stage.log.thread(stage.thread_id))["interrupts"]
    assert (asked["status"], points()) == ("cancelled", ["asks", "model 1"])
    _, call, result, last = assistant.requests()[0]["input"]
    assert (call["call_id"], result["call_id"], last["content"]) == ("call_1", "call_1", "Rather not")
    assert "not_answered" in result["output"]
