"""The public function `hosting`, which makes the process of a web app a host."""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any

from .._client import Client
from .._cluster._nodes import logger
from .._run import Agent
from .._runtime._own_tasks import start_task


def hosting(
    log: Client, agents: Mapping[str, Agent], **options: Any
) -> Callable[[object], AbstractAsyncContextManager[None]]:
    """Returns a `lifespan` that serves agents by their names. At the end, it drains the host and closes the client.

    Give it to the outermost app, because Starlette runs no `lifespan` of a mounted one. `options` go to `Client.serve`.
    """

    @asynccontextmanager
    async def lifespan(_: object) -> AsyncIterator[None]:
        async with log:
            hosts = [start_task(log.serve(agent, agent=name, **options)) for name, agent in agents.items()]
            for host in hosts:
                host.add_done_callback(_report_failure)
            try:
                yield
            finally:
                await log.drain()
                await asyncio.gather(*hosts)

    return lifespan


def _report_failure(host: asyncio.Task[None]) -> None:
    """The app goes on without that host, so its error must not wait for the end."""
    if not host.cancelled() and (error := host.exception()):
        logger.error("a host has ended, and takes no more runs", exc_info=error)
