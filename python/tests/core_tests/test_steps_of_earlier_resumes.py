"""What a run takes over from a failed run that has resumed the same interrupt."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

import ledger
import runlog
from stage import INTERRUPTED, Stage, resume_input, until


async def ask_to_pay(run: runlog.Run) -> None:
    await run.step("model", lambda step: step.tool_call("pay-1", "pay", {"euros": 40}))
    run.interrupt("may-pay", tool_call_id="pay-1")


async def reply(stage: Stage, agent: Callable[[runlog.Run], Awaitable[Any]], payload: bool, *, fail: bool) -> Any:
    results = []

    async def host(run: runlog.Run) -> None:
        results.append(await agent(run))
        if fail:
            raise ConnectionError("the provider is overloaded")

    [interrupt] = await stage.interrupts()
    await stage.turn(host, resume_input(interrupt, payload), "failed" if fail else "completed")
    return results[0]


def pay(step: runlog.Step) -> dict[str, int]:
    ledger.note(f"pay {step.key}")
    return {"paid": 40}


async def test_finished_effects_do_not_happen_again(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[Any]:
        return [await run.tool("pay-1", pay), await run.step("notify", pay, repeat=False)]

    await stage.turn(ask_to_pay, status="waiting")
    assert (await stage.interrupts())[0]["toolCallId"] == "pay-1"
    for fail in (True, True, False):
        assert await reply(stage, agent, True, fail=fail) == [{"paid": 40}] * 2
    assert (len(ledger.entries()), await stage.contents("tool")) == (2, ['{"paid":40}'])


async def test_a_later_denial_sees_the_effect(stage: Stage) -> None:
    async def rejects(run: runlog.Run) -> list[Any]:
        return [message["content"] for message in run.messages if message["role"] == "tool"]

    await stage.turn(ask_to_pay, status="waiting")
    await reply(stage, lambda run: run.tool("pay-1", pay), True, fail=True)
    assert await reply(stage, rejects, False, fail=False) == ['{"paid":40}']


@pytest.mark.parametrize("repeat", [True, False])
async def test_a_tool_that_the_agent_has_cancelled_continues_with_its_keys(stage: Stage, repeat: bool) -> None:
    async def agent(run: runlog.Run) -> Any:
        first = not ledger.entries()

        async def confirm(step: runlog.Step) -> int:
            ledger.note(f"confirm {step.key}")
            await asyncio.sleep(600 if first else 0)
            return step.attempt

        async def tool(_: runlog.Step) -> list[Any]:
            return [await run.step("charge", pay), await run.step("confirm", confirm)]

        task = asyncio.create_task(run.tool("pay-1", tool, repeat=repeat))
        if not first:
            return await task
        await until(lambda: ledger.entries("confirm"))
        return task.cancel()

    await stage.turn(ask_to_pay, status="waiting")
    await reply(stage, agent, True, fail=True)
    assert await reply(stage, agent, True, fail=False) == ([{"paid": 40}, 2] if repeat else INTERRUPTED)
    assert (len(ledger.entries("pay")), len(set(ledger.entries("confirm")))) == (1, 1)


async def test_a_new_call_with_the_same_id_runs(stage: Stage) -> None:
    async def again(run: runlog.Run) -> None:
        await run.step("model", lambda step: step.tool_call("pay-1", "pay", {"euros": 5}))
        await run.tool("pay-1", pay)

    await stage.turn(ask_to_pay, status="waiting")
    await reply(stage, lambda run: run.tool("pay-1", pay), True, fail=True)
    await reply(stage, again, False, fail=False)
    assert len(set(ledger.entries("pay"))) == 2
