"""A serverless function with a new event loop for each request. Requests and responses are lines of JSON."""

import asyncio
import json
import sys

import runlog

log = runlog.Client(sys.argv[1:])
began: list[int] = []


async def agent(run: runlog.Run) -> None:
    async def step(_: runlog.Step) -> None:
        began.append(number)
        await asyncio.sleep(request["work"])  # until the time for the work is over

    for number in range(10):  # noqa: B007
        await run.step("step", step, repeat=False)


for line in sys.stdin:
    request = json.loads(line)
    handler = log.handler(agent, agent="frozen", work=request["work"], within=600, idle=0)
    print(json.dumps([*asyncio.run(handler(request["body"], request["headers"])), began]), flush=True)
