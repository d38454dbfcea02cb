"""A cancel ends the `await` of a thread, but not its work. test/steps has the rules for all languages."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

import runlog
from runlog._cluster._api_paths import run_path
from runlog._cluster._http import NoAnswer, Request
from runlog._cluster._nodes import Nodes
from stage import Stage


@pytest.mark.parametrize("has_own_pool", [False, True])
@pytest.mark.parametrize("end", ["the time is over", "the host stops"])
async def test_a_cancel_waits_for_the_job_of_an_executor(stage: Stage, has_own_pool: bool, end: str) -> None:
    log, loop = stage.log, asyncio.get_running_loop()
    begun, cancelled, gate = asyncio.Event(), asyncio.Event(), threading.Event()

    def pay() -> None:
        loop.call_soon_threadsafe(begun.set)
        gate.wait()

    async def charge(_: runlog.Step) -> None:
        try:
            await loop.run_in_executor(ThreadPoolExecutor() if has_own_pool else None, pay)
        finally:
            cancelled.set()

    async def agent(run: runlog.Run) -> None:
        await run.step("charge", charge)

    run_id = await stage.ask({}, limit={"key": stage.thread_id, "max": 1})
    recording = asyncio.create_task(log.record(agent, run_id=run_id))
    try:
        await begun.wait()
        await log.cancel(run_id, within=600 if end == "the host stops" else 1)
        await cancelled.wait()
        if end == "the host stops":
            recording.cancel()
        await asyncio.wait([recording], timeout=60)
        run = await log.run(run_id)
        assert (run["status"], run["lease"]["state"] == "released") == ("cancelled", end == "the host stops")
    finally:
        gate.set()


async def test_a_cancel_waits_while_the_run_cannot_be_read(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    log, begun, gate = stage.log, threading.Event(), threading.Event()
    run_id = await stage.ask({}, limit={"key": stage.thread_id, "max": 1})
    fetch, faults = Nodes._fetch, [NoAnswer("reset")] * 3

    async def with_faults(nodes: Nodes, request: Request) -> Any:
        if faults and request.path.startswith(run_path(run_id, "?")):
            raise faults.pop()
        return await fetch(nodes, request)

    async def charge(_: runlog.Step) -> None:
        await asyncio.to_thread(lambda: begun.set() or gate.wait())

    recording = asyncio.create_task(log.record(lambda run: run.step("charge", charge), run_id=run_id))
    try:
        await asyncio.to_thread(begun.wait)
        with monkeypatch.context() as patch:
            patch.setattr(Nodes, "_fetch", with_faults)
            patch.setitem(Nodes.read.__kwdefaults__, "retry_timeout", 0)
            await log.cancel(run_id, within=1)
            await recording
        assert (await log.run(run_id))["lease"]["state"] == "lapsed"
    finally:
        gate.set()
