"""A host for the child. Its argument is the address of a node."""

import asyncio
import json
import sys

from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider

import runlog

trace.set_tracer_provider(TracerProvider())


def read(step: runlog.Step) -> str:
    """Makes a span of the program in a thread, and prints where it belongs."""
    with trace.get_tracer("test").start_as_current_span("read") as span:
        ids = {"traceId": f"{span.context.trace_id:032x}", "parentSpanId": f"{span.parent.span_id:016x}"}
        print(json.dumps({"name": "read", **ids}), flush=True)
    return "a secret finding"


async def researcher(run: runlog.Run) -> str:
    """Is the agent."""
    return await run.step("read", read)


async def main() -> None:
    """Serves until the process is killed."""
    async with runlog.Client(sys.argv[1]) as log:
        await log.serve(researcher, agent="researcher")


asyncio.run(main())
