"""Lists, the metadata of threads, changes, and who may resume an interrupt."""

import asyncio
import math
from collections.abc import AsyncIterator
from datetime import datetime, timedelta, timezone
from typing import Any

import pytest

import runlog
from stage import Stage, resume_input, user_input


async def values_of(rows: AsyncIterator[dict[str, Any]], name: str) -> list[Any]:
    return [row[name] async for row in rows]


async def test_threads_can_be_marked_listed_and_deleted(stage: Stage) -> None:
    log, prefix, before = stage.log, stage.thread_id, datetime.now().astimezone() - timedelta(hours=1)
    a, b = f"{prefix}/a", f"{prefix}/b"
    for thread in (a, b):
        await log.cancel(await stage.ask(thread_id=thread, agent=thread[-1]))
    await log.patch_thread(a, metadata={"pinned": True, "votes": 2, "title_": "a&b=ü", "old": 1})
    patched = await log.patch_thread(a, metadata={"old": None})
    assert patched == {"threadId": a, "metadata": {"pinned": True, "votes": 2, "title_": "a&b=ü"}}
    assert await values_of(log.threads(prefix=prefix, metadata=patched["metadata"], since=before), "threadId") == [a]
    assert await values_of(log.threads(prefix=prefix, metadata={"pinned": False}), "threadId") == []
    assert await values_of(log.threads(prefix=prefix, until=before), "threadId") == []
    assert len(await values_of(log.threads(prefix=prefix, agent="b", summary=True), "summary")) == 1
    await log.delete_thread(a)
    assert await values_of(log.threads(prefix=prefix), "threadId") == [b]


async def test_runs_can_be_listed_by_their_duration(stage: Stage) -> None:
    await stage.log.cancel(run_id := await stage.ask())
    run = await stage.log.run(run_id)
    took = timedelta(milliseconds=run["endedAt"] - run["startedAt"])
    for least, wanted in ((took, [run_id]), (took.total_seconds() + 0.001, [])):
        assert await values_of(stage.log.runs(thread_id=stage.thread_id, min_duration=least), "runId") == wanted


async def test_a_list_has_all_pages(stage: Stage) -> None:
    log, body = stage.log, {"threadId": stage.thread_id, "metadata": {"test": stage.thread_id}}
    marked = stage.cluster.post("/v1/runs", body)["runId"]
    ids = await asyncio.gather(*(stage.ask(on_busy="allow", agent="nobody") for _ in range(101)))
    assert sorted(await values_of(log.runs(thread_id=stage.thread_id), "runId")) == sorted([marked, *ids])
    assert await values_of(log.runs(metadata=body["metadata"]), "runId") == [marked]
    assert sum((await log.stats(metadata=body["metadata"]))["runs"].values()) == 1


async def test_stats_have_intervals_and_groups_with_the_ids_of_the_program(stage: Stage) -> None:
    async def fails(run: runlog.Run) -> None:
        await run.defer("save", {}, agent="nobody")
        await run.step("charge", lambda _: 1 / 0)

    async with runlog.Client(stage.cluster.urls, tenant="counted") as log:
        outcome = await log.record(fails, thread_id=stage.thread_id, metadata={"customer": "ana"})
        stats = await log.stats(by="cause", interval="hour", time_zone="Asia/Kolkata")
        (cause,) = stats["groups"]
        assert (cause["value"], cause["exception"]) == ("agent_failed", "ZeroDivisionError")
        assert (cause["example"]["runId"], cause["example"]["step"]) == (outcome.run_id, "charge#1")
        assert stats["intervals"][0]["start"] % 3_600_000 == 1_800_000
        for inherits, runs in ((False, 1), (True, 2)):
            selected = await log.stats(metadata={"customer": "ana"}, inherit_metadata=inherits)
            assert sum(selected["runs"].values()) == runs
        assert sum((await log.stats(metadata={"customer": "ana"}))["runs"].values()) == 2


async def test_changes_continue_after_an_offset(stage: Stage) -> None:
    start = stage.cluster.get("/v1/changes", **{"from": "tail"})["tail"] - 1
    await stage.log.cancel(run_id := await stage.ask())

    async def first(after: int | None) -> dict[str, Any]:
        return await anext(one async for one in stage.log.changes(after=after) if one["runId"] == run_id)

    assert (created := await first(start))["change"] == "created"
    assert (await first(created["offset"]))["offset"] > created["offset"]


