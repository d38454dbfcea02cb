"""Queues that runs share."""

import asyncio
import functools
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from libraries import Providers, call, openai_httpx
from workers import Workers

import runlog
from runlog.models import DurableTransport, bind_to_run, durable_tool
from stage import Stage, until

ECHO = {"text": "For {question}"}


@pytest.fixture
async def workers() -> AsyncIterator[Workers]:
    yield (workers := Workers())
    workers.close()


async def ann_and_bob(stage: Stage, answer: Any, *, ann_has_ended: bool = False) -> Any:
    """Returns the outcome of Bob's run, which has the stage's thread. Ann has got her reply before."""
    answered, may_end = asyncio.Event(), asyncio.Event()

    async def ann(_: runlog.Run) -> None:
        await answer("Ann")
        answered.set()
        await may_end.wait()

    async def bob(_: runlog.Run) -> Any:
        return await answer("Bob")

    first = asyncio.create_task(stage.take(ann, await stage.ask("Ann", thread_id=f"{stage.thread_id}:ann")))
    await answered.wait()
    if ann_has_ended:
        may_end.set()
        await first
    outcome = await stage.turn(bob, "Bob")
    may_end.set()
    await first
    return outcome


@pytest.mark.parametrize("ann_has_ended", [False, True])
@pytest.mark.parametrize("way", ["coroutine", "lambda", "thread", "executor", "transport"])
async def test_a_job_stays_in_its_run(
    stage: Stage, providers: Providers, workers: Workers, way: str, ann_has_ended: bool
) -> None:
    model = providers.model(ECHO)

    async def answer(user: str) -> None:
        prompt = f"dear {user}"
        request = {"model": "m", "messages": [{"role": "user", "content": prompt}]}
        blocking = functools.partial(model.blocking_openai.chat.completions.create, **request)
        own = providers.behind(lambda _: transport, model.url)
        transport = bind_to_run(DurableTransport(openai_httpx.AsyncHTTPTransport(verify=False)))
        await {
            "coroutine": lambda: workers.in_task(bind_to_run(functools.partial(model.say, prompt))),
            "lambda": lambda: workers.in_task(bind_to_run(lambda: model.say(prompt))),
            "thread": lambda: workers.in_thread(bind_to_run(blocking)),
            "executor": lambda: asyncio.wrap_future(pool.submit(blocking)),
            "transport": lambda: workers.in_task(lambda: own.say(prompt)),
        }[way]()

    with ThreadPoolExecutor(1) as pool:
        await ann_and_bob(stage, answer, ann_has_ended=ann_has_ended)
    assert await stage.contents("assistant") == ["For dear Bob"]


async def test_a_bound_tool_gives_its_result_to_the_call_of_its_run(
    stage: Stage, providers: Providers, workers: Workers
) -> None:
    model = providers.model({"calls": [call("greet", user="{question}")]})

    @durable_tool
    async def greet(user: str) -> str:
        return user

    async def answer(user: str) -> None:
        await model.say(user)
        await workers.in_task(functools.partial(bind_to_run(greet), user))

    await ann_and_bob(stage, answer)
    assert await stage.contents("tool") == ["Bob"]
    with pytest.raises(TypeError, match="inside the agent"):
        bind_to_run(greet)


@pytest.mark.parametrize("fault", [{"hang": 2}, {"status": 429, "headers": {"retry-after": "3600"}}])
@pytest.mark.parametrize("end", ["cancelled", "failed"])
async def test_a_worker_outlives_the_run_of_a_job(
    stage: Stage, providers: Providers, workers: Workers, fault: Any, end: str
) -> None:
    model, branches = providers.model(ECHO, faults=[fault], timeout=1), []

    async def answer(_: runlog.Run) -> Any:
        return await workers.in_task(bind_to_run(model.say))

    async def ends(run: runlog.Run) -> None:
        branches.append(asyncio.create_task(answer(run)))
        await until(model.requests)
        if end == "failed":
            raise ValueError("another branch has failed")
        await stage.log.cancel(run.run_id)
        await asyncio.Event().wait()

    await stage.turn(ends, "Ann", end)
    assert (await asyncio.wait_for(stage.turn(answer, "Bob"), 20)).result == "For Hello"


