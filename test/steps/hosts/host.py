"""The Python host. ../processes.js describes its messages.

python host.py SERVER...
"""

import asyncio
import functools
import json
import os
import sys
from typing import Any

from interpreter import Interpreter
from suite import Json, answer, ask, tell

import runlog


@functools.cache
def client(lease_ms: int, max_takeovers: int) -> runlog.Client:
    """Returns the client that all runs with these options share."""
    return runlog.Client(sys.argv[1:], lease=lease_ms / 1000, max_takeovers=max_takeovers)


async def record(assignment: Json) -> None:
    """Hosts one run."""
    job = assignment["job"]

    async def agent(run: runlog.Run) -> None:
        tell(job, "called", epoch=run.epoch)
        await Interpreter(job, run).perform(assignment["program"])

    log = client(assignment["leaseMs"], assignment["maxTakeovers"])
    try:
        outcome = await log.record(agent, run_id=assignment["runId"], wait=60)
        tell(job, "done", status=outcome.status, error=outcome.error and repr(outcome.error))
    except asyncio.CancelledError:
        tell(job, "done", status="released")
    except Exception as error:
        tell(job, "done", status="broken", error=repr(error))


async def summary(job: int, messages: list[Json], step: runlog.Step) -> str:
    """Is the function `write` of a host."""
    tell(job, "history", messages=messages)
    word = await ask(job, "began", label="summary")
    step.text(word)
    step.usage({"inputTokens": 7})
    verdict = await ask(job, "gate", label="summary")
    if verdict == "fail":
        raise RuntimeError(word)
    return " " if verdict == "empty" else word


async def serve(job: int, log: runlog.Client, options: Json) -> None:
    """Executes runs whose input has their job and their program."""

    async def agent(run: runlog.Run) -> Any:
        work = run.input["forwardedProps"]
        tell(work["job"], "called", epoch=run.epoch, callerStatus=run.caller_status)
        interpreter = Interpreter(work["job"], run)
        await interpreter.perform(work.get("versions", {}).get(options.get("version"), work["program"]))
        return interpreter.result

    try:
        names = ["agent", "prefix", "concurrency", "result"]
        chosen = {name: options[name] for name in names if name in options}
        if options.get("declared"):
            chosen["agent"] = runlog.TypedAgent(options["agent"], dict)
        if limits := options.get("summarize"):
            write = functools.partial(summary, job)
            chosen["summarize"] = runlog.Summarize(limits["aboveChars"], write, limits.get("keepChars"))
        await log.serve(agent, **chosen)
        tell(job, "done", status="served")
    except Exception as error:
        tell(job, "done", status="broken", error=repr(error))


async def drain(job: int, log: runlog.Client, within_ms: int) -> None:
    """Drains a client. The drain takes effect before it first waits."""
    asyncio.get_running_loop().call_soon(tell, job, "draining")
    await log.drain(within=within_ms / 1000)


async def main() -> None:
    """Follows the messages of the test until its input ends."""
    lines = asyncio.StreamReader(limit=1 << 24)
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    jobs: dict[int, asyncio.Task[None]] = {}
    servers: dict[int, runlog.Client] = {}
    drains: list[asyncio.Task[None]] = []
    async for line in lines:
        message = json.loads(line)
        if "program" in message:
            jobs[message["job"]] = asyncio.create_task(record(message))
        elif options := message.get("serve"):
            log = servers[message["job"]] = client.__wrapped__(options["leaseMs"], options["maxTakeovers"])
            jobs[message["job"]] = asyncio.create_task(serve(message["job"], log, options))
        elif options := message.get("drain"):
            drains.append(asyncio.create_task(drain(message["job"], servers[message["job"]], options["withinMs"])))
        elif "release" in message:
            jobs[message["job"]].cancel()
        else:
            answer(message)
    os._exit(0)


asyncio.run(main())
