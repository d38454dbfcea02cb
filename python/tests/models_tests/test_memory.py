"""A host forgets each run after its end."""

import asyncio
import gc
import logging
import threading
import weakref
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import httpx
import pytest
from libraries import Providers, call

import runlog
from callers_scope import CallersTransport
from runlog.models import bind_to_run, durable_tool, transport_for
from stage import DAY, Stage, until

RUNS = 1000
BODY = {"model": "m", "messages": [{"role": "user", "content": "Hello"}]}


def fails(_: object = None) -> None:
    raise ConnectionError


async def hangs(_: object = None) -> None:
    await asyncio.Event().wait()


async def exits(_: object) -> None:
    raise SystemExit


@durable_tool
def look() -> str:
    return "found"


def endings(stage: Stage, url: str, pool: ThreadPoolExecutor, shared: httpx.Client) -> list[tuple[str, Any]]:
    """Returns agents, each with the status of its outcome."""
    threads = []

    async def asks(run: runlog.Run) -> None:
        run.interrupt("approval")

    async def is_cancelled(run: runlog.Run) -> None:
        await asyncio.gather(run.step("hangs", hangs), stage.log.cancel(run.run_id))

    async def is_lost(run: runlog.Run) -> None:
        await stage.lose(run.run_id)
        await run.step("late", lambda _: None)

    async def is_fenced(run: runlog.Run) -> None:
        terms = {"holder": "other", "steal": True, "ifEpoch": run.epoch, "leaseMs": 600_000}
        stage.cluster.post(f"/v1/runs/{run.run_id}/lease", terms)
        await run.step("late", lambda _: None)

    async def uses_a_model(run: runlog.Run) -> None:
        (await httpx.AsyncClient(transport=transport_for(run)).post(url, json=BODY)).raise_for_status()
        await asyncio.to_thread(bind_to_run(look, run))

    async def keeps_its_thread(run: runlog.Run) -> None:
        threads.append(threading.Thread(target=bind_to_run(look, run)))
        threads[-1].start()
        await asyncio.to_thread(threads[-1].join)

    return [
        ("completed", lambda run: run.step("plain", lambda _: 1, timeout=DAY)),
        ("completed", lambda run: run.race(run.inbox("stop", wait=DAY), hangs(), run.sleep("pause", 0.01))),
        ("completed", lambda _: asyncio.to_thread(shared.post, url, json=BODY)),
        ("completed", uses_a_model),
        ("completed", keeps_its_thread),
        ("failed", lambda run: run.step("plain", fails, retry={"attempts": 2, "delay": 0})),
        ("failed", lambda run: run.step("executor", lambda _: asyncio.to_thread(fails))),
        ("failed", lambda run: run.step("pool", lambda _: pool.submit(fails).result())),
        ("failed", lambda run: run.step("timeout", hangs, timeout=0.01)),
        ("failed", lambda run: run.step("exit", exits)),
        ("failed", lambda run: asyncio.to_thread(bind_to_run(durable_tool(fails), run))),
        ("waiting", asks),
        ("cancelled", is_cancelled),
        ("released", lambda run: run.sleep("long", DAY)),
        ("ended", is_lost),
        ("fenced", is_fenced),
    ]


async def test_a_host_holds_no_run_that_has_ended(
    stage: Stage, providers: Providers, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.CRITICAL, "runlog")  # pytest keeps the exceptions in its records
    url = providers.model({"calls": [call("look")]}).url + "/chat/completions"
    alive, statuses = weakref.WeakKeyDictionary[object, int](), Counter[str]()

    async def agent(run: runlog.Run) -> None:
        alive[run] = alive[run._execution.held_run] = run.input["kind"]
        await kinds[run.input["kind"]][1](run)

    def holds_none() -> bool:
        gc.collect()
        return not alive

    with ThreadPoolExecutor(2) as pool, httpx.Client(transport=CallersTransport()) as shared:
        kinds = endings(stage, url, pool, shared)
        async with stage.serving(agent, concurrency=20, on_end=lambda outcome: statuses.update([outcome.status])):
            for number in range(RUNS):
                await stage.ask({"kind": number % len(kinds)}, thread_id=f"{stage.thread_id}:{number}")
            await until(lambda: statuses.total() == RUNS)
            assert statuses == Counter(kinds[number % len(kinds)][0] for number in range(RUNS))
            await until(holds_none)
