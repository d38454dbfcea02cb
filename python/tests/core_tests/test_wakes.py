"""Runs that wake often: callers of many children, and slow replays."""

import asyncio
from collections import defaultdict
from typing import Any

import pytest

import runlog
from runlog._cluster._nodes import Nodes
from stage import DAY, Stage, until


@pytest.mark.parametrize(("steps", "idle", "stays"), [(50, None, True), (5, None, False), (50, DAY, False)])
async def test_a_caller_stays_after_a_large_replay(stage: Stage, steps: int, idle: float | None, stays: bool) -> None:
    may_end: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)

    async def child(run: runlog.Run) -> Any:
        await may_end[run.input["name"]].wait()
        return run.input["name"]

    async def agent(run: runlog.Run) -> Any:
        await asyncio.gather(*(run.sleep("prepare", 0) for _ in range(steps)))
        await run.call("first", {"name": "first"}, agent="child")
        calls = [asyncio.create_task(run.call(name, {"name": name}, agent="child")) for name in "abc"]
        return [await call for call in asyncio.as_completed(calls)]

    async def is_released_again() -> bool:
        run = await stage.log.run(run_id)
        return run["epoch"] == 2 and run.get("wait", {}).get("for") == "calls"

    def has_result(name: str) -> bool:
        return any(record.get("step") == f"{name}#1" for record in stage.cluster.step_records(run_id))

    run_id = await stage.ask()
    async with stage.serving(child, agent="child"), stage.serving(agent, idle=idle, result=True):
        await stage.released(run_id, "calls")
        may_end["first"].set()
        if not stays:
            await until(is_released_again)
            return
        await until(lambda: len(may_end) == 4)
        for name in "cab":
            may_end[name].set()
            await until(lambda name=name: has_result(name))
        assert await stage.log.result(run_id) == ["c", "a", "b"]
    assert (await stage.log.run(run_id))["epoch"] == 2


@pytest.mark.parametrize(("steps", "warnings"), [(100, 1), (5, 0)])
async def test_a_host_warns_once_of_the_slow_replay_of_many_steps(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, steps: int, warnings: int
) -> None:
    monkeypatch.setattr("runlog._runtime._determinism_warnings._SLOW_REPLAY", 0.0)

    async def agent(run: runlog.Run) -> None:
        await asyncio.gather(*(run.sleep("work", 0) for _ in range(steps)))
        for _ in range(2):
            await run.inbox("mail", wait=DAY)

    async def is_released(epoch: int) -> bool:
        run = await stage.log.run(run_id)
        return run["epoch"] == epoch and "wait" in run

    run_id = await stage.ask()
    async with stage.serving(agent):
        for epoch in (1, 2):
            await until(lambda epoch=epoch: is_released(epoch))
            await stage.ask(on_busy="enqueue")
        assert await stage.status(run_id) == "completed"
    found = [text for text in caplog.messages if f"replay of run {run_id}" in text]
    assert ["Continue in a new run" in text for text in found] == [True] * warnings


@pytest.mark.parametrize("turns", [0, 1, 10])
async def test_a_replay_lets_other_tasks_react_before_the_next_result(stage: Stage, turns: int) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        seen: list[str] = []

        async def react() -> None:
            for _ in range(turns):
                await asyncio.sleep(0)
            seen.append("reaction")

        for _ in range(3):
            reaction = asyncio.create_task(react())
            seen.append(await run.step("work", lambda _: asyncio.sleep(0.005, "result")))
            await reaction
        return seen

    assert (await stage.twice(agent)).result == ["reaction", "result"] * 3


async def test_a_long_replay_does_not_block_timers(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> bool:
        fired = asyncio.Event()
        for number in range(40):
            await run.sleep("pause", 0)
            if number == 3:
                asyncio.get_running_loop().call_later(0, fired.set)
        return fired.is_set()

    assert (await stage.twice(agent)).result is True


async def test_a_host_reads_only_what_is_new_in_a_long_thread(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    send, downloads = Nodes.send, []

    async def counting(*arguments: Any, **options: Any) -> Any:
        response = await send(*arguments, **options)
        downloads.append("long " * 100 in str(response))
        return response

    async def agent(run: runlog.Run) -> list[str]:
        return [message.pop("content")[:4] for message in run.messages]  # the copy must not change

    monkeypatch.setattr(Nodes, "send", counting)
    async with stage.serving(agent, result=True):
        await stage.log.result(first := await stage.ask("long " * 30_000))
        await stage.log.result(await stage.ask("two"))
        downloads.clear()
        assert await stage.log.result(await stage.ask("more")) == ["long", "two", "more"]
        assert await stage.log.result(await stage.ask("edit", parent_run_id=first)) == ["long", "edit"]
    assert not any(downloads)
