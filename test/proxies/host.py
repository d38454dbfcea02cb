"""The host of an office in Python: host.py URL AGENT. It prints each effect and each end, until its input is closed."""

import asyncio
import json
import sys

import runlog


def report(**message: str) -> None:
    """Tells the test."""
    print(json.dumps(message), flush=True)


async def agent(run: runlog.Run) -> None:
    """Has one step."""

    async def work(step: runlog.Step) -> None:
        report(runId=run.run_id)
        step.text(run.run_id)

    await run.step("work", work)


async def main(url: str, name: str) -> None:
    """Serves."""
    async with runlog.Client(url, lease=60) as log:
        serving = log.serve(agent, agent=name, on_end=lambda end: report(runId=end.run_id, status=end.status))
        tasks = [asyncio.ensure_future(one) for one in (serving, asyncio.to_thread(sys.stdin.read))]
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)


asyncio.run(main(*sys.argv[1:]))
