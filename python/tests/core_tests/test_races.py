"""Inboxes in the races of asyncio, and races at a node that has gone silent."""

import asyncio
import threading
from collections.abc import Iterable
from typing import Any

import pytest

import ledger
import runlog
from proxy import proxy
from runlog._records._event_loop_turns import let_code_run
from stage import DAY, Stage, expire_timeouts, until


async def with_wait(tasks: Iterable[asyncio.Task[Any]]) -> None:
    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)


async def with_as_completed(tasks: Iterable[asyncio.Task[Any]]) -> None:
    await next(asyncio.as_completed([*tasks]))


def wrapped(run: runlog.Run, way: str, inbox: Any) -> Any:
    """Returns a branch for a race."""

    async def branch() -> Any:
        return await (asyncio.gather(inbox) if way == "gather" else asyncio.wait_for(inbox, DAY))

    return {"alone": lambda: inbox, "task": lambda: asyncio.create_task(inbox), "race": lambda: run.race(inbox)}.get(
        way, branch
    )()


async def say(stage: Stage, run: runlog.Run) -> None:
    """Sends a message during a step, and gives an inbox the time to take it."""
    await run.step("say", lambda _: stage.ask("No, stop", on_busy="enqueue"))
    await run.sleep("meanwhile", 0.3)


@pytest.mark.parametrize("race", [with_wait, with_as_completed])
@pytest.mark.parametrize("is_awaited_again", [False, True])
@pytest.mark.parametrize("is_wrapped", [False, True])
@pytest.mark.short
async def test_an_inbox_that_has_lost_takes_nothing_until_it_is_awaited(
    stage: Stage, race: Any, is_awaited_again: bool, is_wrapped: bool
) -> None:
    kept: set[asyncio.Task[Any]] = set()

    async def agent(run: runlog.Run) -> Any:
        async def wrapped() -> Any:
            return (await asyncio.gather(run.inbox("more", wait=DAY)))[0]

        kept.add(inbox := asyncio.create_task(wrapped() if is_wrapped else run.inbox("more", wait=DAY)))
        inbox.add_done_callback(kept.discard)
        await race([inbox, asyncio.create_task(run.sleep("deadline", 0.01))])
        await say(stage, run)
        assert not inbox.done()
        return len(await inbox) if is_awaited_again else 0

    outcome = await stage.twice(agent)
    assert outcome.result == ("No, stop" in str(await stage.log.transcript(outcome.run_id))) == is_awaited_again


