"""User code that exits, hangs, catches everything or uses threads. test/steps has the rules of all languages."""

import argparse
import asyncio
import contextlib
import signal
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.pool import ThreadPool
from typing import Any

import anyio
import pytest

import ledger
import runlog
from stage import DAY, TIMED_OUT, Stage, expire_timeouts, resist, until


class Fatal(BaseException):
    pass


def parses(_: object = None) -> None:
    argparse.ArgumentParser().parse_args(["--unknown"])


def interrupts(_: object) -> None:
    raise KeyboardInterrupt


async def exits(_: object = None) -> None:
    sys.exit(2)


async def exits_in_a_task(_: object) -> None:
    await asyncio.gather(exits())


async def exits_in_the_executor(_: object) -> None:
    await asyncio.to_thread(parses)


async def is_fatal(_: object) -> None:
    raise Fatal


async def closes(_: object) -> None:
    raise GeneratorExit


async def awaits_a_cancelled_task(_: object) -> None:
    task = asyncio.create_task(asyncio.sleep(DAY))
    task.cancel()
    await task


ASYNC_ACCIDENTS = {
    exits: SystemExit,
    exits_in_a_task: SystemExit,
    exits_in_the_executor: SystemExit,
    is_fatal: Fatal,
    closes: GeneratorExit,
    awaits_a_cancelled_task: RuntimeError,
}


@pytest.mark.parametrize("timeout", [None, DAY])
async def test_an_accident_in_a_step_fails_that_step(stage: Stage, timeout: int | None) -> None:
    async def agent(run: runlog.Run) -> None:
        for fn, kind in (ASYNC_ACCIDENTS | {parses: SystemExit, interrupts: KeyboardInterrupt}).items():
            with pytest.raises(runlog.StepFailed) as raised:
                await run.step(fn.__name__, fn, timeout=timeout)
            assert (type(raised.value.__cause__), raised.value.cause.name) == (kind, kind.__name__)

    await stage.twice(agent)


async def test_an_accident_outside_steps_fails_the_run(stage: Stage) -> None:
    for agent, kind in ASYNC_ACCIDENTS.items():
        outcome = await stage.turn(agent, status="failed")
        [record] = stage.cluster.step_records(outcome.run_id)
        assert (type(outcome.error), record["failure"]["name"]) == (kind, kind.__name__)


@pytest.mark.short
async def test_an_exit_in_a_task_group_of_anyio_cancels_the_group_and_fails_the_step(stage: Stage) -> None:
    async def group(_: runlog.Step) -> None:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(anyio.sleep, DAY)
            tasks.start_soon(exits)

    async def agent(run: runlog.Run) -> None:
        with pytest.raises(runlog.StepFailed, match="SystemExit: 2"):
            await run.step("group", group)

    await stage.twice(agent)


async def test_the_task_factory_of_the_program_still_makes_the_tasks(stage: Stage) -> None:
    def factory(loop: asyncio.AbstractEventLoop, work: Any, **options: Any) -> asyncio.Task[Any]:
        return asyncio.Task(work, loop=loop, **options | {"name": "mine"})

    async def agent(run: runlog.Run) -> str:
        with pytest.raises(runlog.StepFailed, match="SystemExit"):
            await run.step("exits", exits_in_a_task)
        await (task := asyncio.ensure_future(asyncio.sleep(0)))
        return task.get_name()

    asyncio.get_running_loop().set_task_factory(factory)
    assert (await stage.turn(agent)).result == "mine"


async def stops_on_a_signal(run: runlog.Run) -> None:
    async def busy(_: runlog.Step) -> None:
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(7))
        signal.raise_signal(signal.SIGTERM)

    await run.step("busy", busy)


async def test_the_exit_of_a_signal_handler_is_no_accident(stage: Stage) -> None:
    run_id = await stage.ask()
    assert await asyncio.to_thread(stage.spawn(stops_on_a_signal, run_id).wait) == 7
    assert not (await stage.log.run(run_id))["ended"]


async def never_ends(_: object = None) -> None:
    while True:
        with contextlib.suppress(BaseException):
            await asyncio.sleep(DAY)


async def leaves_much_behind(run: runlog.Run) -> None:
    async def catches_all() -> None:
        while True:
            with contextlib.suppress(BaseException):
                await run.sleep("pause", DAY)

    hangs = [never_ends, lambda _: asyncio.gather(never_ends()), lambda _: asyncio.to_thread(time.sleep, DAY)]

    async def in_loop(hang: Callable[[Any], Any]) -> None:
        async def work(step: runlog.Step) -> None:
            await hang(step)

        await run.step("hangs", work, timeout=0.2)

    background = asyncio.create_task(catches_all())
    await asyncio.gather(*map(in_loop, hangs), return_exceptions=True)
    assert not background.done()


