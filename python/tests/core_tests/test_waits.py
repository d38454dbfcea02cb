"""What is special to Python in sleep, inbox, call and retry. test/steps has the rules of all languages."""

import asyncio
import contextlib
import gc
import math
import time
import weakref
from datetime import UTC, datetime, timedelta, timezone
from typing import Any

import pytest

import ledger
import runlog
from proxy import proxy, refusal
from stage import DAY, Stage, until


def texts(inputs: list[dict[str, Any]]) -> list[str]:
    return [message["content"] for input in inputs for message in input["messages"]]


async def test_the_forms_of_a_time(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> float:
        began = time.time()
        await run.sleep("seconds", 0.05)
        await run.sleep("timedelta", timedelta(milliseconds=50))
        await run.sleep("datetime", datetime.now(timezone(timedelta(hours=-7))) + timedelta(milliseconds=50))
        await run.sleep("past", datetime(1950, 1, 1, tzinfo=UTC))
        await run.sleep("deadline that has passed", began - time.time())
        assert await run.inbox("late", wait=timedelta(seconds=-1)) == []
        assert await run.inbox("empty", wait=timedelta(milliseconds=50)) == []
        return time.time() - began

    assert (await stage.turn(agent)).result >= 0.2


async def test_wrong_arguments_name_their_cause_and_store_nothing(stage: Stage) -> None:
    async def agent(run: Any) -> None:
        for call, error, text in [
            *((run.sleep("s", wrong), ValueError, "duration") for wrong in (math.nan, math.inf, time.time())),
            *((run.sleep("s", wrong), TypeError, "seconds") for wrong in ("1", None, True)),
            (run.sleep("s", datetime.now()), ValueError, "time zone"),
            (run.sleep(5, 5), TypeError, "name"),
            (run.inbox("i", wait=math.nan), ValueError, "wait"),
            (run.call("c", "text"), TypeError, "input"),
            (run.call("c", {"set": {1}}), TypeError, "JSON"),
            (run.call("c", {}, agent=agent), TypeError, "agent"),
            (run.step("r", str, retry=3), TypeError, "retry"),
            (run.step("r", str, retry={"attempts": 2, "delayMs": 5}), TypeError, "delay"),
            (run.step("r", str, retry={"attempts": 0}), ValueError, "attempts"),
            (run.tool("r", str, retry={"attempts": 2, "delay": -1}), ValueError, "delay"),
            (run.step("r", str, retry={"attempts": 2, "when": OSError}), TypeError, "when"),
            *((run.step("t", str, timeout=wrong), ValueError, "400 days") for wrong in (0, math.nan, 401 * DAY)),
            (run.tool("t", str, timeout="1"), TypeError, "timeout"),
            (run.call("c", {}, timeout=-1), ValueError, "timeout"),
            *((run.defer("d", {}, on=wrong), ValueError, "statuses") for wrong in ("failed", [], ["canceled"])),
        ]:
            with pytest.raises(error, match=text):
                await call

    assert stage.cluster.step_records((await stage.turn(agent)).run_id) == []


async def test_a_release_cancels_the_agent_and_forgets_the_run(stage: Stage, caplog: pytest.LogCaptureFixture) -> None:
    executions = []
    gc.collect()  # asyncio can log errors for the tasks of earlier tests
    caplog.clear()

    async def agent(run: runlog.Run) -> None:
        executions.append(weakref.ref(run._execution))
        ledger.note(f"taken over: {run.taken_over}")
        sleeping = asyncio.create_task(run.sleep("far", timedelta(days=1000)))
        try:
            await run.inbox("message", wait=DAY)
        except asyncio.CancelledError:
            await run.step("cleanup", lambda _: ledger.note("cleanup"))  # it does not begin
        ledger.note(f"sleeps: {not sleeping.done()}")

    run_id = await stage.ask()
    async with stage.serving(agent):
        await stage.released(run_id, "message")
        await until(lambda: gc.collect() >= 0 and executions[0]() is None)
        await stage.ask("go on", on_busy="enqueue")
        assert await stage.status(run_id) == "completed"
    assert ledger.entries() == ["taken over: False", "taken over: False", "sleeps: True"]
    assert not [record for record in stage.cluster.step_records(run_id) if {"cancelled", "released"} & record.keys()]
    assert not [record for record in caplog.records if record.levelname == "ERROR"]


async def test_a_cancelled_inbox_leaves_the_message_for_the_next_turn(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(run.inbox("message", wait=DAY), 0.1)
        await run.step("ask", lambda _: stage.ask("late", on_busy="enqueue"))
        await run.sleep("meanwhile", 0.2)

    await stage.turn(agent)
    await stage.log.serve(lambda run: run.step("next", lambda step: step.text("next")), prefix=stage.thread_id, idle=0)
    assert await stage.contents() == ["Hello", "late", "next"]


async def test_an_inbox_that_loses_a_race_has_taken_nothing(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        taken = []
        for number in range(10):
            await stage.ask(f"message {number}", on_busy="enqueue")
            inbox = asyncio.create_task(run.inbox("message", wait=DAY))
            other = asyncio.create_task(run.step("other", lambda _, n=number: asyncio.sleep(n * 0.002)))
            await asyncio.wait([inbox, other], return_when=asyncio.FIRST_COMPLETED)
            if not inbox.cancel():
                taken += inbox.result()
            await other
        return texts(taken + await run.inbox("rest"))

    assert (await stage.turn(agent)).result == [f"message {number}" for number in range(10)]


async def test_1000_calls_share_their_requests_and_need_no_host(stage: Stage) -> None:
    """test/steps also lets 1,000 children run."""
    posts: list[str] = []

    async def agent(run: runlog.Run) -> None:
        await asyncio.gather(*(run.call("child", {"number": number}, agent="nobody") for number in range(1000)))

    run_id = await stage.ask()
    with proxy(stage.cluster.urls[0], lambda _, path: posts.append(path.rpartition("/")[2])) as url:
        async with stage.serving(agent, urls=url):
            await stage.released(run_id, "calls")
    assert len(stage.cluster.step_records(run_id)) == 1000
    assert posts.count("calls") + posts.count("events") < 20  # a slow node can cause repetitions
    await stage.log.cancel(run_id)


async def test_gather_gets_the_results_of_children_that_need_its_slot(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        if "number" in run.input:
            return run.input["number"] * 2
        return await asyncio.gather(*(run.call("child", {"number": number}) for number in range(12)))

    assert await stage.served(agent, concurrency=1) == list(range(0, 24, 2))


async def test_a_parent_that_takes_its_slot_back_ends_the_open_claim(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("runlog._serve.POLL_TIME", 60.0)
    claims: list[str] = []

    async def agent(run: runlog.Run) -> None:
        async def outer(_: runlog.Step) -> None:
            await run.call("child", {}, agent="other")
            await ledger.reach("back")

        await run.step("outer", outer)

    await stage.ask()
    counting = proxy(stage.cluster.urls[0], lambda _, path: claims.append(path) if path == "/v1/claims" else None)
    with counting as url, ledger.holding(["back"]):
        async with stage.serving(agent, urls=url, concurrency=1):
            await until(lambda: len(claims) >= 2)
            before = len(claims)
            async with stage.serving(lambda _: asyncio.sleep(0), agent="other"):
                await until(lambda: ledger.entries() and len(claims) > before)


async def test_an_inbox_takes_large_messages(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[int]:
        for letter in "ab":
            await stage.ask(letter * 1_100_000, on_busy="enqueue")
        return [len(text) for text in texts(await run.inbox("messages"))]

    assert (await stage.turn(agent)).result == [1_100_000] * 2


@pytest.mark.parametrize("wait", [0, DAY])
async def test_a_forbidden_inbox_fails_its_step(stage: Stage, wait: int) -> None:
    async def agent(run: runlog.Run) -> None:
        with pytest.raises(runlog.StepFailed, match="forbidden"):
            await run.inbox("message", wait=wait)

    forbidden = refusal(403, "forbidden")
    with proxy(stage.cluster.urls[0], lambda _, path: forbidden if path.endswith(("/inbox", "/wait")) else None) as url:
        await stage.served(agent, urls=url)


async def test_an_agent_that_returns_still_waits_for_a_retry(stage: Stage) -> None:
    tasks = []

    def flaky(step: runlog.Step) -> None:
        assert step.attempt == 2

    async def agent(run: runlog.Run) -> None:
        tasks.append(asyncio.create_task(run.step("flaky", flaky, retry={"attempts": 2, "delay": 0.01})))
        tasks.append(asyncio.create_task(run.sleep("long", DAY)))

    await stage.turn(agent)
    assert [task.cancelled() for task in tasks] == [False, True]


async def test_functions_in_threads_wait_with_asyncio_run(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        if "child" in run.input:
            return {"from": "child"}

        def tool(_: runlog.Step) -> Any:
            asyncio.run(run.sleep("short", 0.01))
            return [asyncio.run(run.inbox("message")), asyncio.run(run.call("child", {"child": True}))]

        return await run.step("tool", tool)

    assert await stage.served(agent, concurrency=1) == [[], {"from": "child"}]


async def test_a_large_result_reaches_a_caller_also_if_readers_get_it(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        return "x" * 1_500_000 if "child" in run.input else len(await run.call("child", {"child": True}))

    assert await stage.served(agent, result=True) == 1_500_000


async def test_a_wrong_call_or_result_fails_only_that_call(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        if "child" in run.input:
            return {"object": object(), "nothing": None, "zero": 0}[run.input["child"]]
        calls = [run.call("child", {"child": kind}) for kind in ("object", "nothing", "zero")]
        calls.append(run.call("child", {"child": "zero"}, limit={"key": "k", "max": "many"}))
        results = await asyncio.gather(*calls, return_exceptions=True)
        return ["failed" if isinstance(result, runlog.StepFailed) else result for result in results]

    assert await stage.served(agent) == ["failed", None, 0, "failed"]


async def test_lost_responses_create_one_child_and_take_a_message_once(stage: Stage) -> None:
    lost: set[str] = set()

    def lose_first(method: str, path: str) -> str | None:
        if method != "POST" or not path.endswith(("/calls", "/inbox", "/wait")) or path in lost:
            return None
        lost.add(path)
        return "after"

    async def agent(run: runlog.Run) -> Any:
        if "child" in run.input:
            ledger.note("child")
            return await stage.ask("more", on_busy="enqueue")
        await run.call("child", {"child": True})
        return texts(await run.inbox("first") + await run.inbox("second"))

    with proxy(stage.cluster.urls[0], lose_first) as url:
        assert await stage.served(agent, urls=url) == ["more"]
    assert ledger.entries() == ["child"]


async def test_a_step_that_returns_abandons_its_waits(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> bool:
        waits = []

        async def outer(_: runlog.Step) -> None:
            waits.append(asyncio.create_task(run.inbox("message", wait=DAY)))
            await run.sleep("short", 0.01)

        await run.step("outer", outer)
        await asyncio.wait(waits)
        return waits[0].cancelled()

    assert (await stage.turn(agent)).result


async def test_a_retry_waits_for_the_steps_that_gather_has_left(stage: Stage) -> None:
    class Busy(Exception):
        retry_after_ms = 1

    async def agent(run: runlog.Run) -> Any:
        failed = asyncio.Event()

        async def slow(_: runlog.Step) -> str:
            ledger.note("slow")
            await failed.wait()
            await asyncio.sleep(0.1)
            return "slow"

        async def flaky(step: runlog.Step) -> str:
            ledger.note("flaky")
            assert step.attempt == 2
            return "flaky"

        async def outer(_: runlog.Step) -> Any:
            try:
                return await asyncio.gather(run.step("slow", slow), run.step("flaky", flaky, repeat=False))
            except runlog.StepFailed:
                failed.set()
                raise Busy from None

        return await run.step("outer", outer, retry={"attempts": 2, "delay": DAY})

    assert (await stage.twice(agent)).result == ["slow", "flaky"]
    assert sorted(ledger.entries()) == ["flaky", "flaky", "slow"]


async def test_a_retry_ends_with_a_cancel_a_wrong_value_or_the_last_exception(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        def fails(step: runlog.Step) -> None:
            raise KeyError(step.attempt)

        with pytest.raises(runlog.StepFailed, match="KeyError: 3") as raised:
            await run.step("fails", fails, retry={"attempts": 3, "delay": 0})
        assert isinstance(raised.value.__cause__, KeyError)
        with pytest.raises(runlog.StepFailed, match="JSON"):
            await run.step("object", lambda _: [ledger.note("effect"), object()], retry={"attempts": 3, "delay": 0})
        retrying = asyncio.create_task(run.step("cancelled", fails, retry={"attempts": 3, "delay": timedelta(days=1)}))
        await until(lambda: stage.cluster.step_records(run.run_id)[-1].get("retry") == "cancelled#1")
        retrying.cancel()

    run_id = (await stage.turn(agent)).run_id
    assert (stage.cluster.step_records(run_id)[-1]["cancelled"], ledger.entries()) == ("cancelled#1", ["effect"])
