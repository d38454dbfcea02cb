"""Measures one job on one system, whose servers must be running. Clients and host share this process.

For each number of clients, it prints a line of JSON: the turns per second, and the ms of CPU for a turn.
"""

import argparse
import asyncio
import cProfile
import importlib
import json
import time
import uuid
from contextlib import nullcontext

from jobs import JOBS, Job, Turn


async def run_thread(job: Job, turn: Turn) -> None:
    """Runs all turns of a new thread, and checks their results."""
    thread = str(uuid.uuid4())
    for number in range(1, job.turns + 1):
        question = uuid.uuid4().hex
        outcome, expected = await turn(thread, question), job.expected(number, question)
        if outcome != expected:
            raise AssertionError(f"turn {number} has returned {outcome}, not {expected}")


async def measure(job: Job, turn: Turn, clients: int, seconds: float) -> dict[str, float]:
    """Later turns cost more. So each client finishes its thread, and all systems have the same mix of turns."""
    began, cpu_before = time.monotonic(), time.process_time()

    async def client() -> int:
        turns = 0
        while not turns or time.monotonic() < began + seconds:
            await run_thread(job, turn)
            turns += job.turns
        return turns

    turns = sum(await asyncio.gather(*(client() for _ in range(clients))))
    elapsed, cpu = time.monotonic() - began, time.process_time() - cpu_before
    return {"perSecond": turns / elapsed, "hostCpuMs": 1000 * cpu / turns}


async def main(options: argparse.Namespace) -> None:
    """Imports only the system that it measures, so that no other can patch or slow the process."""
    system, job = importlib.import_module(f"with_{options.system}"), JOBS[options.job]
    async with system.start(options.job, options.urls, max(options.clients)) as turn:
        await run_thread(job, turn)  # for late imports and connections
        if options.warm_up:
            await measure(job, turn, max(options.clients), options.warm_up)
        for clients in options.clients:
            with cProfile.Profile() if options.profile else nullcontext() as profile:
                figures = await measure(job, turn, clients, options.seconds)
            if profile:
                profile.dump_stats(f"{options.profile}-{options.job}-{clients}.prof")
            print(json.dumps(figures), flush=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("system", choices=["runlog", "dbos", "checkpointer"])
parser.add_argument("job", choices=JOBS)
parser.add_argument("urls", nargs="+", help="the nodes of runlog, or the database")
parser.add_argument("--clients", type=int, nargs="+", default=[1], help="how many clients work at once")
parser.add_argument("--seconds", type=float, default=2, help="after this time, no client begins a new thread")
parser.add_argument("--warm-up", type=float, default=0, help="the seconds of full load before the first measurement")
parser.add_argument("--profile", metavar="PREFIX", help="writes the figures of cProfile to PREFIX-JOB-CLIENTS.prof")
asyncio.run(main(parser.parse_args()))