@pytest.mark.short
async def test_functions_that_hang_do_not_keep_the_process_alive(stage: Stage) -> None:
    process = stage.spawn(leaves_much_behind, await stage.ask())
    assert (await asyncio.to_thread(process.communicate, timeout=300))[0] == "completed\n"


def blocks(point: str) -> None:
    ledger.note(point)
    time.sleep(DAY)


async def blocks_threads(run: runlog.Run) -> None:
    async def work(_: runlog.Step) -> None:
        await asyncio.to_thread(blocks, "in a step")

    await asyncio.gather(run.step("hangs", work), asyncio.to_thread(blocks, "in the agent"))


async def test_threads_of_a_cancelled_run_do_not_keep_the_process_alive(stage: Stage) -> None:
    process = stage.spawn(blocks_threads, run_id := await stage.ask())
    await until(lambda: {"in a step", "in the agent"} <= set(ledger.entries()))
    await stage.log.cancel(run_id)
    assert (await asyncio.to_thread(process.communicate, timeout=300))[0] == "cancelled\n"


@pytest.mark.parametrize("catches", [Exception, BaseException])
@pytest.mark.parametrize("in_tasks", [False, True])
@pytest.mark.usefixtures("test_over")
async def test_a_loop_that_catches_all_does_not_spin(stage: Stage, catches: Any, in_tasks: bool) -> None:
    async def agent(run: runlog.Run) -> None:
        try:
            while True:
                try:
                    waiting = run.inbox("message", wait=DAY)
                    await (asyncio.gather(waiting) if in_tasks else waiting)
                    return await run.step("effect", lambda _: ledger.note("effect"))
                except catches:
                    caught.append(run.epoch)
                    if has_ended:
                        return
        finally:
            ledger.note(f"finally {run.epoch}")

    run_id, caught, has_ended = await stage.ask(), [], False
    async with stage.serving(agent):
        await stage.released(run_id, "message")
        await stage.ask("go on", on_busy="enqueue")
        has_ended = await stage.status(run_id) == "completed"
    assert (has_ended, ledger.entries("effect")) == (True, ["effect"])
    assert len(caught) < 100
    assert catches is BaseException or (caught, ledger.entries("finally")) == ([], ["finally 1", "finally 2"])


