"""The threads behind asyncio.to_thread."""

import asyncio
import multiprocessing
import threading

import pytest

import ledger
import runlog
from runlog._runtime import _threads
from stage import Stage, until


async def test_steps_and_runs_use_idle_threads_again(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_threads, "_idle", [])
    used = set()

    async def query(_: runlog.Step) -> None:
        used.add(await asyncio.to_thread(threading.current_thread))
        await until(lambda: _threads._idle)

    for _ in range(5):
        await stage.turn(lambda run: run.step("query", query))
    assert len(used) == 1

    monkeypatch.setattr(_threads, "_IDLE_TIME", 0)
    await stage.turn(lambda _: asyncio.gather(*(asyncio.to_thread(int) for _ in range(200))))
    await until(lambda: not any(thread.is_alive() for thread in used))


async def test_threads_that_hang_do_not_block_other_steps(stage: Stage) -> None:
    may_end = threading.Event()

    async def crowd(run: runlog.Run) -> None:
        hanging = [asyncio.get_running_loop().run_in_executor(None, may_end.wait) for _ in range(40)]
        await run.step("other", lambda _: asyncio.to_thread(may_end.set))
        await asyncio.gather(*hanging)

    await stage.turn(crowd)


def outlasts_the_main_thread() -> None:
    threading.main_thread().join()
    ledger.note("finished")


async def forks_and_leaves_a_job(_: runlog.Run) -> None:
    asyncio.get_running_loop().run_in_executor(None, outlasts_the_main_thread)
    await asyncio.to_thread(int)
    await until(lambda: _threads._idle)
    child = multiprocessing.get_context("fork").Process(target=lambda: asyncio.run(asyncio.to_thread(int)))
    child.start()
    child.join()
    assert child.exitcode == 0


async def test_a_fork_has_its_own_threads_and_the_exit_waits_for_jobs(stage: Stage) -> None:
    process = stage.spawn(forks_and_leaves_a_job, await stage.ask())
    assert (await asyncio.to_thread(process.communicate, timeout=300))[0] == "completed\n"
    assert ledger.entries() == ["finished"]
