"""Steps on one host, and what a second host makes of their records."""

import asyncio
import gc
import threading
import weakref
from collections.abc import Awaitable, Callable
from typing import Any
from unittest.mock import ANY

import pytest

import ledger
import runlog
from stage import Stage, resume_input, until, user_input


async def failure_of(step: Awaitable[Any]) -> str:
    with pytest.raises(runlog.StepFailed) as raised:
        await step
    return str(raised.value)


async def test_stored_form(stage: Stage) -> None:
    def model(step: runlog.Step) -> tuple[int, ...]:
        step.text("Hi")
        step.tool_call("c/1", "add", {"a": 1})
        step.emit({"type": "CUSTOM", "name": "n", "value": 1})
        return (1, 2)

    async def agent(run: runlog.Run) -> list[Any]:
        return [await run.step("50%#", model), await run.tool("c/1", lambda _: {1: None})]

    outcome = await stage.twice(agent)
    assert outcome.result == [(1, 2), {1: None}]
    assert stage.cluster.step_records(outcome.run_id)[:4] == [
        {"begin": "50%25%23#1", "host": ANY},
        {"step": "50%25%23#1", "value": [1, 2], "shape": ANY, "tookMs": ANY},
        {"begin": "tool:c%2F1#1"},
        {"step": "tool:c%2F1#1", "result": "json", "shape": ANY, "tookMs": ANY},
    ]
    events = await stage.events(outcome.run_id)
    assert " ".join(event["type"] for event in events[:12]) == (
        "RUN_STARTED RAW TEXT_MESSAGE_START TEXT_MESSAGE_CONTENT TEXT_MESSAGE_END "
        "TOOL_CALL_START TOOL_CALL_ARGS TOOL_CALL_END CUSTOM RAW RAW TOOL_CALL_RESULT"
    )
    assert events[11] == {
        "type": "TOOL_CALL_RESULT",
        "messageId": "c/1-result",
        "toolCallId": "c/1",
        "role": "tool",
        "content": '{"1":null}',
    }


async def test_results_keep_their_type_and_text(stage: Stage) -> None:
    values = ["[1]", [1], "", None, 12345678901234567890, "half \ud83d", "\x00\u2028😀", 1e-7]

    async def agent(run: runlog.Run) -> list[Any]:
        steps = [await run.step("value", lambda _, value=value: value) for value in values]
        return steps + [await run.tool(f"c{i}", lambda _, value=value: value) for i, value in enumerate(values)]

    assert (await stage.twice(agent)).result == values * 2


