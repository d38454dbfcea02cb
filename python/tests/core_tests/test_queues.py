"""Runs that wait: `ask`, `serve` and `follow`. test/steps has the rules of all languages."""

import asyncio
import contextlib
import threading
import time
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

import ledger
import runlog
from proxy import proxy, refusal
from stage import Stage, until


async def echo(run: runlog.Run) -> None:
    async def model(step: runlog.Step) -> None:
        await ledger.reach(text := run.messages[-1]["content"])
        step.text(f"{text}!")

    await run.step("model", model)


async def wait_of(stage: Stage, run_id: str) -> Any:
    return (await stage.log.run(run_id)).get("wait")


async def test_queued_runs_execute_in_order(stage: Stage) -> None:
    with ledger.holding(["one"]) as go_on:
        async with stage.serving(echo), stage.serving(echo):
            run_ids = [await stage.ask(text, on_busy="enqueue") for text in ("one", "two", "three", "four")]
            await stage.log.cancel(run_ids[2])
            thread = await stage.log.thread(stage.thread_id)
            assert [run["runId"] for run in thread["queued"]] == [run_ids[1], run_ids[3]]
            go_on.set()
            assert await stage.status(run_ids[3]) == "completed"
    assert await stage.contents() == ["one", "one!", "two", "two!", "four", "four!"]


async def test_interrupt_stops_a_silent_step(stage: Stage) -> None:
    with ledger.holding(["one"]):
        async with stage.serving(echo):  # its first renewal comes after 150 s
            first = await stage.ask("one")
            await until(ledger.entries)
            second = await stage.ask("two", on_busy="interrupt")
            assert await asyncio.wait_for(stage.status(second), 100) == "completed"
    assert await stage.status(first) == "cancelled"


async def test_a_name_selects_the_host(stage: Stage) -> None:
    named, other = await stage.ask("one", agent="billing"), await stage.ask("two", on_busy="allow")
    await stage.log.serve(echo, prefix=stage.thread_id, idle=0)
    assert (ledger.entries(), await stage.status(other)) == (["two"], "completed")
    with pytest.raises(runlog.RunlogError, match="not_ready"):
        await stage.log.record(echo, run_id=named, wait=600)
    assert (await stage.log.record(echo, agent="billing", run_id=named)).status == "completed"
    named = await stage.ask("three", agent="billing")
    await stage.log.serve(echo, agent="billing", prefix=stage.thread_id, idle=0)
    assert await stage.status(named) == "completed"


async def test_an_idle_host_first_executes_the_whole_queue(stage: Stage) -> None:
    for text in "abc":
        await stage.ask(text, on_busy="enqueue")
    await stage.log.serve(echo, prefix=stage.thread_id, idle=0)
    assert await stage.contents("assistant") == ["a!", "b!", "c!"]


async def test_a_run_waits_for_its_time(stage: Stage) -> None:
    tomorrow = datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
    later = await stage.ask("later", thread_id=f"{stage.thread_id}-later", start_at=tomorrow)
    assert await wait_of(stage, later) == {"for": "time", "until": tomorrow.timestamp() * 1000}
    soon = time.time() + 0.3

    async def now(_: runlog.Run) -> float:
        return time.time()

    assert (await stage.take(now, await stage.ask("soon", start_at=soon))).result >= soon - 0.001


async def test_limit_and_concurrency(stage: Stage) -> None:
    limit = runlog.Limit(key=stage.thread_id, max=1)
    with ledger.holding("abcd") as go_on:
        run_ids = [await stage.ask(text, thread_id=stage.thread_id + text, limit=limit) for text in "ab"]
        run_ids += [await stage.ask(text, thread_id=stage.thread_id + text) for text in "cd"]
        async with stage.serving(echo, concurrency=2):
            await until(lambda: len(ledger.entries()) == 2)
            assert [await wait_of(stage, id) for id in run_ids] == [None, {"for": "limit"}, None, {"for": "host"}]
            go_on.set()
            assert [await stage.status(run_id) for run_id in run_ids] == ["completed"] * 4


async def test_a_full_host_shows_that_it_is_alive(stage: Stage) -> None:
    claims = []
    counting = proxy(stage.cluster.urls[0], lambda _, path: claims.append(path) if path == "/v1/claims" else None)
    await stage.ask("one")
    second = await stage.ask("two", on_busy="allow")
    with counting as url, ledger.holding(["one"]) as go_on:
        async with stage.serving(echo, urls=url, lease=8, concurrency=1):
            await until(lambda: len(claims) > 1)
            assert await wait_of(stage, second) == {"for": "host"}
            go_on.set()
            assert await stage.status(second) == "completed"


async def test_a_lost_response_to_a_claim_costs_no_takeover(stage: Stage) -> None:
    run_id, faults = await stage.ask(), ["after", "after"]
    with proxy(stage.cluster.urls[0], lambda _, path: faults.pop() if faults and "claims" in path else None) as url:
        async with stage.serving(echo, urls=url):
            assert await stage.status(run_id) == "completed"
    assert (await stage.log.run(run_id))["epoch"] == 1


