"""Readers get a fixed text for the exception of a tool. The agent and the step record have the original."""

import asyncio
from typing import Any

import pytest

import runlog
from readers import SECRET, TOOL_FAILED, results
from stage import Stage


def fail(_: runlog.Step) -> None:
    raise ConnectionError(f"cannot reach postgres://shop:{SECRET}@db")


def fail_in_public(_: runlog.Step) -> None:
    raise runlog.PublicError("closed", "The shop is closed.") from ConnectionError(SECRET)


def in_step(fn: Any) -> Any:
    async def outer(_: runlog.Step) -> None:
        await runlog.current_run().step("inner", fn)

    return outer


async def hang(_: runlog.Step) -> None:
    await asyncio.Event().wait()


def calling(fn: Any, **options: Any) -> Any:
    async def agent(run: runlog.Run) -> str:
        await run.step("model", lambda step: step.tool_call("c1", "orders", {}))
        with pytest.raises(runlog.StepFailed) as failure:
            await run.tool("c1", fn, **options)
        return str(failure.value)

    return agent


@pytest.mark.parametrize("fn", [fail, in_step(fail)])
async def test_each_host_gets_the_original(stage: Stage, fn: Any) -> None:
    outcome = await stage.twice(calling(fn, retry={"attempts": 2, "delay": 0.001}))
    assert SECRET in outcome.result
    assert await results(stage) == [TOOL_FAILED]
    assert stage.cluster.get(f"/v1/runs/{outcome.run_id}/tool-errors")["errors"] == {"c1": outcome.result}


@pytest.mark.parametrize(
    ("fn", "timeout", "shown"),
    [
        (fail_in_public, None, "The shop is closed."),
        (in_step(fail_in_public), None, "The shop is closed."),
        (hang, 0.01, "the step tool:c1#1 has timed out"),
        (lambda _: object(), None, "TypeError"),
    ],
)
async def test_what_readers_may_see(stage: Stage, fn: Any, timeout: float | None, shown: str) -> None:
    await stage.turn(calling(fn, timeout=timeout))
    assert [result[: len(shown)] for result in await results(stage)] == [shown]
