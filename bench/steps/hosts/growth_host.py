"""The Python host of growth.js: `python growth_host.py URL`. It has the agent of the JavaScript host."""

import asyncio
import os
import sys

import runlog


async def work(_: runlog.Step) -> int:
    """What a step does."""
    return 0


async def talk(step: runlog.Step) -> None:
    """Writes the reply of one turn."""
    step.text(os.urandom(500).hex())


async def agent(run: runlog.Run) -> None:
    """Executes one run."""
    if children := run.input.get("children"):
        for _ in range(0, children, at_once := run.input["atOnce"]):
            await asyncio.gather(*(run.call("child", {}, agent="child") for _ in range(at_once)))
    elif rounds := run.input.get("rounds"):
        for _ in range(rounds):
            await run.step("work", work)
            await run.sleep("pause", 0)
        while True:
            await run.inbox("mail", wait=86_400)
    else:
        await run.step("model", talk)


async def main(url: str) -> None:
    """Serves until the process is killed."""
    async with runlog.Client(url) as log:
        await log.serve(agent)


asyncio.run(main(sys.argv[1]))
