"""Threads with their own event loops share one client, as in a server for Flask or Django."""

import asyncio
import ssl
import threading
import uuid
from contextlib import suppress
from typing import Any

import pytest

import runlog
from cluster import Cluster
from runlog._cluster._connections import Connections
from runlog._cluster._http import Request
from runlog._cluster._keyed_lock import KeyedLock
from stage import Stage


@pytest.mark.parametrize("with_httpx", [False, True])
async def test_threads_read_and_append(stage: Stage, monkeypatch: pytest.MonkeyPatch, with_httpx: bool) -> None:
    monkeypatch.setattr("runlog._cluster._nodes.needs_proxy", lambda _: with_httpx)
    monkeypatch.setenv("no_proxy", "*")
    run_ids = [await stage.log.ask({"messages": []}, agent="nobody") for _ in range(4)]

    async def request(value: int) -> None:
        appends = [log.append(run_id, [{"type": "CUSTOM", "name": "click", "value": value}]) for run_id in run_ids]
        await asyncio.wait_for(asyncio.gather(*appends, log.run(run_ids[0])), 60)

    async with runlog.Client(stage.cluster.urls) as log:  # with `debug`, a call from another thread raises
        await asyncio.gather(*(asyncio.to_thread(asyncio.run, request(value), debug=True) for value in range(24)))
    for run_id in run_ids:
        assert sorted(event["value"] for event in await stage.events(run_id, "CUSTOM")) == [*range(24)]


async def test_two_threads_want_the_last_idle_connection(stage: Stage) -> None:
    transport, node, both = Connections(ssl.create_default_context()), stage.cluster.urls[0], threading.Barrier(2)

    class Contested(list[Any]):
        def pop(self, *at: Any) -> Any:
            with suppress(threading.BrokenBarrierError):  # the other thread is kept out
                both.wait(0.5)
            return super().pop(*at)

    async def get() -> int:
        response = await transport.send(Request("GET", node, "/v1/access", [], b"", 300))
        await response.read()
        await response.close()
        return response.status

    transport._idle[node] = Contested()
    await get()
    assert await asyncio.gather(*(asyncio.to_thread(asyncio.run, get()) for _ in range(2))) == [200, 200]
    await transport.close()


async def test_a_cancelled_caller_passes_its_turn_on() -> None:
    turns, order = KeyedLock(), list[int]()

    async def take(number: int) -> None:
        async with turns.locked("run"):
            order.append(number)

    async with turns.locked("run"):
        tasks = [asyncio.create_task(take(number)) for number in range(4)]
        await asyncio.sleep(0)
        tasks[2].cancel()
        await asyncio.wait([tasks[2]])
        assert not order
        tasks[0].cancel()
    await asyncio.wait(tasks)
    assert (order, turns._queues) == ([1, 3], {})


def test_a_closed_client_opens_again_in_another_event_loop(cluster: Cluster) -> None:
    log, name = runlog.Client(cluster.urls, holder=f"host-{uuid.uuid4()}"), f"echo-{uuid.uuid4()}"

    async def echo(run: runlog.Run) -> int:
        return await run.step("echo", lambda _: run.input["number"])

    async def lifespan(number: int) -> int:
        async with log:
            host = asyncio.create_task(log.serve(echo, agent=name, result=True))
            result = await log.result(await log.ask({"number": number}, agent=name))
            await log.drain()
            await host
        with pytest.raises(runlog.RunlogError, match="closed"):
            await log.ask({})
        return result

    async def twice() -> list[int]:
        return [await lifespan(3), await lifespan(4)]

    assert [asyncio.run(lifespan(1)), asyncio.run(lifespan(2)), *asyncio.run(twice())] == [1, 2, 3, 4]