async def test_names_count_only_inside_their_step(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        async def outer(_: runlog.Step) -> str:
            return await run.step("inner", lambda _: "nested")

        return [await run.step("outer", outer), await run.step("inner", lambda _: "top")]

    outcome = await stage.twice(agent)
    assert outcome.result == ["nested", "top"]
    names = [record["step"] for record in stage.cluster.step_records(outcome.run_id) if "step" in record]
    assert names == ["outer#1/inner#1", "outer#1", "inner#1"]


async def test_a_failure_is_the_record(stage: Stage) -> None:
    def fails(step: runlog.Step) -> None:
        step.text("half")
        step.tool_call("never", "never", "{}")
        raise KeyError("no such city")

    async def agent(run: runlog.Run) -> list[str]:
        texts = [await failure_of(run.step("model", fails)), await failure_of(run.tool("c", fails))]
        assert "has a result" in await failure_of(run.tool("c", lambda _: ledger.note("again")))
        return [*texts, await run.step("model", lambda _: "second try")]

    outcome = await stage.twice(agent)
    assert outcome.result == ["KeyError: 'no such city'", "KeyError: 'no such city'", "second try"]
    assert (await stage.roles(), ledger.entries()) == (["user", "tool"], [])
    assert (await stage.messages("tool"))[0]["metadata"] == {"failed": True}


@pytest.mark.parametrize(
    ("fn", "text"),
    [
        (lambda _: object(), "not JSON serializable"),
        (lambda _: float("nan"), "not JSON compliant"),
        (lambda _: next(iter(())), "StopIteration"),
        (lambda step: step.text(b"bytes"), "must be a str"),
        (lambda step: step.emit([{"type": "CUSTOM"}]), "dictionaries"),
        (lambda step: step.emit({"type": "RAW", "source": "runlog.record", "event": {}}), "step records"),
        (lambda step: step.emit({"type": "TEXT_MESSAGE_END", "messageId": "m"}), "invalid_event"),
        (lambda step: step.emit(*[{"type": "RAW", "event": 1}] * 1000), "too_large"),
        (lambda step: step.emit(*[{"type": "RAW", "event": "x" * 600_000}] * 3), "too_large"),
        (lambda _: "x" * (17 << 20), "too_large"),
    ],
)
async def test_a_step_that_cannot_be_stored_fails(stage: Stage, fn: Callable[[runlog.Step], Any], text: str) -> None:
    def says_first(step: runlog.Step) -> Any:
        step.text("half")
        return fn(step)

    assert text in (await stage.twice(lambda run: failure_of(run.step("bad", says_first)))).result
    assert await stage.roles() == ["user"]


async def test_a_result_of_16_mib_is_stored_once(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> int:
        return len(await run.tool("c", lambda _: "x" * (16 << 20)))

    outcome = await stage.twice(agent)
    assert outcome.result == 16 << 20
    assert stage.cluster.step_records(outcome.run_id)[1] == {"step": "tool:c#1", "result": "text", "tookMs": ANY}


async def test_much_text_from_many_threads(stage: Stage) -> None:
    all_began = threading.Barrier(40)

    def model(step: runlog.Step) -> None:
        assert runlog.current_step() is step
        all_began.wait(60)
        for number in range(100):
            step.text(f"{number} ")

    async def agent(run: runlog.Run) -> None:
        assert runlog.current_step() is None
        await asyncio.gather(*(run.step(f"model {i}", model) for i in range(40)))
        await run.step("long", lambda step: step.text("\x01" * 500_000))

    await stage.turn(agent)
    assert await stage.contents("assistant") == ["".join(f"{n} " for n in range(100))] * 40 + ["\x01" * 500_000]


async def test_the_run_ends_after_its_steps(stage: Stage) -> None:
    returned, tasks, runs = asyncio.Event(), [], []

    async def background(run: runlog.Run) -> None:
        await run.step("first", lambda _: returned.wait())
        await run.step("second", lambda step: step.text("late"))

    async def agent(run: runlog.Run) -> None:
        runs.append(run)
        tasks.append(asyncio.create_task(background(run)))
        asyncio.get_running_loop().call_later(0.1, returned.set)

    await stage.turn(agent)
    assert await stage.contents("assistant") == ["late"]
    with pytest.raises(runlog.RunlogError, match="run_ended"):
        await runs[0].step("third", lambda _: ledger.note("third"))


async def test_a_step_that_the_agent_cancels_is_withdrawn(stage: Stage) -> None:
    async def slow(step: runlog.Step) -> None:
        step.text("half")
        await asyncio.Event().wait()

    async def agent(run: runlog.Run) -> None:
        task = asyncio.create_task(run.step("slow", slow))
        await until(lambda: stage.contents("assistant"))
        task.cancel()

    await stage.turn(agent)
    assert await stage.roles() == ["user"]


async def test_interrupt_and_resume(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        if not run.input.get("resume"):
            run.interrupt("refund", message="Refund 12 €?")
        return run.input.get("resume")

    await stage.turn(agent, status="waiting")
    [interrupt] = await stage.interrupts()
    assert interrupt == {"id": "refund", "reason": "input_required", "message": "Refund 12 €?"}
    assert (await stage.turn(agent, resume_input(interrupt, True))).result == resume_input(interrupt, True)["resume"]


async def test_an_interrupt_inside_a_finished_step_survives_a_takeover(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        await run.step("outer", lambda _: run.step("inner", lambda _: run.interrupt("refund")))

    await stage.twice(agent, "waiting")
    assert await stage.interrupts() == [{"id": "refund", "reason": "input_required"}]


@pytest.mark.parametrize("error", [ValueError("the password is hunter2"), asyncio.CancelledError("hunter2")])
async def test_readers_do_not_see_the_exception_of_an_agent(stage: Stage, error: BaseException) -> None:
    async def agent(run: runlog.Run) -> None:
        raise error

    outcome = await stage.turn(agent, status="failed")
    assert error in (outcome.error, outcome.error.__cause__)
    assert await stage.events(outcome.run_id, "RUN_ERROR") == [
        {"type": "RUN_ERROR", "message": "The agent failed.", "code": "agent_failed"}
    ]


async def test_a_public_error_of_a_step_is_public_on_each_host(stage: Stage) -> None:
    def refuse(_: runlog.Step) -> None:
        raise runlog.PublicError("no_credit", "No credit. " * 500)  # too long for the stored attributes

    async def agent(run: runlog.Run) -> None:
        try:
            await run.step("model", refuse)
        except runlog.StepFailed as error:
            await run.step("next", lambda _: ledger.reach("next"))
            raise error.__cause__ or error from None

    with ledger.holding(["next"]):
        await stage.release_at(agent, run_id := await stage.ask(), "next")
    await stage.take(agent, run_id, "failed")
    [end] = await stage.events(run_id, "RUN_ERROR")
    assert (end["code"], end["message"]) == ("no_credit", "No credit. " * 500)


async def test_a_runlog_error_and_a_handled_public_error_stay_private(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        try:
            raise runlog.PublicError("no_credit", "No credit.")
        except runlog.PublicError:
            raise runlog.RunlogError("forbidden", "hunter2")  # noqa: B904

    [end] = await stage.events((await stage.turn(agent, status="failed")).run_id, "RUN_ERROR")
    assert (end["code"], end["message"]) == ("agent_failed", "The agent failed.")


async def test_an_end_that_the_log_rejects_fails_the_run(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        await run.step("open", lambda step: step.emit({"type": "TEXT_MESSAGE_START", "messageId": "m"}))

    assert 'message "m" is open' in str((await stage.turn(agent, status="failed")).error)


async def test_messages_are_those_of_the_branch(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        await run.step("model", lambda step: step.text(f"about {run.messages[-1]['content']}"))
        return [message["content"] for message in run.messages]

    first = await stage.turn(agent, "a")
    await stage.turn(agent, "b")
    edit = {"threadId": stage.thread_id, "parentRunId": first.run_id, "input": user_input("c")}
    assert (await stage.take(agent, stage.cluster.post("/v1/runs", edit)["runId"])).result == ["a", "about a", "c"]


async def test_a_run_without_events_and_one_with_open_streams(stage: Stage) -> None:
    opened = [
        {"type": "RUN_STARTED"},
        {"type": "REASONING_MESSAGE_START", "messageId": "r", "role": "reasoning"},
        {"type": "TOOL_CALL_START", "toolCallId": "c", "toolCallName": "half"},
        {"type": "RAW", "source": "runlog.record", "event": "of a later version"},
    ]
    for events in ([], opened):
        run = {"threadId": stage.thread_id, "holder": "a", "leaseMs": 1000, "takeoverMs": 60_000, "started": False}
        run_id = stage.cluster.post("/v1/runs", run)["runId"]
        if events:
            await stage.log.append(run_id, events, epoch=1)
        await stage.take(lambda run: run.step("model", lambda step: step.text("whole")), run_id)
    assert await stage.contents() == ["whole", "whole"]


async def test_finished_steps_are_freed_without_the_garbage_collector(stage: Stage) -> None:
    attempts: list[weakref.ref[Any]] = []

    async def work(step: runlog.Step) -> dict[str, int]:
        assert runlog.current_step() is step
        attempts.append(weakref.ref(step._work))
        return {"count": 1}

    async def agent(run: runlog.Run) -> None:
        for _ in range(5):
            await run.step("work", work)
        assert [attempt() for attempt in attempts[:4]] == [None] * 4

    gc.disable()
    try:
        outcome = await stage.log.record(agent)
    finally:
        gc.enable()
    assert (outcome.status, outcome.error) == ("completed", None)
