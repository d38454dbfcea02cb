"""The cluster creates runs at the times of a cron expression."""

import asyncio
from typing import Any

import pytest

import runlog
from stage import Stage


async def test_an_agent_gets_the_runs_of_a_schedule(stage: Stage) -> None:
    log, name = stage.log, stage.thread_id
    seen: asyncio.Queue[runlog.Run] = asyncio.Queue()

    async def agent(run: runlog.Run) -> None:
        seen.put_nowait(run)

    await log.schedule(name, {"topic": "sales"}, cron="@every 1s", agent=name, timeout=600)
    serving = asyncio.create_task(log.serve(agent, agent=name))
    try:
        run = await asyncio.wait_for(seen.get(), 60)
    finally:
        await log.unschedule(name)
        serving.cancel()
        await asyncio.gather(serving, return_exceptions=True)
    assert run.input == {"topic": "sales"}
    assert run.scheduled_at is not None
    assert run.run_id == f"{name}/{run.scheduled_at:%Y%m%dT%H%M%SZ}"
    assert [row async for row in log.schedules(prefix=name)] == []


async def test_a_second_call_keeps_the_next_time_and_a_pause(stage: Stage) -> None:
    log, name = stage.log, f"{stage.thread_id}/a b"
    options: dict[str, Any] = {"cron": "@every 24h", "zone": "Europe/Berlin", "priority": "low"}
    first = await log.schedule(name, {}, paused=True, **options)
    assert (first["scheduleId"], first["paused"], first["priority"], len(first["next"])) == (name, True, "low", 3)
    assert await log.schedule(name, {}, **options) == first
    assert [row async for row in log.schedules(prefix=name)] == [first]
    with pytest.raises(runlog.RunlogError, match="zone"):
        await log.schedule(name, {}, cron="@daily", zone="Berlin")


async def test_a_run_and_a_schedule_take_a_retention(stage: Stage) -> None:
    log, name = stage.log, stage.thread_id
    assert (await log.run(await stage.ask({}, retain=float("inf"))))["retainMs"] == -1
    assert (await log.schedule(name, {}, cron="@daily", retain=0))["retainMs"] == 0
    with pytest.raises(ValueError, match=r"math\.inf"):
        await log.ask({}, retain=-1)
    await log.unschedule(name)
