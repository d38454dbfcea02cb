"""The public calls on which an adapter for a framework builds."""

from dataclasses import dataclass, field
from typing import Any

import pytest

import ledger
import runlog
from last_release import LastRelease
from old_chat import load_old_chat
from readers import SECRET, WITHHELD, results
from stage import Stage, resume_input

CUSTOM = {"type": "CUSTOM", "name": "note", "value": 1}
MASKED = {"type": "TOOL_CALL_RESULT", "messageId": "m", "toolCallId": "c", "content": "masked"}


async def test_the_events_of_a_key_are_stored_once_for_all_hosts_and_retries(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        await run.emit("note", CUSTOM)
        await run.emit("note", CUSTOM)
        await ledger.reach(f"epoch {run.epoch}")
        await run.step("work", lambda _: 1 if run.retry_of else 1 / 0)
        await run.emit("other", CUSTOM | {"value": 2})

    with ledger.holding(["epoch 1"]):
        await stage.release_at(agent, run_id := await stage.ask(), "epoch 1")
    await stage.take(agent, run_id, "failed")
    await stage.take(agent, retry_id := await stage.log.retry(run_id))
    assert [[one["value"] for one in await stage.events(id, "CUSTOM")] for id in (run_id, retry_id)] == [[1], [2]]


async def holds(run: runlog.Run) -> str:
    await run.step("model", lambda step: step.tool_call("c", "find", {}))
    value = await run.tool("c", lambda step: step.hold_result() or SECRET)
    await ledger.reach("hook")
    await run.emit("result", MASKED)
    return value


async def test_a_held_result_is_what_the_program_publishes(stage: Stage) -> None:
    with ledger.holding(["hook"]):
        await stage.release_at(holds, run_id := await stage.ask(), "hook")
    assert ((await stage.take(holds, run_id)).result, await results(stage)) == (SECRET, ["masked"])


async def test_the_last_release_continues_at_a_held_result(stage: Stage, last_release: LastRelease) -> None:
    with ledger.holding(["hook"]):
        await stage.release_at(holds, run_id := await stage.ask(), "hook")
    await last_release.kill_at(holds, run_id, "hook")
    assert await results(stage) == []
    assert (await last_release.take(holds, run_id), await results(stage)) == ("completed", ["masked"])


async def test_a_held_result_with_a_guard(own_stage: Stage) -> None:
    run_id = await load_old_chat(own_stage, "19-held-by-a-step")
    with ledger.holding(["hook"]):
        await own_stage.release_at(holds, run_id, "hook")
    assert await results(own_stage) == []
    assert ((await own_stage.take(holds, run_id)).result, await results(own_stage)) == (SECRET, ["masked"])


async def test_a_held_result_is_withheld_after_a_stop(stage: Stage) -> None:
    await stage.stop_at(holds, await stage.ask(), "hook")
    assert await results(stage) == [WITHHELD]


async def test_a_reopened_approval_does_not_publish_a_held_value(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        if not await run.approvals():
            await run.step("model", lambda step: step.tool_call("c", "pay", {}))
            await run.tool("c", lambda step: step.leave_open() or SECRET)
            return run.interrupt("i", tool_call_id="c", expects="approval")
        value = await run.tool("c", lambda step: (ledger.note("paid"), step.hold_result(), {SECRET})[2])
        await ledger.reach("hook")
        return value

    await stage.turn(agent, status="waiting")
    assert await results(stage) == []
    yes = resume_input(*await stage.interrupts(), {"approved": True})
    with ledger.holding(["hook"]):
        await stage.release_at(agent, run_id := await stage.ask(yes), "hook")
    await stage.log.cancel(run_id)
    await stage.status(run_id)
    assert ((await stage.turn(agent, yes)).result, ledger.entries("paid")) == ({SECRET}, ["paid"])
    assert len(await results(stage)) == 1


@dataclass
class Shop:
    cart: list[str] = field(default_factory=list)


async def test_a_new_host_gets_the_changes_of_a_context(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        shop = Shop()
        await run.step("add", lambda _: shop.cart.append("soil"), context=shop)
        with pytest.raises(TypeError, match="both context and retry"):
            await run.step("add", lambda _: None, context=shop, retry={"attempts": 2})
        return shop.cart

    assert (await stage.twice(agent)).result == ["soil"]


class Overloaded(Exception):
    status = 529


@pytest.mark.parametrize(
    ("reports", "error", "tokens", "is_complete"),
    [
        ([{}, {"inputTokens": 3, "outputTokens": 1}], None, 3, True),
        ([], None, 0, False),
        ([], Overloaded(), 0, True),
        ([], TimeoutError(), 0, False),
        ([{"inputTokens": 3, "outputTokens": 1}], Overloaded(), 3, False),
    ],
)
async def test_a_model_call_is_counted_free_or_a_gap(
    stage: Stage, reports: list[Any], error: Exception | None, tokens: int, is_complete: bool
) -> None:
    def call_model(step: runlog.Step) -> None:
        with step.model_call("openai", "m") as call:
            for report in reports:
                call.usage(report)
            if error:
                raise error

    outcome = await stage.turn(lambda run: run.step("model", call_model), status="failed" if error else "completed")
    usage = stage.cluster.get("/v1/stats", threadId=stage.thread_id)["tokens"]
    assert (usage.get("inputTokens", 0), usage["complete"]) == (tokens, is_complete), outcome
