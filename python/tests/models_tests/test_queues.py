"""Queues that runs share."""

import asyncio
import functools
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from libraries import Providers, call, openai_httpx
from workers import Workers

import ledger
import runlog
from runlog.models import bind_to_run, durable_tool, transport_for
from stage import Stage, until

ECHO = {"text": "For {question}"}


@pytest.fixture
async def workers() -> AsyncIterator[Workers]:
    yield (workers := Workers())
    workers.close()


async def ann_and_bob(stage: Stage, answer: Any, *, ann_has_ended: bool = False) -> Any:
    """Returns the outcome of Bob's run, which has the stage's thread. Ann has got her reply before."""
    answered, may_end = asyncio.Event(), asyncio.Event()

    async def ann(run: runlog.Run) -> None:
        await answer(run, "Ann")
        answered.set()
        await may_end.wait()

    async def bob(run: runlog.Run) -> Any:
        return await answer(run, "Bob")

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

    async def answer(run: runlog.Run, user: str) -> None:
        prompt = f"dear {user}"
        request = {"model": "m", "messages": [{"role": "user", "content": prompt}]}
        blocking = functools.partial(model.blocking_openai.chat.completions.create, **request)
        own = providers.behind(lambda _: transport, model.url)
        transport = transport_for(run, openai_httpx.AsyncHTTPTransport(verify=False))
        await {
            "coroutine": lambda: workers.in_task(bind_to_run(functools.partial(model.say, prompt), run)),
            "lambda": lambda: workers.in_task(bind_to_run(lambda: model.say(prompt), run)),
            "thread": lambda: workers.in_thread(bind_to_run(blocking, run)),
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

    async def answer(run: runlog.Run, user: str) -> None:
        await model.say(user)
        await workers.in_task(functools.partial(bind_to_run(greet, run), user))

    await ann_and_bob(stage, answer)
    assert await stage.contents("tool") == ["Bob"]


@pytest.mark.parametrize("fault", [{"hang": 2}, {"status": 429, "headers": {"retry-after": "3600"}}])
@pytest.mark.parametrize("end", ["cancelled", "failed"])
async def test_a_worker_outlives_the_run_of_a_job(
    stage: Stage, providers: Providers, workers: Workers, fault: Any, end: str
) -> None:
    model, branches = providers.model(ECHO, faults=[fault], timeout=1), []

    async def answer(run: runlog.Run) -> Any:
        return await workers.in_task(bind_to_run(model.say, run))

    async def ends(run: runlog.Run) -> None:
        branches.append(asyncio.create_task(answer(run)))
        await until(model.requests)
        if end == "failed":
            raise ValueError("another branch has failed")
        await stage.log.cancel(run.run_id)
        await asyncio.Event().wait()

    await stage.turn(ends, "Ann", end)
    assert (await asyncio.wait_for(stage.turn(answer, "Bob"), 20)).result == "For Hello"


@pytest.mark.parametrize("ann_has_ended", [False, True])
async def test_an_unbound_tool_never_runs_for_the_run_of_the_worker(
    stage: Stage, workers: Workers, ann_has_ended: bool
) -> None:
    @durable_tool
    async def greet(user: str) -> None:
        ledger.note(user)

    async def ann(run: runlog.Run) -> None:
        await workers.in_task(functools.partial(bind_to_run(greet, run), "Ann"))
        await may_end.wait()

    may_end = asyncio.Event()
    first = asyncio.create_task(stage.log.record(ann))
    await until(ledger.entries)
    if ann_has_ended:
        may_end.set()
        await first
    bob = await stage.turn(lambda _: workers.in_task(lambda: greet("Bob")))
    may_end.set()
    await first
    assert ("bind_to_run(greet, run)" in bob.result, ledger.entries()) == (True, ["Ann"])


@pytest.mark.parametrize(("way", "code"), [("in_task", "tool_not_bound"), ("in_thread", "run_ended")])
async def test_a_worker_that_a_bound_function_starts_binds_no_tool(
    stage: Stage, workers: Workers, way: str, code: str
) -> None:
    async def note(user: str) -> None:
        ledger.note(user)

    greet = durable_tool(name="greet")(note if way == "in_task" else ledger.note)

    async def answer(run: runlog.Run, user: str) -> Any:
        job = functools.partial(bind_to_run(greet, run) if user == "Ann" else greet, user)
        return await bind_to_run(getattr(workers, way), run)(job)

    bob = await ann_and_bob(stage, answer, ann_has_ended=True)
    assert (bob.result.split(":")[0], ledger.entries()) == (code, ["Ann"])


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


async def test_a_tool_in_a_worker_outside_all_runs_warns_beside_an_agent(
    stage: Stage, workers: Workers, warned: pytest.LogCaptureFixture
) -> None:
    @durable_tool
    async def look() -> None: ...

    await workers.in_task(look)
    await stage.turn(lambda run: workers.in_task(bind_to_run(look, run)))
    assert warned.text == ""
    await stage.turn(lambda _: workers.in_task(look))
    assert warned.text.count("the tool look outside all runs") == 1


async def test_many_jobs_of_an_ended_run_leave_the_queue(stage: Stage, workers: Workers) -> None:
    jobs = []

    @durable_tool
    async def look() -> None: ...

    async def agent(run: runlog.Run) -> None:
        jobs.extend(bind_to_run(look, run) for _ in range(60))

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
