"""A run fails if nothing follows its last, failed model call."""

import asyncio
from collections.abc import Awaitable
from contextlib import suppress
from typing import Any

import httpx
import openai
import pytest
from libraries import Model, Providers

import runlog
from runlog.models import transport_for
from stage import Stage, until


async def ask(model: Model, owner: Any, question: str, *, silent: bool = False) -> None:
    """Hides an error of the model, as some libraries do."""
    with suppress(openai.APIStatusError):
        await Model(model.url, lambda _: transport_for(owner, silent=silent)).say(question)


async def fail_during(other_call: Awaitable[None], run: runlog.Run, model: Model) -> None:
    """Makes a call that fails only after another one has finished."""
    other_ended = asyncio.Event()

    async def deny(_: httpx.Request) -> httpx.Response:
        await other_ended.wait()
        return httpx.Response(401, json={})

    async with httpx.AsyncClient(transport=transport_for(run, httpx.MockTransport(deny))) as http:
        request = {"model": "m", "messages": [{"role": "user", "content": "Reply, too"}]}
        failing = asyncio.create_task(http.post(f"{model.url}/chat/completions", json=request))
        await other_call
        other_ended.set()
        await failing


async def perform(part: str, run: runlog.Run, model: Model) -> None:
    async def apologizes(step: runlog.Step) -> None:
        await ask(model, step, "Reply")
        step.text("Sorry")

    match part:
        case "reply" | "again":
            await ask(model, run, part)
        case "title":
            await ask(model, run, part, silent=True)
        case "beside-reply" | "beside-title":
            await fail_during(ask(model, run, part, silent=part == "beside-title"), run, model)
        case "in-step":
            await run.step("chat", lambda step: ask(model, step, part))
        case "apology":
            await run.step("chat", apologizes)
        case "alert":
            await run.step("alert", lambda _: None)
        case "interrupt":
            run.interrupt("retry")


DENIED = {"status": 401}


@pytest.mark.parametrize("takes_over", [False, True])
@pytest.mark.parametrize(
    ("faults", "parts", "status"),
    [
        ([DENIED], "reply", "failed"),
        ([None, DENIED], "reply in-step", "failed"),
        ([DENIED], "reply title", "failed"),
        ([None, DENIED], "reply title", "completed"),
        ([DENIED], "reply again", "completed"),
        ([], "beside-reply", "completed"),
        ([], "beside-title", "failed"),
        ([DENIED], "in-step alert", "completed"),
        ([DENIED], "apology", "completed"),
        ([DENIED], "reply interrupt", "waiting"),
    ],
)
async def test_what_follows_decides(
    stage: Stage, providers: Providers, faults: list[Any], parts: str, status: str, takes_over: bool
) -> None:
    model, run_id, has_ended = providers.model(faults=faults), await stage.ask(), asyncio.Event()

    async def agent(run: runlog.Run) -> None:
        for part in parts.split():
            await perform(part, run, model)

    async def stays(run: runlog.Run) -> None:
        await agent(run)
        has_ended.set()
        await asyncio.Event().wait()

    if takes_over:
        first = asyncio.create_task(stage.log.record(stays, run_id=run_id))
        await until(has_ended.is_set)
        first.cancel()
        await asyncio.wait([first])
    await stage.take(agent, run_id, status)
    codes = [event["code"] for event in await stage.events(run_id, "RUN_ERROR")]
    assert codes == (["model_call_failed"] if status == "failed" else [])


@pytest.mark.parametrize(
    ("returned", "result", "status"),
    [("unknown", True, "completed"), ("", True, "failed"), ("unknown", False, "failed")],
)
async def test_a_result_that_somebody_gets_follows(
    stage: Stage, providers: Providers, returned: str, result: bool, status: str
) -> None:
    model = providers.model(faults=[DENIED])

    async def agent(run: runlog.Run) -> str:
        await perform("reply", run, model)
        return returned

    outcomes: list[runlog.Outcome] = []
    await stage.ask()
    async with stage.serving(agent, result=result, on_end=outcomes.append):
        await until(lambda: outcomes)
    assert outcomes[0].status == status


@pytest.mark.parametrize(
    ("part", "from_step", "status"),
    [("reply", None, "completed"), ("in-step", None, "failed"), ("in-step", "chat#1", "completed")],
)
async def test_a_retry_completes_only_if_it_repeats_the_call(
    stage: Stage, providers: Providers, part: str, from_step: str | None, status: str
) -> None:
    model = providers.model(faults=[DENIED])
    first = await stage.turn(lambda run: perform(part, run, model), status="failed")
    await stage.take(
        lambda run: perform(part, run, model), await stage.log.retry(first.run_id, from_step=from_step), status
    )
