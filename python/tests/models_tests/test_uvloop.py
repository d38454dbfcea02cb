"""uvloop hides its timers, so a host cannot see the timeouts of an agent."""

import asyncio

import pytest
import uvloop
from loops import play

import runlog
from cluster import Cluster
from stage import DAY, Stage, until


def test_a_timeout_expires_while_the_host_has_room(cluster: Cluster) -> None:
    async def agent(run: runlog.Run) -> int:
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(run.inbox("message", wait=DAY), 0.5)
        return run.epoch

    async def scene(stage: Stage) -> None:
        assert await stage.served(agent) == 1

    play(cluster, uvloop.new_event_loop, scene)


@pytest.mark.parametrize("host", ["is full", "drains", "ends when idle"])
def test_the_release_of_a_waiting_run_warns(cluster: Cluster, warned: pytest.LogCaptureFixture, host: str) -> None:
    slots = []

    async def agent(run: runlog.Run) -> None:
        slots.append(run._execution.held_run.slots)
        await (run.inbox("message", wait=DAY) if len(slots) == 1 else asyncio.Event().wait())

    async def scene(stage: Stage) -> None:
        run_id = await stage.ask()
        async with stage.serving(agent, concurrency=2, idle=DAY if host == "ends when idle" else None) as server:
            if host != "ends when idle":
                await until(lambda: slots and slots[0].watchers)
                assert "hides its timers" not in warned.text
                await (server.log.drain() if host == "drains" else stage.ask(on_busy="allow"))
            await stage.released(run_id, "message")

    play(cluster, uvloop.new_event_loop, scene)
    assert "hides its timers" in warned.text
    assert not slots[0].watchers
