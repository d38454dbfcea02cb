"""A host can die at any point. No finished effect happens twice, and readers get the same chat."""

from typing import Any

import pytest
from desk import WARNING, Desk

import ledger
import runlog
from runlog.testing import Effect, crash_test
from stage import INTERRUPTED, Stage, resume_input, user_input


@pytest.mark.usefixtures("kit")
@pytest.mark.parametrize(
    "text",
    [pytest.param("then add refund cart", marks=pytest.mark.short), "use ask progress hidden stock", "then plan tick"],
)
async def test_the_crash_test(text: str) -> None:
    def create(effect: Effect) -> Any:
        desk = Desk(effect=lambda name: effect(name, runlog.current_step().key))
        desk.provider.numbers_replies = False

        async def agent(run: runlog.Run) -> None:
            await desk(run)

        return agent

    assert (await crash_test(create, input=user_input(text), answer=lambda _: {"approved": True})).points >= 15


async def test_a_new_host_has_the_same_prompt_and_the_same_deps(stage: Stage) -> None:
    first, second, run_id = Desk(), Desk(), await stage.ask("then add seat picture book progress cart")
    with ledger.holding(["reply"]):
        await stage.release_at(first, run_id, "reply")
    await stage.take(second, run_id)
    assert (second.provider.prompts, ledger.entries("book")) == (first.provider.prompts[-1:], ["book"])
    assert len(await stage.events(run_id, "CUSTOM")) == 1
    assert await stage.contents("assistant") == [*(f"Reply {n}" for n in range(1, 7)), "Reply 1."]


async def once(run: runlog.Run) -> Any:
    await (desk := Desk())(run, no_repeat=["slow", "stock"])
    return desk.provider.prompts[-1][-1]["content"]


async def test_a_killed_tool_of_no_repeat_does_not_run_again(stage: Stage) -> None:
    await stage.kill_at(once, run_id := await stage.ask("use slow"), "slow")
    assert "may have taken effect" in (await stage.take(once, run_id)).result
    assert (ledger.entries("slow"), await stage.contents("tool")) == (["slow"], [INTERRUPTED])


async def test_a_retry_repeats_only_the_failed_tool(stage: Stage) -> None:
    failed = await stage.turn(desk := Desk(), "then book progress crash", "failed")
    assert isinstance(failed.error, KeyError)
    ledger.note("mended")
    await stage.take(desk, retry_id := await stage.log.retry(failed.run_id))
    assert (ledger.entries("book"), await stage.events(retry_id, "CUSTOM")) == (["book"], [])
    await stage.turn(desk, "say")
    results = [one["content"] for one in desk.provider.prompts[-1] if one["role"] == "tool"]
    assert results == await stage.contents("tool") == ['["booked",1]', "done", "mended"]


async def test_the_turn_after_a_lost_run_knows_its_finished_tools(stage: Stage) -> None:
    run_id = await stage.ask("then hidden book slow")
    await stage.kill_at(once, run_id, "slow")
    await stage.lose(run_id)
    await stage.turn(desk := Desk(), "say")
    assert [one["role"] for one in desk.provider.prompts[0]] == ["system", "user", *["assistant", "tool"] * 3, "user"]
    assert (ledger.entries("hidden"), ledger.entries("slow")) == (["hidden"], ["slow"])


@pytest.mark.short
@pytest.mark.parametrize("reuses_ids", [False, True])
async def test_the_model_is_warned_of_each_closed_call_that_can_have_begun(stage: Stage, reuses_ids: bool) -> None:
    desk = Desk(reuses_ids=reuses_ids)
    await stage.turn(desk, "use pay", "waiting")  # nobody decides
    await stage.stop_at(desk, await stage.ask("use slow"), "slow")
    await stage.turn(desk, "use export")  # no result comes
    await stage.turn(desk, "use pay", "waiting")
    approval = resume_input((await stage.interrupts())[-1], {"approved": True})
    await stage.stop_at(desk, await stage.ask(await stage.as_shown(approval)), "cashier")
    await stage.turn(desk, "say")
    results = [one["content"] for one in desk.provider.prompts[-1] if one["role"] == "tool"]
    assert [WARNING in result for result in results] == [False, True, False, True]