async def test_sync_lists_and_follows_without_a_gap(stage: Stage) -> None:
    log, user = stage.log, f"{stage.thread_id}/"

    async def ended(thread_id: str) -> str:
        await log.cancel(run_id := await log.ask(user_input("Hi"), thread_id=thread_id))
        return run_id

    async def up_to(items: AsyncIterator[dict[str, Any]], last: str) -> list[dict[str, Any]]:
        seen = [await anext(items)]
        while seen[-1]["change"] != last:
            seen.append(await anext(items))
        return seen

    old = await ended(f"{user}old")
    items = log.sync(offset=2**40, thread_prefix=user)
    reset, listed = await up_to(items, "listed")
    assert (reset, listed["runId"], listed.get("next")) == ({"change": "reset"}, old, None)
    meanwhile = await ended(f"{user}new")
    synced, *_, end = await up_to(items, "ended")
    assert (synced["change"], end["runId"]) == ("synced", meanwhile)

    await log.patch_run(old, retain=math.inf)
    assert (await log.patch_run(old, metadata={"score": 1}))["retainMs"] == -1
    assert "retainMs" not in await log.patch_run(old, retain=None)
    await log.delete_thread(f"{user}old")
    await ended(f"other-{user}")
    rest = await up_to(log.sync(offset=end["next"], thread_prefix=user), "progress")
    assert [item["change"] for item in rest] == ["updated", "updated", "updated", "deleted", "progress"]

    last = await ended(f"{user}last")
    assert (await anext(log.changes(after=end["offset"], thread_prefix=user)))["runId"] == last
    assert (await anext(log.changes(after=end["offset"], thread_prefix=user, edits=True)))["runId"] == old
    assert await values_of(log.runs(thread_prefix=user), "runId") == [last, meanwhile]
    assert (await log.stats(thread_prefix=user))["runs"]["cancelled"] == 2


async def test_a_listed_interrupt_has_the_outcome_of_its_call(stage: Stage) -> None:
    async def asks(run: runlog.Run) -> None:
        await run.step("model", lambda step: step.tool_call("c1", "refund", {}))
        run.interrupt("c1", tool_call_id="c1", expects="approval")

    async with runlog.Client(stage.cluster.urls, tenant="outcomes") as log:

        async def listed(**options: Any) -> list[tuple[Any, Any]]:
            rows = log.interrupts(thread_id=stage.thread_id, **options)
            return [(row.get("callOutcome"), row.get("resultRunId")) async for row in rows]

        await log.record(asks, thread_id=stage.thread_id)
        assert (await listed(), await listed(outcomes=True)) == ([(None, None)], [("waiting", None)])
        approval = resume_input({"id": "c1"}, {"approved": True})
        paying = await log.record(lambda run: run.tool("c1", lambda _: "ok"), thread_id=stage.thread_id, input=approval)
        assert await listed(outcomes=True, status="resolved") == [("succeeded", paying.run_id)]


async def test_only_a_credential_with_write_resumes_a_restricted_interrupt(secure_stage: Stage) -> None:
    stage = secure_stage
    grants = [{"may": ["read", "create"], "thread": stage.thread_id}]
    ticket = stage.cluster.post("/v1/tickets", {"grants": grants, "sub": "customer"})["ticket"]

    async def agent(run: runlog.Run) -> None:
        run.interrupt("refund", message=run.created_by["sub"], needs="write")

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SSL_CERT_FILE", str(stage.cluster.ca))
        customer = runlog.Client(stage.cluster.urls, access=ticket)
    async with customer:
        await stage.take(agent, await customer.ask(user_input("Refund"), thread_id=stage.thread_id), "waiting")
        [asked] = await values_of(stage.log.interrupts(prefix=stage.thread_id), "interrupt")
        assert asked["message"] == "customer"
        with pytest.raises(runlog.RunlogError, match="forbidden"):
            await customer.ask(resume_input(asked, True), thread_id=stage.thread_id)
    await stage.ask(resume_input(asked, True))
    assert await values_of(stage.log.interrupts(prefix=stage.thread_id), "interrupt") == []
    assert await values_of(stage.log.interrupts(prefix=stage.thread_id, status="resolved"), "interrupt") == [asked]


async def test_an_interrupt_expires(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        run.interrupt("q", expires_at=datetime(2020, 1, 1, 2, tzinfo=timezone(timedelta(hours=2))))

    await stage.turn(agent, status="waiting")
    [asked] = await values_of(stage.log.interrupts(prefix=stage.thread_id, status="expired"), "interrupt")
    assert asked["expiresAt"] == "2020-01-01T00:00:00.000Z"


async def test_a_thread_is_deleted_with_its_open_children(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        await run.defer("save", {}, agent="nobody")

    await stage.log.record(agent, thread_id=stage.thread_id)
    assert len(await values_of(stage.log.threads(prefix=stage.thread_id), "threadId")) == 2
    assert await values_of(stage.log.threads(prefix=stage.thread_id, children=False), "threadId") == [stage.thread_id]
    with pytest.raises(runlog.RunlogError, match="run_active"):
        await stage.log.delete_thread(stage.thread_id, children=True)
    await stage.log.delete_thread(stage.thread_id, cancel=True, children=True)
    assert await values_of(stage.log.threads(prefix=stage.thread_id), "threadId") == []
