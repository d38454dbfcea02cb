"""The order of steps with the tasks, cancels and timeouts of asyncio."""

import asyncio
import contextlib
import signal
from typing import Any
from unittest.mock import ANY

import pytest

import ledger
import runlog
from runlog._records import _replay_order
from stage import Stage, until


@pytest.fixture
def short_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_replay_order, "GRACE", 0.1)


async def forever(_: runlog.Step) -> None:
    await ledger.reach("forever")
    await asyncio.Event().wait()


def cancels(stage: Stage, run_id: str) -> list[str]:
    return [record["cancelled"] for record in stage.cluster.step_records(run_id) if "cancelled" in record]


@pytest.mark.parametrize("cancel", [True, False])
async def test_a_race_has_the_same_winner(stage: Stage, cancel: bool) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        booked = asyncio.Event()

        async def north(_: runlog.Step) -> str:
            assert not run.taken_over
            await booked.wait()
            return "north"

        offers = [asyncio.create_task(run.step("ask", fn)) for fn in (north, lambda _: "south")]
        done, pending = await asyncio.wait(offers, return_when=asyncio.FIRST_COMPLETED)
        for loser in pending if cancel else ():
            loser.cancel()
        winners = [task.result() for task in done]
        await run.step(f"book {winners}", lambda _: ledger.note(f"book {winners}"), repeat=False)
        booked.set()
        await asyncio.wait(offers)
        return winners

    outcome = await stage.twice(agent)
    assert (outcome.result, ledger.entries()) == (["south"], ["book ['south']"])
    assert cancels(stage, outcome.run_id) == ["ask#1"] * cancel


async def test_branches_with_the_same_names_get_their_own_results(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        first_done = asyncio.Event()

        async def branch(patient: str) -> str:
            await asyncio.wait_for(run.step("fetch", lambda _: patient == "Ben" or first_done.wait()), 600)
            summary = await run.step("summarise", lambda _: f"of {patient}")
            first_done.set()
            return summary

        return await asyncio.gather(branch("Ana"), branch("Ben"))

    assert (await stage.twice(agent)).result == ["of Ana", "of Ben"]


async def test_a_timeout_expires_again_and_its_step_does_not_run(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> str:
        slow = asyncio.create_task(run.step("slow", lambda _: run.taken_over or forever(_)))
        await until(ledger.entries)  # the limit must not pass before the first host has begun the step
        try:
            return await asyncio.wait_for(slow, 0.2)
        except TimeoutError:
            return await run.step("fallback", lambda _: "fallback")

    outcome = await stage.twice(agent)
    assert (outcome.result, cancels(stage, outcome.run_id)) == ("fallback", ["slow#1"])


async def test_a_step_that_is_cancelled_during_its_last_append_does_not_return(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[Any]:
        async def quick(_: runlog.Step) -> str:
            asyncio.get_running_loop().call_soon(task.cancel)
            return "unseen"

        task = asyncio.create_task(run.step("quick", quick))
        if run.taken_over:
            asyncio.get_running_loop().call_later(0.05, task.cancel)
        await asyncio.wait([task])
        return [task.cancelled(), *await asyncio.gather(run.step("a", lambda _: 1), run.step("b", lambda _: 2))]

    outcome = await stage.twice(agent)
    assert outcome.result == [True, 1, 2]
    assert {"step": "quick#1", "value": "unseen", "tookMs": ANY} in stage.cluster.step_records(outcome.run_id)


async def test_a_function_that_raises_cancelled_error_has_failed(stage: Stage) -> None:
    async def fails(_: runlog.Step) -> None:
        raise asyncio.CancelledError

    async def agent(run: runlog.Run) -> None:
        with pytest.raises(runlog.StepFailed, match="raised CancelledError"):
            await run.step("fails", fails)

    assert cancels(stage, (await stage.twice(agent)).run_id) == []


async def parallel(run: runlog.Run) -> None:
    await asyncio.gather(*(run.step("wait", forever) for _ in range(8)))


async def test_the_end_of_asyncio_run_is_no_cancel_by_the_agent(stage: Stage) -> None:
    run_id = await stage.ask()
    process = stage.spawn(parallel, run_id)
    await until(lambda: len(ledger.entries()) == 8)
    process.send_signal(signal.SIGINT)
    await asyncio.to_thread(process.wait)
    assert cancels(stage, run_id) == []


@pytest.mark.usefixtures("short_limit")
@pytest.mark.parametrize("inside", [False, True])
@pytest.mark.parametrize("then", ["calls another step", "returns"])
async def test_a_missing_call_fails_the_run_although_it_is_caught(stage: Stage, inside: bool, then: str) -> None:
    async def work(run: runlog.Run) -> None:
        if not run.taken_over:
            await run.step("old", forever)
        elif then != "returns":
            with contextlib.suppress(runlog.RunlogError):
                await run.step("new", lambda _: ledger.note("new"))

    async def agent(run: runlog.Run) -> None:
        with contextlib.suppress(runlog.RunlogError):
            await (run.step("outer", lambda _: work(run)) if inside else work(run))

    run_id = await stage.ask()
    await stage.release_at(agent, run_id, "forever")
    await stage.take(agent, run_id, "failed")
    [error] = await stage.events(run_id, "RUN_ERROR")
    assert (error["code"], "old#1" in error["message"], ledger.entries("new")) == ("steps_diverged", True, [])
    assert not [record for record in stage.cluster.step_records(run_id) if "step" in record]


@pytest.mark.usefixtures("short_limit")
async def test_a_long_timeout_of_the_second_host_counts_for_the_third(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        slow = asyncio.create_task(run.step("slow", forever))
        await asyncio.wait([slow], timeout=[600, 2, 1][run.epoch - 1])
        slow.cancel()
        await run.step("fallback", lambda _: run.epoch == 3 or ledger.note("fallback") or forever(_))

    run_id = await stage.ask()
    await stage.release_at(agent, run_id, "forever")
    await stage.release_at(agent, run_id, "fallback")
    await stage.take(agent, run_id)


async def test_changed_keeps_the_old_path_for_open_runs(stage: Stage) -> None:
    async def old(run: runlog.Run) -> None:
        await run.step("first", lambda _: 1)
        await run.step("second", forever)

    async def new(run: runlog.Run) -> list[bool]:
        early = await run.changed("early")
        await run.step("first", lambda _: 1)
        await run.step("second", lambda _: 2)
        return [early, await run.changed("early"), await run.changed("late"), await run.changed("late")]

    run_id = await stage.ask()
    await stage.release_at(old, run_id, "forever")
    assert (await stage.take(new, run_id)).result == [False, False, True, True]
    assert (await stage.twice(new)).result == [True] * 4
