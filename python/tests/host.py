"""A host in a process of its own: host.py MODULE AGENT RUN_ID URL... With the id `-`, it serves."""

import asyncio
import importlib
import os
import signal
import sys

import neighbours
import runlog


async def host(module: str, name: str, run_id: str, *urls: str) -> None:
    neighbours.start("before")
    agent = getattr(importlib.import_module(module), name)
    neighbours.start("after")
    lease = 6 if run_id == "-" else 1  # another host that serves would take the run if a busy machine delays a renewal
    async with runlog.Client(urls, access=os.environ.get("ACCESS"), lease=lease, takeover=600) as log:
        if run_id == "-":
            await log.serve(agent, prefix=os.environ["PREFIX"])
        print((await log.record(agent, run_id=run_id, wait=60)).status)


def main(arguments: list[str], env: dict[str, str]) -> None:
    os.environ.update(env)
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell ignores it for background jobs
    asyncio.run(host(*arguments))


if __name__ == "__main__":
    main(sys.argv[1:], {})
