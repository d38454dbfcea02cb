"""The check for the transport of an outer scope."""

import asyncio
from contextlib import suppress
from contextvars import Context, copy_context
from typing import Any

import httpx
import pytest
from libraries import Model, Providers

import runlog
from runlog.models import bind_to_run, durable_tool, transport_for
from stage import Stage


@pytest.mark.parametrize("is_blocking", [False, True])
async def test_a_tool_with_the_client_of_the_run_fails_before_its_request(
    stage: Stage, providers: Providers, is_blocking: bool
) -> None:
    model = providers.model()

    async def agent(run: runlog.Run) -> None:
        outer = model.of(run)

        @durable_tool
        async def pricing() -> None:
            with suppress(Exception):  # as the library of an inner agent can
                if is_blocking:
                    await asyncio.to_thread(outer.blocking_openai.responses.create, model="m", input="Hello")
                else:
                    await outer.say()

        await bind_to_run(pricing, run)()

    outcome = await stage.turn(agent, status="failed")
    [error] = await stage.events(outcome.run_id, "RUN_ERROR")
    assert (error["code"], model.requests(), await stage.contents("assistant")) == ("wrong_client", [], [])


async def test_a_tool_with_a_silent_client_of_the_run_gets_a_warning(
    stage: Stage, providers: Providers, warned: pytest.LogCaptureFixture
) -> None:
    model = providers.model()

    async def agent(run: runlog.Run) -> None:
        silent = Model(model.url, lambda _: transport_for(run, silent=True))
        await run.tool("c1", lambda _: silent.say())

    await stage.turn(agent)
    [warning] = warned.messages
    assert "step tool:c1#1, but its transport belongs to run" in warning


async def test_a_step_with_the_client_of_an_outer_step(
    stage: Stage, providers: Providers, warned: pytest.LogCaptureFixture
) -> None:
    model = providers.model()
    await stage.turn(lambda run: run.step("outer", lambda outer: run.step("inner", lambda _: model.of(outer).say())))
    [warning] = warned.messages
    assert "step outer#1/inner#1, but its transport belongs to the step outer#1 in run" in warning


async def test_no_warning_outside_the_running_steps_of_the_owner(
    stage: Stage, providers: Providers, warned: pytest.LogCaptureFixture
) -> None:
    model = providers.model()
    contexts: asyncio.Queue[Context] = asyncio.Queue()
    finished = asyncio.Event()

    async def share_context(waits: bool) -> None:
        contexts.put_nowait(copy_context())
        if waits:
            await finished.wait()

    async def say_in(context: Context, owner: Any) -> None:
        await context.run(asyncio.ensure_future, model.of(owner).say())

    async def agent(run: runlog.Run) -> None:
        async def list_models(_: runlog.Step) -> None:
            await httpx.AsyncClient(transport=transport_for(run)).get(f"{model.url}/models")

        await run.step("own", lambda step: model.of(step).say())
        await run.step("other request", list_models)
        await run.step("ended", lambda _: share_context(waits=False))
        await say_in(await contexts.get(), run)
        # A shared queue can begin a job in the context of a parallel step.
        parallel = asyncio.ensure_future(run.step("parallel", lambda _: share_context(waits=True)))
        context = await contexts.get()
        await run.step("job", lambda step: say_in(context, step))
        finished.set()
        await parallel

    await stage.turn(agent)
    assert warned.messages == []
