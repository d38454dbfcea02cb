"""Serves runs. The only step returns the ids of the messages."""

import asyncio
import sys

import runlog


async def agent(run: runlog.Run) -> list[str]:
    """Answers one run."""

    async def read(_: runlog.Step) -> list[str]:
        return [message["id"] for message in run.messages]

    return await run.step("read", read)


async def main() -> None:
    """Serves until the process is killed."""
    async with runlog.Client(sys.argv[1:]) as log:
        await log.serve(agent)


asyncio.run(main())
