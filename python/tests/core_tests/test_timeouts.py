"""Steps that wait inside the timeouts and task groups of asyncio. These differ between the versions of Python."""

import asyncio
from typing import Any

import anyio
import pytest

import ledger
import runlog
from stage import DAY, Stage


async def _wait_for(work: Any) -> None:
    await asyncio.wait_for(work, 0.3)


async def _timeout(work: Any) -> None:
    async with asyncio.timeout(0.3):
        await work


async def _anyio(work: Any) -> None:
    with anyio.move_on_after(0.3):
        await work
    raise TimeoutError


@pytest.mark.parametrize("limit", [_wait_for, _anyio, _timeout])
@pytest.mark.short
async def test_a_timeout_keeps_the_run_and_expires_on_each_host(stage: Stage, limit: Any) -> None:
    async def agent(run: runlog.Run) -> None:
        for work in (lambda: run.sleep("long", DAY), lambda: run.call("child", {}, agent="nobody")):
            with pytest.raises(asyncio.TimeoutError):
                await limit(work())
            ledger.note(f"expired on host {run.epoch}")
        await run.inbox("message", wait=DAY)

    run_id = await stage.ask()
    async with stage.serving(agent):
        await stage.released(run_id, "message")
        await stage.ask("go on", on_busy="enqueue")
        assert await stage.status(run_id) == "completed"
    assert ledger.entries() == ["expired on host 1"] * 2 + ["expired on host 2"] * 2


async def test_a_timeout_that_expires_while_the_host_decides_prevents_the_release(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> int:
        async def expire(timeout: Any, turns: int) -> None:
            while not run._execution.wait_scheduler._open:
                await asyncio.sleep(0)
            for _ in range(turns):
                await asyncio.sleep(0)
            timeout.reschedule(0)

        for turns in range(15, 25):
            with pytest.raises(TimeoutError):  # noqa: PT012
                async with asyncio.timeout(DAY) as timeout, asyncio.TaskGroup() as group:
                    group.create_task(expire(timeout, turns))
                    await run.sleep("long", DAY)
        return run.epoch

    assert await stage.served(agent) == 1


async def test_a_task_group_waits_without_a_host_and_cancels_its_rest(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        if "fails" in run.input:
            await stage.released(parent, "calls")
            raise ValueError
        with pytest.raises(ExceptionGroup) as raised:  # noqa: PT012
            async with asyncio.TaskGroup() as group:
                group.create_task(run.sleep("long", DAY))
                group.create_task(run.call("child", {"fails": True}))
        assert raised.group_contains(runlog.StepFailed)

    parent = await stage.ask()
    async with stage.serving(agent):
        assert await stage.status(parent) == "completed"
    assert [record["cancelled"] for record in stage.cluster.step_records(parent) if "cancelled" in record] == ["long#1"]