async def test_a_listener_and_gather_still_get_messages(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[int]:
        listener = asyncio.create_task(run.inbox("listener", wait=DAY))
        await say(stage, run)
        await until(listener.done)
        gathered, _ = await asyncio.gather(run.inbox("gathered", wait=DAY), say(stage, run))
        return [len(listener.result()), len(gathered)]

    assert (await stage.twice(agent)).result == [1, 1]


@pytest.mark.parametrize("way", ["timeout", "cancel"])
@pytest.mark.short
async def test_an_inbox_that_is_cancelled_while_it_takes_a_message_returns_it(stage: Stage, way: str) -> None:
    has_read = threading.Event()

    def hold_the_taking(_: str, path: str) -> None:
        if path.endswith("/inbox"):
            has_read.set()
        elif path.endswith("/events") and has_read.is_set():
            ledger.reach_blocking("takes")

    async def agent(run: runlog.Run) -> int:
        heard = []

        async def listen() -> None:
            heard.extend(await run.inbox("more"))
            await asyncio.Event().wait()

        await stage.ask("No, stop", on_busy="enqueue")
        if way == "timeout":
            heard = await asyncio.wait_for(run.inbox("more"), DAY)
        else:
            await asyncio.wait([listener := asyncio.create_task(listen())], timeout=DAY)
            listener.cancel()
            ledger.note("cancelled")
            await asyncio.wait([listener])
        return await run.step("count", lambda _: len(heard))

    with proxy(stage.cluster.urls[0], hold_the_taking) as url, ledger.holding(["takes"]) as go_on:
        served = asyncio.create_task(stage.served(agent, urls=url))
        await until(ledger.entries)
        expire_timeouts()
        await until(lambda: way == "timeout" or ledger.entries("cancelled"))
        await let_code_run()
        go_on.set()
        assert await served == 1


async def test_a_child_that_has_ended_wins_although_its_request_gets_no_response(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    def silence_first_wait(_: str, path: str) -> None:
        if path.endswith("/wait") and not ledger.entries():
            ledger.reach_blocking("silent")

    async def agent(run: runlog.Run) -> bool:
        async def tool(_: runlog.Step) -> bool:
            child = asyncio.create_task(run.call("child", {}, agent="child"))
            await with_wait([child, asyncio.create_task(run.sleep("deadline", DAY))])
            return child.done()

        clocks.append(run._execution.held_run.clock)
        return await run.step("tool", tool)

    clocks: list[Any] = []
    with proxy(stage.cluster.urls[0], silence_first_wait) as url, ledger.holding(["silent"]):
        served = asyncio.create_task(stage.served(agent, urls=url))
        await until(ledger.entries)
        await stage.log.serve(lambda _: asyncio.sleep(0), agent="child", prefix=stage.thread_id, idle=0)
        now = clocks[0].now
        monkeypatch.setattr(clocks[0], "now", lambda: now() + DAY * 1000)
        assert await served


async def test_the_guess_warns_when_it_holds_a_message_back(stage: Stage, warned: pytest.LogCaptureFixture) -> None:
    async def agent(run: runlog.Run) -> None:
        inbox = asyncio.create_task(run.inbox("more", wait=DAY))
        await with_wait([inbox, asyncio.create_task(run.sleep("deadline", 0.01))])
        await run.sleep("meanwhile", 0.2)
        assert "run.race" not in warned.text
        await stage.ask("No, stop", on_busy="enqueue")
        await until(lambda: "run.race" in warned.text)
        assert len(await inbox) == 1

    await stage.turn(agent)


@pytest.mark.parametrize("way", ["wait", "shield", "race inside"])
async def test_an_inbox_beside_work_keeps_listening(stage: Stage, warned: pytest.LogCaptureFixture, way: str) -> None:
    async def agent(run: runlog.Run) -> None:
        inbox = run.inbox("stop", wait=DAY, keep_listening=way != "race inside")
        stop = asyncio.create_task(run.race(inbox) if way == "race inside" else inbox)
        work = asyncio.create_task(run.sleep("work", 0.01))
        await (run.race(asyncio.shield(stop), work) if way == "shield" else with_wait([stop, work]))
        await say(stage, run)
        await until(stop.done)
        assert "No, stop" in str(stop.result())

    await stage.twice(agent)
    assert "run.race" not in warned.text


async def test_race_cancels_losing_inboxes_also_after_a_wake(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        assert await run.race(run.inbox("more", wait=DAY), run.step("work", lambda _: 7)) == (1, 7)
        with pytest.raises(runlog.StepFailed):
            await run.race(asyncio.create_task(run.inbox("more", wait=DAY)), run.step("work", lambda _: 1 / 0))
        winner, inputs = await run.race(run.sleep("deadline", DAY), run.inbox("more", wait=DAY))
        assert (winner, len(inputs), run.epoch) == (1, 1, 2)
        for wrong in ([], [[]]):
            with pytest.raises(TypeError, match="race takes"):
                await run.race(*wrong)

    run_id = await stage.ask()
    async with stage.serving(agent):
        await stage.released(run_id, "message")
        await stage.ask("Go on", on_busy="enqueue")
        assert await stage.status(run_id) == "completed"
    cancelled = [record["cancelled"] for record in stage.cluster.step_records(run_id) if "cancelled" in record]
    assert cancelled == ["more#1", "more#2"]


@pytest.mark.parametrize("way", ["alone", "task", "race", "gather", "wait_for"])
async def test_an_inbox_that_has_begun_to_take_a_message_wins_on_each_host(stage: Stage, way: str) -> None:
    takes = asyncio.Event()  # the second host finds it set, so its other branch ends before the inbox

    async def agent(run: runlog.Run) -> Any:
        writer = run._execution.writer
        writer.commit_inbox = lambda events, take=writer.commit_inbox: takes.set() or take(events)
        await run.step("say", lambda _: stage.ask("No, stop", on_busy="enqueue"))
        return await run.race(takes.wait(), wrapped(run, way, run.inbox("more", wait=DAY)))

    assert "No, stop" in str((await stage.twice(agent)).result)


async def test_close_races_lose_no_message(stage: Stage) -> None:
    def count_stored_work(run_id: str) -> int:
        return sum(record.get("step", "").startswith("work#") for record in stage.cluster.step_records(run_id))

    async def agent(run: runlog.Run) -> Any:
        winners, heard = [], []
        for number in range(40):
            await run.step("say", lambda _, text=str(number): stage.ask(text, on_busy="enqueue"))
            work = run.step("work", lambda _, time=number / 4000: asyncio.sleep(time, []))
            winner, inputs = await run.race(work, run.inbox("one", wait=DAY), run.inbox("other", wait=DAY))
            winners.append(winner)
            heard += inputs
        # A step that has lost goes on. If the first host stopped before its end, the second would run it again.
        await run.step("losers", lambda _: until(lambda: count_stored_work(run.run_id) == 40))
        return winners, [int(input["messages"][0]["content"]) for input in heard + await run.inbox("rest")]

    assert (await stage.twice(agent)).result[1] == [*range(40)]


async def test_a_message_cuts_off_no_step_and_no_task(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        is_decided = asyncio.Event()

        async def pay(_: runlog.Step) -> None:
            await is_decided.wait()
            ledger.note("paid")

        async def pays_and_listens() -> Any:
            await run.step("second", pay)
            return await run.inbox("later", wait=DAY)

        await say(stage, run)
        task = asyncio.create_task(pays_and_listens())
        winner, _ = await run.race(run.step("first", pay), task, run.inbox("stop", wait=DAY))
        is_decided.set()
        await say(stage, run)
        return winner, len(await task)

    assert (await stage.twice(agent)).result == (2, 1)
    assert ledger.entries() == ["paid", "paid"]


@pytest.mark.parametrize("way", ["alone", "task", "race", "gather", "wait_for"])
@pytest.mark.parametrize("is_open", [True, False])
async def test_a_losing_coroutine_ends_at_its_inbox(stage: Stage, way: str, is_open: bool) -> None:
    async def agent(run: runlog.Run) -> Any:
        is_decided, has_ended = asyncio.Event(), asyncio.Event()

        async def loser() -> None:
            try:
                if not is_open:
                    await run.step("slow", lambda _: is_decided.wait())
                await wrapped(run, way, run.inbox("lost", wait=DAY))
            finally:
                has_ended.set()

        winner, _ = await run.race(loser(), run.step("quick", lambda _: None))
        is_decided.set()
        await has_ended.wait()
        await say(stage, run)
        return winner, len(await run.inbox("rest"))

    assert (await stage.twice(agent)).result == (1, 1)


async def test_an_inbox_inside_a_losing_step_goes_on(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        step = asyncio.create_task(run.step("ask", lambda _: run.inbox("answer", wait=DAY)))
        winner, _ = await run.race(step, run.sleep("deadline", 0.1))
        await say(stage, run)
        return winner, len(await step)

    assert (await stage.twice(agent)).result == (1, 1)


async def test_a_loser_goes_on_with_the_messages_that_it_was_taking(stage: Stage) -> None:
    takes = asyncio.Event()

    async def agent(run: runlog.Run) -> Any:
        writer, handled = run._execution.writer, asyncio.Queue[int]()
        writer.commit_inbox = lambda events, take=writer.commit_inbox: takes.set() or take(events)

        async def handles() -> None:
            inputs = await run.inbox("more", wait=DAY)
            handled.put_nowait(await run.step("handle", lambda _: len(inputs)))

        await say(stage, run)
        winner, _ = await run.race(takes.wait(), handles())
        return winner, await handled.get()

    assert (await stage.twice(agent)).result == (0, 1)


async def test_a_losing_inbox_ends_if_the_log_rejects_its_messages(stage: Stage) -> None:
    takes = asyncio.Event()

    async def agent(run: runlog.Run) -> Any:
        queued = await run.step("say", lambda _: stage.ask("No, stop", on_busy="enqueue"))

        async def too_late(events: Any, take: Any = run._execution.writer.commit_inbox) -> Any:
            takes.set()
            await stage.log.cancel(queued)
            return await take(events)

        run._execution.writer.commit_inbox = too_late
        return await run.race(takes.wait(), run.inbox("more", wait=DAY))

    assert (await stage.twice(agent)).result == (0, True)


async def test_a_cancelled_race_cancels_its_coroutines_but_no_task(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        task = asyncio.create_task(run.sleep("task", DAY))
        race = asyncio.create_task(run.race(task, run.sleep("own", DAY), run.inbox("more", wait=DAY)))
        await run.step("before", lambda _: None)
        race.cancel()
        await run.step("after", lambda _: None)
        assert race.cancelled()

    records = stage.cluster.step_records((await stage.twice(agent)).run_id)
    assert [record["cancelled"] for record in records if "cancelled" in record] == ["more#1", "own#1"]
