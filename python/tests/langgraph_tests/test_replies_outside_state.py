"""A model's text that its node puts into no message."""

import asyncio
from contextlib import suppress
from typing import Any

import pytest
from comparison import Script, plain
from features import Routed, chain, says
from graphs import runs

import ledger
import runlog
from runlog.langgraph import invoke
from runlog.langgraph._state._state_store import StateStore
from stage import Stage, until


async def judge(_: Routed) -> Any:
    return {"topic": (await Script(text="Verdict").ainvoke("Judge")).text}


async def pause(_: Routed) -> None:
    await ledger.reach("pause")


async def fail(_: Routed) -> None:
    raise ConnectionError


def judged(*nodes: Any) -> Any:
    return chain(judge, *nodes, state=Routed).compile()


async def shown(stage: Stage) -> list[str]:
    return [*map(plain, await stage.contents("assistant"))]


async def test_it_leaves_with_the_first_reply(stage: Stage) -> None:
    with ledger.holding(["pause"]):
        await stage.release_at(runs(judged(says("Done"), pause)), await stage.ask(), "pause")
    assert await shown(stage) == ["Done …"]


@pytest.mark.parametrize("hosts", [1, 2])
@pytest.mark.parametrize("status", ["cancelled", "failed"])
async def test_it_leaves_a_run_that_does_not_finish(stage: Stage, status: str, hosts: int) -> None:
    agent, run_id = runs(judged(pause, fail)), await stage.ask()
    with ledger.holding(["pause"]) as go_on:
        if hosts == 2:
            await stage.release_at(agent, run_id, "pause")
        running = asyncio.create_task(stage.take(agent, run_id, status))
        await until(lambda: len(ledger.entries("pause")) == hosts)
        assert await shown(stage) == ["Verdict …"]
        if status == "cancelled":
            await stage.log.cancel(run_id)
        else:
            go_on.set()
        await running
    assert await shown(stage) == []


@pytest.mark.parametrize("node_finishes", [False, True])
async def test_a_stop_after_two_calls_of_one_node(stage: Stage, node_finishes: bool) -> None:
    async def both(state: Routed) -> Any:
        messages = [await Script(text=text).ainvoke("Go") for text in ("First", "Second")]
        return {"messages": messages} if node_finishes else await pause(state)

    run_id = await stage.ask()
    with ledger.holding(["pause"]):
        running = asyncio.create_task(stage.take(runs(judged(both, pause)), run_id, "cancelled"))
        await until(lambda: ledger.entries("pause"))
        await stage.log.cancel(run_id)
        await running
    assert await shown(stage) == (["First …", "Second …"] if node_finishes else ["Second …"])


async def test_a_stop_before_the_record_of_its_node(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    run_id, append = await stage.ask(), StateStore._append

    async def stop_first(store: StateStore, commit: Any, operations: str) -> None:
        if commit.events:
            await stage.log.cancel(run_id)
            await asyncio.wait([store.execution.held_run.stopped])
        await append(store, commit, operations)

    monkeypatch.setattr(StateStore, "_append", stop_first)
    await stage.take(runs(judged(says("Done"))), run_id, "cancelled")
    assert await shown(stage) == []


@pytest.mark.parametrize("has_answer", [False, True])
async def test_a_retry_ends_as_a_run_without_a_failure(stage: Stage, has_answer: bool) -> None:
    failures = [ConnectionError(), ConnectionError()]

    async def publish(_: Routed) -> None:
        if failures:
            raise failures.pop()

    agent = runs(judged(publish, says("Done")) if has_answer else judged(publish))
    run_id = await stage.ask()
    while failures:
        await stage.take(agent, run_id, "failed")
        assert await shown(stage) == []
        run_id = await stage.log.retry(run_id)
    await stage.take(agent, run_id)
    assert await shown(stage) == ["Done …" if has_answer else "Verdict …"]


async def test_it_stays_if_the_agent_handles_the_failure(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        with suppress(ConnectionError):
            await invoke(run, judged(fail))

    await stage.turn(agent)
    assert await shown(stage) == ["Verdict …"]


async def test_no_reader_gets_it_with_nostream(stage: Stage) -> None:
    async def guard(_: Routed) -> Any:
        return {"topic": (await Script(text="Verdict").with_config(tags=["nostream"]).ainvoke("Judge")).text}

    outcome = await stage.turn(runs(chain(guard, says("Done"), state=Routed).compile()))
    assert "Verdict" not in str(await stage.events(outcome.run_id))
