"""The options for jobs. The tests of the cluster have the rules of the queue."""

import asyncio
from typing import Any

import pytest

import runlog
from stage import Stage


async def own_id(run: runlog.Run) -> str:
    assert run.scheduled_at is None
    return run.run_id


async def test_keep_waiting_is_an_option_of_ask_and_of_a_client(stage: Stage) -> None:
    async def keeps_waiting(run_id: str) -> bool:
        return bool((await stage.log.run(run_id)).get("keepWaiting"))

    assert not await keeps_waiting(await stage.ask(on_busy="allow"))
    assert await keeps_waiting(await stage.ask(on_busy="allow", keep_waiting=True))
    async with runlog.Client(stage.cluster.urls, keep_waiting=True) as log:
        assert await keeps_waiting(await log.ask({}, thread_id=stage.thread_id, on_busy="allow"))
        assert not await keeps_waiting(await log.ask({}, thread_id=f"{stage.thread_id}-chat", keep_waiting=False))
        assert not await keeps_waiting((await log.record(own_id, thread_id=f"{stage.thread_id}-recorded")).result)


async def test_a_host_gets_the_highest_priority_first(stage: Stage) -> None:
    order: list[str] = []

    async def agent(run: runlog.Run) -> None:
        order.append(run.run_id)

    low, usual, high = [await stage.ask(on_busy="allow", priority=priority) for priority in ("low", None, "high")]
    async with stage.serving(agent, concurrency=1):
        assert await stage.status(low) == "completed"
    assert order == [high, usual, low]


async def test_wrong_values_are_rejected(stage: Stage) -> None:
    text: Any = "false"
    with pytest.raises(TypeError, match=r"keep_waiting .*must be True or False"):
        runlog.Client(stage.cluster.urls, keep_waiting=text)
    with pytest.raises(TypeError, match=r"keep_waiting .*must be True or False"):
        await stage.ask(keep_waiting=text)
    with pytest.raises(ValueError, match="priority must be"):
        await stage.ask(priority="urgent")


async def test_a_retry_names_the_failures_that_it_keeps(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        polled = asyncio.Event()

        async def pay(_: runlog.Step) -> None:
            await polled.wait()
            raise ValueError("down")

        async def poll() -> None:
            await run.sleep("pause", 0.001)
            await run.step("poll", lambda _: "pending")
            polled.set()

        rent, *_ = await asyncio.gather(run.step("rent", pay), run.step("fee", pay), poll(), return_exceptions=True)
        assert isinstance(rent, Exception)
        raise rent

    async with runlog.Client(stage.cluster.urls) as log:
        keeps = await log.retry((await log.record(agent)).run_id)
        assert isinstance(keeps, runlog.RunId)
        assert keeps.kept_failures == ("fee#1",)
        repeats = await log.retry((await log.record(agent)).run_id, retry_kept=True)
        assert type(repeats) is str
        await asyncio.gather(log.cancel(keeps), log.cancel(repeats))


async def test_a_retry_keeps_the_failure_of_a_task_that_has_lost_a_race(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        shipping = asyncio.Event()

        async def pay(_: runlog.Step) -> None:
            await shipping.wait()
            raise ValueError("declined")

        async def ship(_: runlog.Step) -> None:
            shipping.set()
            await asyncio.gather(card, return_exceptions=True)
            raise ValueError("down")

        card = asyncio.ensure_future(run.step("card", pay))
        await run.race(card, run.step("invoice", lambda _: "sent"))
        await run.step("ship", ship)

    async with runlog.Client(stage.cluster.urls) as log:
        retry = await log.retry((await log.record(agent)).run_id)
        assert getattr(retry, "kept_failures", ()) == ("card#1",)
        await log.cancel(retry)


async def test_a_forced_retry_names_the_runs_that_it_passes(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        raise ValueError("down")

    async with runlog.Client(stage.cluster.urls, tenant="test") as log:
        order = await log.record(agent, thread_id=stage.thread_id)
        webhook = await log.record(agent, thread_id=stage.thread_id)
        retry = await log.retry(order.run_id, force=True)
        assert retry.passed_run_ids == (webhook.run_id,)

        async def operator(run: runlog.Run) -> None:
            assert await run.step("retry", lambda _: log.retry(order.run_id, force=True)) == retry

        assert (await log.record(operator)).status == "completed"
        await log.cancel(retry)
        with pytest.raises(runlog.RunlogError, match="not_completed"):
            await log.result(retry)


@pytest.mark.parametrize(
    ("options", "is_job"),
    [
        ({}, True),
        ({"independent": False}, False),
        ({"on_busy": "interrupt"}, False),
        ({"on_busy": "interrupt", "independent": True}, True),
    ],
)
async def test_a_new_branch_says_whether_it_is_a_job(stage: Stage, options: dict[str, Any], is_job: bool) -> None:
    [started] = await stage.events(await stage.ask(new_branch=True, **options), "RUN_STARTED")
    assert started.get("metadata", {}).get("runlog.independent", False) == is_job


async def test_a_job_needs_a_new_branch(stage: Stage) -> None:
    with pytest.raises(ValueError, match="new_branch"):
        await stage.ask(independent=True)
