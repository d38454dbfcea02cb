"""Branches, reasoning, tenants and tickets."""

import asyncio
import uuid
from typing import Any

import pytest

import runlog
from stage import Stage, user_input


async def echo(run: runlog.Run) -> Any:
    def model(step: runlog.Step) -> None:
        step.reasoning("Hm")
        step.text(run.messages[-1]["content"].upper())

    await run.step("model", model)
    return [run.run_id, run.thread_id]


async def test_the_state_is_that_of_the_newest_branch(stage: Stage) -> None:
    async def note(run: runlog.Run) -> None:
        delta = [{"op": "add", "path": "/" + run.messages[-1]["content"], "value": {"runId": run.run_id}}]
        await run.step("note", lambda step: step.emit({"type": "STATE_DELTA", "delta": delta}))

    assert await stage.log.state(stage.thread_id) == {}
    a, b = [(await stage.turn(note, text)).run_id for text in "ab"]
    assert await stage.log.state(stage.thread_id) == {"a": {"runId": a}, "b": {"runId": b}}
    await stage.take(note, c := await stage.ask("c", parent_run_id=a))
    tenant, _, thread_id = stage.thread_id.partition(":")
    async with runlog.Client(stage.cluster.urls, tenant=tenant) as log:
        assert await log.state(thread_id) == {"a": {"runId": a}, "c": {"runId": c}}


async def test_the_history_is_the_branch_of_the_newest_run(stage: Stage) -> None:
    async def after(text: str, **options: Any) -> list[str]:
        await stage.take(echo, await stage.ask(text, **options))
        return [message["content"] for message in (await stage.log.history(stage.thread_id))["messages"]]

    assert await stage.log.history(stage.thread_id) == {"messages": [], "interrupts": []}
    assert await after("a", run_id=f"{stage.thread_id}-a") == ["a", "Hm", "A"]
    await after("b")
    assert await after("c", parent_run_id=f"{stage.thread_id}-a") == ["a", "Hm", "A", "c", "Hm", "C"]
    newest = await stage.log.history(stage.thread_id, turns=1)
    older = await stage.log.history(stage.thread_id, turns=1, before=newest["nextCursor"])
    assert [message["content"] for message in newest["messages"]] == ["c", "Hm", "C"]
    assert [message["content"] for message in older["messages"]] == ["a", "Hm", "A"]
    assert "nextCursor" not in older
    assert await after("d", new_branch=True) == ["d", "Hm", "D"]


async def test_a_page_has_the_interrupts_about_its_own_calls(stage: Stage) -> None:
    async def asks(run: runlog.Run) -> None:
        await run.step("model", lambda step: step.tool_call("call_0", "pay", {}))
        run.interrupt(run.messages[-1]["content"], tool_call_id="call_0")

    async def pays(run: runlog.Run) -> None:
        await run.tool("call_0", lambda _: "paid")

    for text in "ab":
        await stage.take(asks, await stage.ask(text), "waiting")
        resume = {"resume": [{"interruptId": text, "status": "resolved"}]}
        await stage.take(pays, await stage.log.ask(resume, thread_id=stage.thread_id))
    newest = await stage.log.history(stage.thread_id, turns=1)
    older = await stage.log.history(stage.thread_id, turns=1, before=newest["nextCursor"])
    pages = [older, newest, await stage.log.history(stage.thread_id)]
    assert [[asked["interruptId"] for asked in page["interrupts"]] for page in pages] == [["a"], ["b"], ["a", "b"]]


@pytest.mark.parametrize("is_secure", [False, True])
async def test_a_tenant_has_only_its_own_ids(stage: Stage, secure_stage: Stage, is_secure: bool) -> None:
    plain, tenant = secure_stage if is_secure else stage, uuid.uuid4().hex
    access = plain.cluster.operator if is_secure else None
    await plain.ask()
    async with runlog.Client(plain.cluster.urls, access=access, tenant=tenant) as log:
        ended: asyncio.Queue[runlog.Outcome] = asyncio.Queue()
        serving = asyncio.create_task(log.serve(echo, result=True, on_end=ended.put_nowait))
        first = user_input("a")
        run_id = await log.ask(first, thread_id="chat", key="k")
        assert await log.ask(first, thread_id="chat", key="k") == run_id
        assert await log.result(run_id) == [run_id, "chat"]
        assert (await ended.get()).run_id == run_id
        assert (await plain.log.run(f"{tenant}:{run_id}"))["threadId"] == f"{tenant}:chat"
        assert [(run["runId"], run["threadId"]) async for run in log.runs()] == [(run_id, "chat")]
        assert [thread["threadId"] async for thread in log.threads()] == ["chat"]
        assert (await log.thread("chat"))["runs"][0]["runId"] == run_id
        assert {event.get("runId") async for _, event in log.tail(run_id)} == {run_id, None}
        recorded = await log.record(echo, input=user_input("b"), metadata={"user": "ana"})
        assert (await plain.log.run(f"{tenant}:{recorded.run_id}"))["metadata"] == {"user": "ana"}
        serving.cancel()


async def test_a_ticket_allows_only_its_grants(secure_stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(secure_stage.cluster.ca))
    cluster, tenant = secure_stage.cluster, uuid.uuid4().hex
    async with runlog.Client([], access=cluster.operator, tenant=tenant) as log:
        ticket = await log.ticket([{"may": ["read", "create"], "thread": "chat"}], expires_in=600, sub="ana")
    async with runlog.Client(cluster.urls, access=ticket, tenant=tenant) as frontend:
        assert (await frontend.run(await frontend.ask(user_input("a"), thread_id="chat")))["createdBy"]["sub"] == "ana"
        with pytest.raises(runlog.RunlogError, match="forbidden"):
            await frontend.thread("other")
