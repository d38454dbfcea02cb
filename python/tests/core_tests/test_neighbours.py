"""The neighbour of `python/neighbours` still does its own work."""

import asyncio
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest

import neighbours
import runlog
from stage import Stage

pytestmark = pytest.mark.skipif(not neighbours.NAME, reason="python/neighbours runs it")


async def test_each_thread_has_the_span_of_its_own_run(stage: Stage) -> None:
    [(span, current)] = neighbours.started
    # Logfire does not patch a `submit` that has changed since its import.
    leaves_pools_alone = (neighbours.NAME, neighbours.STARTS) == ("logfire", "after")

    def in_own_thread(_: object = None) -> Any:
        found: Future[Any] = Future()
        threading.Thread(target=lambda: found.set_result(current())).start()
        return found.result(60)

    async def in_executor(_: runlog.Step) -> Any:
        return await asyncio.to_thread(current)

    async def agent(run: runlog.Run) -> None:
        reaches_threads = neighbours.NAME in ("sentry", "opentelemetry")  # the others patch only executors
        with span(run.run_id), ThreadPoolExecutor() as pool:
            assert await run.step("synchronous", lambda _: current()) == run.run_id
            assert await run.step("executor", in_executor) == run.run_id
            in_pool = await run.step("pool", lambda _: pool.submit(current).result())
            assert in_pool == run.run_id or (in_pool is None and leaves_pools_alone)
            assert await run.step("thread", in_own_thread) == (run.run_id if reaches_threads else None)

    for _ in range(2):
        await stage.turn(agent)
