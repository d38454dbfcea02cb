"""An agent with steps of its own: a model call, two parallel tools, and a second model call."""

import asyncio
import uuid

import ledger
import runlog


async def model(step: runlog.Step, number: int, calls: tuple[str, ...]) -> str:
    """Says something else on every call."""
    first, second = f"answer{number}-{uuid.uuid4()} ", str(uuid.uuid4())
    step.text(first)
    await ledger.reach(f"model {number}")
    step.text(second)
    for name in calls:
        step.tool_call(name, name, {"city": "Zürich"})
    return first + second


async def weather(step: runlog.Step) -> dict[str, int]:
    ledger.note("weather")
    return {"celsius": 21}


def book(step: runlog.Step) -> str:
    ledger.reach_blocking("book")
    return "booked"


async def agent(run: runlog.Run) -> list[object]:
    first = await run.step("model", lambda step: model(step, 1, ("weather", "book")))
    await ledger.reach("between")
    results = await asyncio.gather(run.tool("weather", weather), run.tool("book", book))
    second = await run.step("model", lambda step: model(step, 2, ()))
    return [first, *results, second]
