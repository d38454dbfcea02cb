"""Which step's error has ended a run: the host records it, and the node names it."""

from contextlib import suppress
from typing import Any

import httpx
import pytest

import runlog
from stage import Stage


def refuse(_: runlog.Step) -> None:
    raise ConnectionError("refused")


async def raises_the_first_error_again(run: runlog.Run) -> None:
    try:
        await run.step("charge", refuse)
    except runlog.StepFailed:
        with suppress(runlog.StepFailed):
            await run.step("undo", refuse)
        raise


async def wraps_the_error_of_an_inner_step(run: runlog.Run) -> None:
    async def order(_: runlog.Step) -> None:
        await run.step("charge", refuse)

    try:
        await run.step("order", order)
    except runlog.StepFailed as error:
        raise ValueError("no order") from error


async def raises_its_own_error(run: runlog.Run) -> None:
    with suppress(runlog.StepFailed):
        await run.step("avatar", refuse)
    raise ValueError("ConnectionError: refused")


@pytest.mark.parametrize(
    ("agent", "step"),
    [
        (raises_the_first_error_again, "charge#1"),
        (wraps_the_error_of_an_inner_step, "order#1/charge#1"),
        (raises_its_own_error, None),
    ],
)
async def test_the_node_names_the_recorded_step(stage: Stage, agent: Any, step: str | None) -> None:
    outcome = await stage.turn(agent, status="failed")
    async with httpx.AsyncClient(base_url=stage.cluster.urls[0]) as http:
        response = await http.get(f"/v1/runs/{outcome.run_id}/steps", params={"consistency": "linearizable"})
    failure = response.json()["failure"]
    assert (failure.get("step"), failure.get("stepGuessed")) == (step, None)
