"""Replies to the chat page with a graph. Other processes can do the same: if one dies, another one continues."""

import asyncio
import contextlib
import os
import signal

from graph import graph
from page import serve_page

import runlog
import runlog.langgraph

NODES = os.environ.get("RUNLOG", "http://127.0.0.1:4437,http://127.0.0.1:4438,http://127.0.0.1:4439").split(",")


async def agent(run: runlog.Run) -> None:
    """Replies to one message of the user."""
    await runlog.langgraph.invoke(run, graph)


async def main() -> None:
    """Serves the page and its runs until Ctrl-C. After SIGTERM, running model calls and tools finish first."""
    async with runlog.Client(NODES, lease=3) as log:
        log.drain_on(signal.SIGTERM)
        print(serve_page(int(os.environ.get("PORT", "3000")), NODES), flush=True)
        await log.serve(agent, prefix="chat-page:")


with contextlib.suppress(KeyboardInterrupt):
    asyncio.run(main())
