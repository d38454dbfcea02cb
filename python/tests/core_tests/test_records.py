"""What the log learns of failures, tokens and results, and how many requests that needs."""

import asyncio
from typing import Any
from unittest.mock import ANY
from urllib.parse import urlsplit

import pytest

import runlog
from proxy import proxy
from stage import Stage, until

TOKENS: dict[str, Any] = {"provider": "p", "model": "m", "inputTokens": 10}


class Unprintable(Exception):
    def __str__(self) -> str:
        raise TypeError


async def test_a_failure_has_its_causes_and_readers_see_none(stage: Stage) -> None:
    def charge(_: runlog.Step) -> None:
        raise ConnectionError("the secret bank is down")

    outcome = await stage.turn(lambda run: run.step("charge", charge), status="failed")
    _, step, last = stage.cluster.step_records(outcome.run_id)
    assert last["failure"] == {"name": "StepFailed", "message": step["error"], "stack": ANY, "cause": step["cause"]}
    assert (last["by"], step["cause"]["message"]) == (["charge#1"], "the secret bank is down")
    for stack in (step["stack"], last["failure"]["stack"]):
        assert "in charge\n" in stack
        assert "ConnectionError: the secret bank is down" in stack
    assert "secret" not in str(await stage.events(outcome.run_id, "RUN_ERROR"))


@pytest.mark.parametrize("error", [ValueError("€" * 99_999 + "end"), ValueError("\ud83d"), Unprintable()], ids=type)
async def test_any_exception_can_be_stored(stage: Stage, error: Exception) -> None:
    async def agent(_: runlog.Run) -> None:
        raise error

    [record] = stage.cluster.step_records((await stage.turn(agent, status="failed")).run_id)
    assert record["failure"]["name"] == type(error).__name__
    assert all(0 < len(record["failure"][text].encode()) <= 32 << 10 for text in ("name", "message", "stack"))
    assert record["failure"]["stack"].startswith("Traceback")


async def test_each_attempt_counts_its_tokens_once(stage: Stage) -> None:
    async def model(step: runlog.Step) -> None:
        step.usage(TOKENS)
        if step.attempt == 1:
            raise ConnectionError

    async def agent(run: runlog.Run) -> None:
        spent = asyncio.Event()

        async def slow(step: runlog.Step) -> None:
            step.usage(TOKENS)
            spent.set()
            await asyncio.Event().wait()

        await run.step("outer", lambda _: run.step("model", model, retry={"attempts": 2, "delay": 0}))
        loser = asyncio.create_task(run.step("slow", slow))
        await spent.wait()
        loser.cancel()
        await asyncio.wait([loser])
        raise RuntimeError

    run_id = (await stage.turn(agent, status="failed")).run_id
    assert [one for one in stage.cluster.step_records(run_id) if "usage" in one] == [
        {"modelCall": "1-1", "in": "outer#1/model#1", "usage": [TOKENS]},
        {"modelCall": "1-2", "in": "outer#1/model#1", "usage": [TOKENS]},
        {"modelCall": "1-3", "in": "slow#1", "usage": [TOKENS]},
    ]
    assert (await stage.events(run_id, "RUN_ERROR"))[0]["usage"] == [TOKENS | {"inputTokens": 30}]


async def test_a_cancelled_run_keeps_the_tokens_of_its_running_step(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        async def model(step: runlog.Step) -> None:
            step.usage(TOKENS)
            try:
                await stage.log.cancel(run.run_id)
                await asyncio.Event().wait()
            finally:
                step.usage(TOKENS)

        await run.step("model", model)

    records = stage.cluster.step_records((await stage.turn(agent, status="cancelled")).run_id)
    assert records[1:] == [{"modelCall": id, "in": "model#1", "usage": [TOKENS]} for id in ("1-1", "1-2")]


async def test_the_tokens_of_earlier_versions_count_once(stage: Stage) -> None:
    records = [
        {"step": "%graph#1", "value": "", "usage": [["%invoke#1", TOKENS]]},
        {"step": "tool:c#1", "value": 1, "usage": [TOKENS], "notes": [{"usage": TOKENS}]},
    ]

    async def old(run: runlog.Run) -> None:
        await run._execution.commit([{"type": "RAW", "source": "runlog.record", "event": one} for one in records])
        run._execution.held_run.release("a deploy")

    run_id = await stage.ask()
    await stage.take(old, run_id, "released")
    await stage.take(lambda run: run.tool("c", print), run_id)
    assert (await stage.events(run_id, "RUN_FINISHED"))[0]["usage"] == [TOKENS | {"inputTokens": 20}]


async def test_a_served_run_of_one_step_needs_two_appends_and_no_read(stage: Stage) -> None:
    async def quick(step: runlog.Step) -> int:
        step.usage(TOKENS)
        return 1

    requests: list[str] = []
    with proxy(stage.cluster.urls[0], lambda method, path: requests.append(f"{method} {urlsplit(path).path}")) as url:
        async with stage.serving(lambda run: run.step("one", quick), url, result=True):
            assert await stage.log.result(run_id := await stage.ask()) == 1
    others = [request for request in requests if request not in ("POST /v1/claims", "POST /v1/cancels")]
    assert others == ["GET /v1/access", *[f"POST /v1/runs/{run_id}/events"] * 2]  # a client checks the level once


async def test_the_begin_of_a_slow_step_is_stored_while_it_runs(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        async def slow(_: runlog.Step) -> Any:
            return await until(lambda: stage.cluster.step_records(run.run_id))

        return await run.step("slow", slow)

    assert (await stage.turn(agent)).result == [{"begin": "slow#1", "host": ANY}]


async def test_a_rejected_result_does_not_take_its_begin_along(stage: Stage) -> None:
    async def invalid(step: runlog.Step) -> None:
        step.emit({"type": "TEXT_MESSAGE_END", "messageId": "none"})

    outcome = await stage.turn(lambda run: run.step("invalid", invalid), status="failed")
    assert [next(iter(one)) for one in stage.cluster.step_records(outcome.run_id)] == ["begin", "step", "failure"]


async def test_only_a_host_that_wants_it_shows_its_result(stage: Stage) -> None:
    async def result_of(value: Any, **options: Any) -> Any:
        async def agent(run: runlog.Run) -> Any:
            return run.interrupt("q") if value == "asks" else value

        waiting = asyncio.create_task(stage.log.result(run_id := await stage.ask()))
        await stage.log.record(agent, run_id=run_id, **options)
        return await waiting

    with pytest.raises(runlog.RunlogError, match="result_dropped"):
        await result_of(object())
    for value in ({"n": 12345678901234567890}, 0, False, "", None, "x" * 2_000_000):
        assert await result_of(value, result=True) == value
    for value, status in ((object(), "failed"), ("asks", "waiting")):
        with pytest.raises(runlog.RunlogError, match="not_completed") as raised:
            await result_of(value, result=True)
        assert raised.value.problem["status"] == status
