"""A drain in Python's tasks and threads. test/steps has the rules of all languages."""

import asyncio
from typing import Any

import pytest

import ledger
import runlog
from stage import Stage, until


def step(run: runlog.Run, name: str) -> Any:
    return run.step(name, lambda _: ledger.reach(name), repeat=False)


async def test_running_steps_finish_with_their_inner_steps(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        async def outer(_: runlog.Step) -> None:
            await ledger.reach("outer")
            await step(run, "inner")

        await asyncio.gather(run.step("outer", outer), run.step("thread", lambda _: ledger.reach_blocking("thread")))
        await step(run, "next")

    run_id = await stage.ask()
    await stage.drain_at(agent, "outer", "thread")
    assert sorted(ledger.entries()) == ["inner", "outer", "thread"]
    assert (await stage.log.run(run_id))["lease"]["state"] == "released"
    await stage.take(agent, run_id)
    assert ledger.entries()[3:] == ["next"]


async def test_the_last_step_completes_the_run_and_the_queue_stays(stage: Stage) -> None:
    first, second = await stage.ask(), await stage.ask(on_busy="enqueue")
    await stage.drain_at(lambda run: step(run, "last"), "last")
    assert (await stage.status(first), ledger.entries()) == ("completed", ["last"])
    assert (await stage.log.run(second))["wait"] == {"for": "host"}


@pytest.mark.short
async def test_a_step_that_is_held_back_has_no_timeout(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        async def slow(_: runlog.Step) -> None:
            ledger.note("slow")
            await timed_out.wait()

        async def impatient() -> None:
            await ledger.reach("between")
            asyncio.get_running_loop().call_later(0.05, timed_out.set)
            try:
                await asyncio.wait_for(step(run, "quick"), 0.01 if run.epoch == 1 else None)
            except TimeoutError:
                ledger.note("timeout")

        await asyncio.gather(run.step("slow", slow), impatient())

    run_id, timed_out = await stage.ask(), asyncio.Event()
    await stage.drain_at(agent, "slow", "between")
    await stage.take(agent, run_id)
    assert sorted(ledger.entries()) == ["between", "between", "quick", "slow"]


async def test_a_task_that_outlives_its_step_is_held_back(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        async def later() -> None:
            await ledger.reach("later")
            await step(run, "late")

        async def outer(_: runlog.Step) -> None:
            tasks.append(asyncio.create_task(later()))

        await run.step("outer", outer)
        ledger.note("returned")
        await tasks[0]

    run_id, tasks = await stage.ask(), []
    await stage.drain_at(agent, "later", "returned")
    assert (ledger.entries("late"), (await stage.log.run(run_id))["lease"]["state"]) == (["later"], "released")


async def test_record_is_released_when_the_time_is_over(stage: Stage) -> None:
    with ledger.holding(["hangs"]):
        async with runlog.Client(stage.cluster.urls, lease=600) as log:
            recording = asyncio.create_task(log.record(lambda run: step(run, "hangs")))
            await until(ledger.entries)
            await log.drain(within=0.05)
            outcome = await recording
            assert (outcome.status, (await log.run(outcome.run_id))["lease"]["state"]) == ("released", "released")
            await log.serve(lambda run: step(run, "never"), prefix=stage.thread_id)
            with pytest.raises(runlog.RunlogError, match="closed"):
                await log.record(lambda run: step(run, "never"))