async def test_a_loop_that_catches_a_divergence_ends(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("runlog._records._replay_order.GRACE", 0.1)

    async def old(run: runlog.Run) -> None:
        await run.step("old", lambda _: None)
        ledger.note("old")
        await asyncio.Event().wait()

    async def new(run: runlog.Run) -> None:
        while True:
            with contextlib.suppress(Exception):
                await run.step("new", lambda _: ledger.note("new"))

    run_id = await stage.ask()
    await stage.release_at(old, run_id, "old")
    await stage.take(new, run_id, "failed")
    assert ((await stage.log.run(run_id))["error"]["code"], ledger.entries()) == ("steps_diverged", ["old"])


async def test_a_step_that_ignores_a_cancel_keeps_no_slot(stage: Stage, test_over: asyncio.Event) -> None:
    async def agent(run: runlog.Run) -> None:
        if run.run_id == first:
            await run.step("hangs", lambda _: resist("hangs", test_over))
            await run.step("next", lambda _: ledger.note("next"))

    first, second = await stage.ask(), await stage.ask(on_busy="allow")
    async with stage.serving(agent, concurrency=1):
        await until(ledger.entries)
        await stage.log.cancel(first)
        assert [await stage.status(first), await stage.status(second)] == ["cancelled", "completed"]
    test_over.set()
    assert ledger.entries() == ["hangs"]


def in_own_threads(fn: Callable[[str], str], pages: str) -> list[str]:
    found: dict[str, str] = {}
    threads = [threading.Thread(target=lambda page=page: found.update({page: fn(page)})) for page in pages]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return [found[page] for page in pages]


def in_a_thread_pool(fn: Callable[[str], str], pages: str) -> list[str]:
    with ThreadPool(2) as pool:
        return pool.map(fn, pages)


async def test_steps_from_threads_belong_to_the_step_that_has_started_them(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[Any]:
        def download(page: str) -> str:
            return asyncio.run(run.step(f"page {page}", lambda _: page))

        crawls = [
            run.step("crawl", lambda _, each=each: list(each(download, "ab")))
            for each in (shared.map, shared.map, in_own_threads, in_a_thread_pool)
        ]
        return [*await asyncio.gather(*crawls), await asyncio.wrap_future(shared.submit(download, "c"))]

    with ThreadPoolExecutor(2) as shared:
        outcome = await stage.twice(agent)
    assert outcome.result == [["a", "b"]] * 4 + ["c"]
    names = {
        record["step"] for record in stage.cluster.step_records(outcome.run_id) if "page" in record.get("step", "")
    }
    assert names == {f"crawl#{n}/page {page}#1" for n in range(1, 5) for page in "ab"} | {"page c#1"}


@pytest.mark.parametrize("way", ["async", "resists", "thread"])
@pytest.mark.short
async def test_a_timeout_ends_an_attempt_whatever_its_function_does(
    stage: Stage, test_over: asyncio.Event, way: str
) -> None:
    async def hangs(step: runlog.Step) -> None:
        step.text("half")
        ledger.note("hangs")
        try:
            await (resist("resists", test_over) if way == "resists" else test_over.wait())
        finally:
            step.text("late")

    def blocks(step: runlog.Step) -> None:
        step.text("half")
        ledger.reach_blocking("hangs")

    async def agent(run: runlog.Run) -> list[Any]:
        fn, retry = blocks if way == "thread" else hangs, {"attempts": 2, "delay": 0}
        errors = []
        for repeat in (True, False):
            with pytest.raises(runlog.StepFailed) as raised:
                await run.step("hangs", fn, timeout=DAY, retry=retry, repeat=repeat)
            errors.append([type(raised.value), raised.value.code, type(raised.value.__cause__)])
        return [*errors, await run.tool("call", fn, timeout=DAY, repeat=False)]

    with ledger.holding(["hangs"]):
        running = asyncio.create_task(stage.twice(agent))
        for count in range(1, 5):
            await until(lambda count=count: len(ledger.entries("hangs")) == count)
            expire_timeouts()
        assert (await running).result == [
            [runlog.StepFailed, "step_timeout", TimeoutError],
            [runlog.StepInterrupted, "step_timeout", type(None)],
            TIMED_OUT,
        ]
    assert await stage.contents() == ["Hello", TIMED_OUT]


async def test_a_timeout_cuts_inner_steps_off(stage: Stage, test_over: asyncio.Event) -> None:
    async def agent(run: runlog.Run) -> Any:
        async def inner(step: runlog.Step) -> str:
            if step.attempt == 1:
                await resist("inner", test_over)
                run.interrupt("too late")
            return "again"

        async def outer(_: runlog.Step) -> list[Any]:
            await run.step("done", lambda _: ledger.note("done"))
            both = run.step("a", inner), run.step("b", inner, repeat=False)
            again, once = await asyncio.gather(*both, return_exceptions=True)
            return [again, type(once).__name__]

        result = await run.step("outer", outer, timeout=DAY, retry={"attempts": 2, "delay": 0})
        test_over.set()
        await run.sleep("pause", 0.01)
        return result

    running = asyncio.create_task(stage.twice(agent))
    await until(lambda: len(ledger.entries("inner")) == 2)
    expire_timeouts()
    outcome = await running
    assert (outcome.result, ledger.entries()) == (["again", "StepInterrupted"], ["done", "inner", "inner"])
    assert not [record for record in stage.cluster.step_records(outcome.run_id) if "cancelled" in record]


async def test_a_timeout_also_ends_the_steps_that_a_failed_attempt_has_left(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> int:
        async def fails() -> None:
            await until(ledger.entries)
            raise ConnectionError

        async def hangs(_: runlog.Step) -> None:
            ledger.note("hangs")
            await asyncio.Event().wait()

        async def outer(step: runlog.Step) -> int:
            if step.attempt == 1:
                await asyncio.gather(run.step("hangs", hangs), fails())
            return step.attempt

        return await run.step("outer", outer, timeout=DAY, retry={"attempts": 2, "delay": 0, "when": note_failure})

    def note_failure(error: Exception) -> bool:
        ledger.note("failed")
        return isinstance(error, ConnectionError)

    running = asyncio.create_task(stage.turn(agent))
    await until(lambda: ledger.entries("failed"))
    expire_timeouts()
    assert (await running).result == 2


async def test_a_release_runs_the_cleanup_of_a_step_with_a_timeout(stage: Stage) -> None:
    async def work(_: runlog.Step) -> None:
        try:
            ledger.note("work")
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0.01)
            ledger.note("cleanup")

    def agent(run: runlog.Run) -> Any:
        async def outer(_: runlog.Step) -> None:
            await run.step("inner", work)

        return run.step("outer", outer, timeout=DAY)

    await stage.release_at(agent, await stage.ask(), "work")
    assert ledger.entries() == ["work", "cleanup"]


async def test_a_step_that_keeps_the_run_open_is_logged(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr("runlog._runtime._open_steps.WARNING_TIME", 0.01)
    tasks = []

    async def agent(run: runlog.Run) -> None:
        tasks.append(asyncio.create_task(run.step("slow", lambda _: until(lambda: "slow#1" in caplog.text))))

    await stage.turn(agent)
    assert "`timeout`" in caplog.text


async def test_a_when_that_raises_ends_the_attempts(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        with pytest.raises(runlog.StepFailed, match="SystemExit"):
            await run.step("exits", exits, retry={"attempts": 9, "delay": 0, "when": lambda error: error.missing})

    assert len(stage.cluster.step_records((await stage.turn(agent)).run_id)) == 2
