"""Serves a strictly typed agent. The arguments are the agent's name and the addresses of the nodes."""

import asyncio
import sys
from typing import Any

import pydantic

import runlog


class Chat(pydantic.BaseModel, extra="forbid"):
    """An input that forbids extra fields."""

    messages: list[dict[str, Any]]


async def agent(run: runlog.Run[Chat]) -> int:
    """Counts the messages. It is called only if the input fits."""
    return len(run.input.messages)


async def main() -> None:
    """Serves until the test kills the process."""
    async with runlog.Client(sys.argv[2:], lease=600) as log:
        await log.serve(agent, agent=runlog.TypedAgent(sys.argv[1], Chat, int))


asyncio.run(main())
