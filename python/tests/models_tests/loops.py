"""Runs a test in another kind of event loop."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
import uvloop

import runlog
from cluster import Cluster
from stage import Stage


def eager_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    loop.set_task_factory(asyncio.eager_task_factory)
    return loop


in_each_loop = pytest.mark.parametrize(
    "new_loop", [asyncio.new_event_loop, uvloop.new_event_loop, eager_loop], ids=["asyncio", "uvloop", "eager"]
)


def play(cluster: Cluster, new_loop: Any, scene: Callable[[Stage], Awaitable[None]]) -> None:
    async def main() -> None:
        async with runlog.Client(cluster.urls) as log:
            await scene(Stage(cluster, log))

    asyncio.run(main(), loop_factory=new_loop)
