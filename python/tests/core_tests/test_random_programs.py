"""The crash test reports nothing for correct programs. PROGRAMS sets their number."""

import asyncio
import os
import random
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

import runlog
from runlog.testing import Effect, crash_test
from seeds import seeds

Part = Callable[[runlog.Run, Effect], Awaitable[Any]]
_SIMPLE = ("text", "tool", "effect", "once", "flaky", "fails", "sleep", "inbox", "changed", "race", "child")


def generate(chance: random.Random, name: str, depth: int) -> Part:
    """Each part has its own name. A race has a clear winner."""
    kind = chance.choice((*_SIMPLE, *("sequence", "parallel", "nested") * 2 * depth))
    inner = [] if kind in _SIMPLE else [generate(chance, f"{name}{n}", depth - 1) for n in range(2)]
    hours = chance.randint(1, 9) * 3600

    async def part(run: runlog.Run, effect: Effect) -> Any:
        async def sequence(_: object = None) -> list[Any]:
            return [await one(run, effect) for one in inner]

        match kind:
            case "text":
                return await run.step(name, lambda step: step.text(name) or step.text("!") or name)
            case "tool":
                await run.step(name, lambda step: step.tool_call(name, "look", {"for": name}))
                return await run.tool(name, lambda step: effect(name, step.key) or {"found": name})
            case "effect":
                return await run.step(name, lambda step: effect(name, step.key) or step.key)
            case "once" | "fails":
                work = (lambda _: effect(name)) if kind == "once" else (lambda _: 1 / 0)
                try:
                    return await run.step(name, work, repeat=kind == "fails")
                except runlog.StepFailed as error:
                    return str(error)
            case "flaky":
                return await run.step(name, lambda step: 1 / (step.attempt > 1), retry={"attempts": 3, "delay": 30})
            case "sleep":
                return await run.sleep(name, hours)
            case "inbox":
                return await run.inbox(name, wait=hours)
            case "changed":
                return await run.changed(name)
            case "race":
                racers = [asyncio.create_task(run.sleep(f"{name}-{n}", hours * n)) for n in (2, 1)]
                done, [loser] = await asyncio.wait(racers, return_when=asyncio.FIRST_COMPLETED)
                loser.cancel()
                return racers.index(done.pop())
            case "child":
                return await run.call(name, {"name": name}, agent="child")
            case "parallel":
                return await asyncio.gather(*(one(run, effect) for one in inner))
        return await (run.step(name, sequence) if kind == "nested" else sequence())

    return part


@pytest.mark.parametrize("seed", seeds(int(os.environ.get("PROGRAMS", "3"))))
@pytest.mark.usefixtures("kit")
async def test_a_correct_program(seed: int) -> None:
    program = generate(random.Random(seed), "s", 2)

    def children(effect: Effect) -> Any:
        return {"child": lambda run: run.step("work", lambda step: effect(run.input["name"], step.key))}

    assert (await crash_test(lambda effect: lambda run: program(run, effect), agents=children)).points >= 3