@pytest.mark.parametrize("how", ["cancel", "drain"])
async def test_a_host_that_stops_releases_the_runs_of_a_claim_without_a_response(stage: Stage, how: str) -> None:
    run_id, claims, over = await stage.ask(), [], threading.Event()

    def fault(_: str, path: str) -> str | None:
        """The first attempt loses its response, and the second one hangs."""
        if path != "/v1/claims":
            return None
        claims.append(path)
        if len(claims) == 2:
            over.wait(300)
            return "before"
        return "after" if len(claims) == 1 else None

    with proxy(stage.cluster.urls[0], fault) as url:
        async with stage.serving(echo, urls=url) as server:
            await until(lambda: len(claims) == 2)
            await server.log.drain() if how == "drain" else server.task.cancel()
        over.set()
    run = await stage.log.run(run_id)
    assert (run["lease"]["state"], run["epoch"], ledger.entries()) == ("released", 1, [])


async def test_a_host_that_gets_its_own_run_again_stops_the_old_execution(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        ledger.note(f"begins {run.epoch}")
        if run.epoch == 1:
            try:
                stage.cluster.http.delete(f"/v1/runs/{run.run_id}/lease", headers={"Run-Epoch": "1"}).raise_for_status()
                await asyncio.Event().wait()
            finally:
                ledger.note("stopped")

    async with stage.serving(agent):
        assert await stage.status(await stage.ask()) == "completed"
    assert ledger.entries() == ["begins 1", "stopped", "begins 2"]


async def test_a_run_whose_appends_are_rejected_is_not_claimed_again_at_once(
    stage: Stage, caplog: pytest.LogCaptureFixture
) -> None:
    def fault(method: str, path: str) -> tuple[int, bytes] | None:
        return refusal(403, "forbidden") if method == "POST" and path.endswith("/events") else None

    run_id = await stage.ask()
    with proxy(stage.cluster.urls[0], fault) as url:
        async with stage.serving(echo, urls=url):
            await until(lambda: "cannot continue" in caplog.text)
    run = await stage.log.run(run_id)
    assert (run["epoch"], run["lease"]["state"]) == (1, "held")


async def test_a_full_queue_is_an_error_at_once(stage: Stage) -> None:
    posts = []

    def full(method: str, _: str) -> tuple[int, bytes] | None:
        return posts.append(method) or refusal(429, "queue_full") if method == "POST" else None

    with proxy(stage.cluster.urls[0], full) as url:
        async with runlog.Client(url) as log:
            with pytest.raises(runlog.RunlogError, match="queue_full"):
                await log.ask({}, thread_id=stage.thread_id, on_busy="enqueue")
    assert len(posts) == 1


async def test_wrong_options_name_their_cause(stage: Stage) -> None:
    log: Any = stage.log
    for call, error, text in [
        (log.serve("billing"), TypeError, "async function"),
        (log.serve(echo, agent=echo), TypeError, "name of an agent"),
        (log.serve(echo, concurrency=0), ValueError, "concurrency"),
        (log.serve(echo, idle=-1), ValueError, "idle"),
        (log.serve(echo, agent="a\nb"), runlog.RunlogError, "agent"),
        (log.record(echo, agent="billing"), ValueError, "run_id"),
        (log.drain(within=-1), ValueError, "within"),
        (log.ask({}, start_at="tomorrow"), TypeError, "start_at"),
        (log.ask({}, start_at=60), ValueError, "start_at.*delay"),
        (log.ask({}, start_at=time.time() * 1000), runlog.RunlogError, "startAt"),
        (log.ask({}, on_busy="queue"), runlog.RunlogError, "onBusy"),
        (log.ask({}, limit={"key": "k"}), runlog.RunlogError, "limit"),
        (anext(log.follow(stage.thread_id, after="nothing")), runlog.RunlogError, "after|cursor"),
    ]:
        with pytest.raises(error, match=text):
            await call


async def test_follow_reports_the_queue_and_continues_after_a_cursor(stage: Stage) -> None:
    text, seen = "a line\u2028another line", []
    first = await stage.ask(text)

    async def read_until(events: Any, type: str) -> tuple[str, dict[str, Any]]:
        while not seen or seen[-1][1]["type"] != type:
            seen.append(await anext(events))
        return seen[-1]

    with proxy(stage.cluster.urls[0], lambda *_: "before") as broken:
        async with runlog.Client([broken, *stage.cluster.urls]) as log:
            async with contextlib.aclosing(log.follow(stage.thread_id)) as events:
                cursor, _ = await read_until(events, "RUN_STARTED")
                second = await stage.ask("two", on_busy="enqueue")
                notice = {"type": "CUSTOM", "name": "runlog.queued", "value": {"runIds": [second]}}
                assert await read_until(events, "CUSTOM") == (cursor, notice)
                await stage.take(echo, first)
                cursor, _ = await read_until(events, "RUN_FINISHED")
            async with contextlib.aclosing(log.follow(stage.thread_id, after=cursor)) as events:
                assert (await read_until(events, "RUN_STARTED"))[1]["runId"] == second
    assert [event["delta"] for _, event in seen if "delta" in event] == [f"{text}!"]
