"""Short requests wait for one of a bounded number of connections."""

import asyncio
import logging
import math
import resource
import time
from typing import Any

import pytest

import runlog
from runlog._cluster._http import Request
from runlog._cluster._nodes import Nodes
from runlog._cluster._request_slots import RequestSlots
from stage import Stage, until


async def test_thousands_of_calls_need_fewer_than_1024_files(stage: Stage, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG, "runlog")
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, limits[1]))
    try:
        ids = await asyncio.gather(*(stage.ask({}, agent="nobody", key=stage.thread_id) for _ in range(1200)))
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert len(set(ids)) == 1
    assert "Too many open files" not in caplog.text


async def test_a_host_works_while_all_slots_are_taken(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    held: list[Request] = []
    fetch = Nodes._fetch

    async def holding(nodes: Nodes, request: Request) -> Any:
        if "stuck" in request.path:
            held.append(request)
            await asyncio.Event().wait()
        return await fetch(nodes, request)

    async def agent(run: runlog.Run) -> None:
        await run.step("stop", lambda _: stage.log.cancel(run.run_id))
        await asyncio.Event().wait()

    monkeypatch.setattr(Nodes, "_fetch", holding)
    calls = asyncio.gather(*(call("stuck") for call in (stage.log.delete_thread, stage.log.result) for _ in range(100)))
    await until(lambda: len(held) >= 64 + 100)
    assert (await stage.log.record(agent, thread_id=stage.thread_id)).status == "cancelled"
    assert len(held) == 64 + 100
    calls.cancel()
    await asyncio.gather(calls, return_exceptions=True)


async def queue_of(count: int, deadline: float) -> tuple[RequestSlots, list[asyncio.Task[float]]]:
    slots = RequestSlots()
    for _ in range(64):
        await slots.take(math.inf)
    waiting = [asyncio.create_task(slots.take(deadline)) for _ in range(count)]
    await asyncio.sleep(0)
    return slots, waiting


async def test_a_slot_skips_cancelled_calls_and_the_wait_uses_no_retry_timeout() -> None:
    slots, (early, late, last) = await queue_of(3, deadline := time.monotonic())
    early.cancel()
    with slots.attempt():
        slots.record_status(201)
    late.cancel()
    assert await last > deadline


async def test_an_outage_also_fails_the_calls_that_wait() -> None:
    slots, waiting = await queue_of(3, time.monotonic())
    with slots.attempt():
        slots.record_status(503)
    for call in waiting:
        with pytest.raises(runlog.RunlogError, match="status 503"):
            await call