async def test_an_unbound_job_in_an_ended_run_is_rejected(stage: Stage, providers: Providers, workers: Workers) -> None:
    model = providers.model(ECHO)
    outcome = await ann_and_bob(stage, lambda user: workers.in_task(lambda: model.say(user)), ann_has_ended=True)
    assert "bind_to_run" in outcome.result
    assert len(model.requests()) == 1


async def test_a_prompt_may_equal_the_user_message_of_another_run(stage: Stage, providers: Providers) -> None:
    model, begun, sent = providers.model(ECHO), asyncio.Event(), asyncio.Event()

    async def other(_: runlog.Run) -> None:
        begun.set()
        await sent.wait()
        await model.say("Continue")

    async def agent(_: runlog.Run) -> None:
        await begun.wait()
        await model.say("Ann")
        await model.say("Continue")
        sent.set()

    run_id = await stage.ask("Continue", thread_id=f"{stage.thread_id}:other")
    await asyncio.gather(stage.take(other, run_id), stage.turn(agent, "Ann"))


async def test_a_run_may_go_on_with_such_a_prompt(stage: Stage, providers: Providers) -> None:
    model, asked, done = providers.model(ECHO), asyncio.Event(), asyncio.Event()

    async def other(_: runlog.Run) -> None:
        await model.say("Continue")
        asked.set()
        await done.wait()

    async def agent(_: runlog.Run) -> None:
        await asked.wait()
        await model.say("Ann")
        await model.say("Continue")
        messages = [{"role": "user", "content": "Continue"}, {"role": "tool", "tool_call_id": "c", "content": "paid"}]
        await model.openai.chat.completions.create(model="m", messages=messages)
        done.set()

    run_id = await stage.ask("Continue", thread_id=f"{stage.thread_id}:other")
    await asyncio.gather(stage.take(other, run_id), stage.turn(agent, "Ann"))
    assert len(model.requests()) == 4


@pytest.mark.parametrize(("is_named", "warnings"), [(False, 1), (True, 0)])
async def test_a_worker_outside_all_runs_warns_beside_an_agent_that_has_not_named_its_run(
    stage: Stage,
    providers: Providers,
    workers: Workers,
    warned: pytest.LogCaptureFixture,
    is_named: bool,
    warnings: int,
) -> None:
    model = providers.model()
    await workers.in_task(model.say)
    assert warned.text == ""

    async def agent(run: runlog.Run) -> None:
        if is_named:
            bind_to_run(model.say, run)
        for _ in range(2):
            await workers.in_task(model.say)

    await stage.turn(agent)
    assert (warned.text.count("outside all runs"), await stage.roles()) == (warnings, ["user"])


async def test_a_worker_that_shows_only_the_first_run_warns(
    stage: Stage, providers: Providers, workers: Workers, warned: pytest.LogCaptureFixture
) -> None:
    model = providers.model(ECHO)
    await ann_and_bob(stage, lambda user: workers.in_task(lambda: model.say(user)))
    assert warned.text.count("shared queue") == 1


async def test_many_jobs_of_an_ended_run_leave_the_queue(stage: Stage, workers: Workers) -> None:
    jobs = []

    @durable_tool
    async def look() -> None: ...

    async def agent(_: runlog.Run) -> None:
        jobs.extend(bind_to_run(look) for _ in range(60))

    await stage.turn(agent)
    assert all(await asyncio.wait_for(asyncio.gather(*map(workers.in_task, jobs)), 20))


async def test_a_step_that_a_worker_calls_names_its_own_run(
    stage: Stage, providers: Providers, workers: Workers
) -> None:
    model = providers.model(ECHO)
    await stage.turn(lambda _: workers.in_task(lambda: model.say("Ann")))

    async def say(step: runlog.Step) -> str:
        return await bind_to_run(model.say, step)("Bob")

    assert (await stage.turn(lambda run: workers.in_task(lambda: run.step("say", say)))).result == "For Bob"
