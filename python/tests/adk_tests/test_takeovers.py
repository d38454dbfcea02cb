"""A host can die at any point. No finished effect happens twice, and readers get the same chat."""

from typing import Any

import apps
import pytest
from desk import Desk

import ledger
import runlog
from runlog.testing import Effect, crash_test
from stage import INTERRUPTED, Stage, user_input


@pytest.mark.usefixtures("kit")
@pytest.mark.parametrize(
    ("build", "text"),
    [
        (apps.plain, "then add refund cart"),
        (apps.plain, "use expert"),
        (apps.plain, "use helper"),
        (apps.forgiving, "then crash cart"),
        (apps.shortcut, "say book"),
        (apps.workflow, "then add"),
    ],
)
async def test_the_crash_test(build: Any, text: str) -> None:
    def create(effect: Effect) -> Any:
        build(desk := Desk(effect=lambda name: effect(name, runlog.current_step().key)))
        desk.provider.numbers_replies = False

        async def agent(run: runlog.Run) -> None:
            await desk(run)

        return agent

    assert (await crash_test(create, input=user_input(text), answer=lambda _: {"approved": True})).points >= 8


@pytest.mark.parametrize("text", ["then add seat picture book hide cart", "use add seat add expert"])
async def test_a_new_host_has_the_same_prompt_and_the_same_state(stage: Stage, text: str) -> None:
    first, second, run_id = Desk(), Desk(), await stage.ask(text)
    with ledger.holding(["reply"]):
        await stage.release_at(first, run_id, "reply")
    session = (await stage.take(second, run_id)).result
    assert (second.provider.prompts, ledger.entries("book")) == (first.provider.prompts[-1:], ["book"])
    assert session.state["cart"] == ["soil"] * text.count("add")


async def test_parallel_agents_keep_their_own_steps(stage: Stage) -> None:
    first, second, run_id = Desk(), Desk(), await stage.ask("then book stamp add")
    apps.parallel(first)
    apps.parallel(second)
    with ledger.holding(["reply"]):
        await stage.release_at(first, run_id, "reply")
    session = (await stage.take(second, run_id)).result
    assert (ledger.entries("book"), ledger.entries("stamp"), session.state["cart"]) == (["book"], ["stamp"], ["soil"])
    assert sorted(await stage.contents("tool")) == ['["booked",1]', "added", "stamped"]


async def test_a_summary_of_adk_covers_the_same_events_on_a_new_host(stage: Stage) -> None:
    apps.compaction(desk := Desk())

    async def agent(run: runlog.Run) -> None:
        await desk(run)
        await ledger.reach("end")

    with ledger.holding(["end"]):
        await stage.release_at(agent, run_id := await stage.ask("say 1"), "end")
    await stage.take(agent, run_id)
    await stage.turn(desk, "say 2")
    texts = [part["text"] for one in desk.provider.prompts[2]["contents"] for part in one["parts"]]
    assert ("Reply 2" in str(texts), "Reply 1" in str(texts), texts[-1]) == (True, False, "say 2")


async def once(run: runlog.Run) -> Any:
    await (desk := Desk())(run, no_repeat=["slow"])
    return desk.provider.results()[-1]


async def test_a_killed_tool_of_no_repeat_does_not_run_again(stage: Stage) -> None:
    await stage.kill_at(once, run_id := await stage.ask("use slow"), "slow")
    assert "may have taken effect" in (await stage.take(once, run_id)).result["error"]
    assert (ledger.entries("slow"), await stage.contents("tool")) == (["slow"], [INTERRUPTED])


async def test_a_retry_repeats_only_the_failed_tool(stage: Stage) -> None:
    failed = await stage.turn(desk := Desk(), "then book crash", "failed")
    assert isinstance(failed.error, KeyError)
    ledger.note("mended")
    await stage.take(desk, await stage.log.retry(failed.run_id))
    await stage.turn(desk, "say")
    assert desk.provider.results() == [{"result": ["booked", 1]}, {"result": "mended"}]
    assert (ledger.entries("book"), await stage.contents("tool")) == (["book"], ['["booked",1]', "mended"])


async def test_the_turn_after_a_lost_run_knows_its_finished_tools(stage: Stage) -> None:
    await stage.kill_at(once, run_id := await stage.ask("use add slow"), "slow", shown="added")
    await stage.lose(run_id)
    session = (await stage.turn(desk := Desk(), "say")).result
    added, slow = desk.provider.results()
    assert (added, "cut off" in slow["error"], session.state) == ({"result": "added"}, True, {"cart": ["soil"]})
