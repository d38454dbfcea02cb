"""The Python host: `python runlog_host.py URL...`. It runs the agent of agent.js, or a chat of chats.js."""

import asyncio
import os
import sys
import time
from typing import Any

import runlog

VALUE_BYTES = 256


def now() -> float:
    """Returns the milliseconds of a clock that all processes share."""
    return 1000 * time.monotonic()


async def work(_: runlog.Step) -> str:
    """What a step does."""
    return os.urandom(VALUE_BYTES // 2).hex()


async def talk(step: runlog.Step, chat: dict[str, Any]) -> None:
    """Writes tokens whose text is the time at which they are due."""
    for token in range(chat["tokens"]):
        due = chat["firstAt"] + token * chat["everyMs"]
        if (early := due - now()) > 0:
            await asyncio.sleep(early / 1000)
        step.text(f"{due:.1f} ")


async def agent(run: runlog.Run) -> Any:
    """Executes one run."""
    started_at = now()
    if chat := run.input.get("chat"):
        return await run.step("model", lambda step: talk(step, chat))
    value = ""
    for _ in range(run.input["steps"]):
        value = await run.step("work", work)
    return {"startedAt": started_at, "value": value}


async def main(urls: list[str]) -> None:
    """Serves until the process is killed."""
    async with runlog.Client(urls) as log:
        await log.serve(agent, result=True)


asyncio.run(main(sys.argv[1:]))
