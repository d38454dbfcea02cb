"""The threads behind asyncio.to_thread."""

import asyncio
import contextlib
import contextvars
import gc
import multiprocessing
import subprocess
import sys
import threading
import weakref

import pytest

import ledger
import runlog
from cluster import REPOSITORY
from runlog._runtime import _threads, _worker_threads
from stage import Stage, until


async def test_steps_and_runs_use_idle_threads_again(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_worker_threads, "_idle", [])
    used = set()

    async def query(_: runlog.Step) -> None:
        used.add(await asyncio.to_thread(threading.current_thread))
        await until(lambda: _worker_threads._idle)

    for _ in range(5):
        await stage.turn(lambda run: run.step("query", query))
    assert len(used) == 1

    monkeypatch.setattr(_worker_threads, "_IDLE_TIME", 0)
    await stage.turn(lambda _: asyncio.gather(*(asyncio.to_thread(int) for _ in range(200))))
    await until(lambda: not any(thread.is_alive() for thread in used))


async def test_synchronous_steps_share_a_thread_that_keeps_nothing_of_them(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_worker_threads, "_idle", [])
    local, variable = threading.local(), contextvars.ContextVar("variable", default="unset")

    def count(_: object = None) -> list[object]:
        local.uses = getattr(local, "uses", 0) + 1
        found = variable.get()
        variable.set("set")
        return [local.uses, found]

    async def agent(run: runlog.Run) -> list[object]:
        runs.append(weakref.ref(run))
        counts = [await run.step("count", count) for _ in range(3)]
        counts.append(await asyncio.get_running_loop().run_in_executor(None, count))
        await until(lambda: _worker_threads._idle)
        return counts

    runs: list[weakref.ref[runlog.Run]] = []
    counts = [*(await stage.turn(agent)).result, *(await stage.turn(agent)).result]
    assert counts == [[uses, "unset"] for uses in range(1, 9)]
    outside = await _threads.in_thread(lambda: (count()[0], runlog.current_run(), runlog.current_step()))
    assert outside == (9, None, None)
    await until(lambda: gc.collect() >= 0 and not runs[0]())


async def test_synchronous_steps_that_hang_block_no_other(stage: Stage) -> None:
    together = threading.Barrier(100, timeout=300)
    await stage.turn(lambda run: asyncio.gather(*(run.step("meet", lambda _: together.wait()) for _ in range(100))))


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
    await until(lambda: _worker_threads._idle)
    child = multiprocessing.get_context("fork").Process(target=lambda: asyncio.run(asyncio.to_thread(int)))
    child.start()
    child.join()
    assert child.exitcode == 0


async def test_a_fork_has_its_own_threads_and_the_exit_waits_for_jobs(stage: Stage) -> None:
    process = stage.spawn(forks_and_leaves_a_job, await stage.ask())
    assert (await asyncio.to_thread(process.communicate, timeout=300))[0] == "completed\n"
    assert ledger.entries() == ["finished"]


async def test_a_step_leaves_no_event_loop_in_its_thread(stage: Stage) -> None:
    def in_own_loop(_: runlog.Step) -> int:
        try:
            loop = asyncio.get_event_loop()
        except RuntimeError:
            asyncio.set_event_loop(loop := asyncio.new_event_loop())
        with contextlib.closing(loop):
            return loop.run_until_complete(asyncio.sleep(0, 1))

    async def agent(run: runlog.Run) -> list[int]:
        return [await run.step("one", in_own_loop), await run.step("two", in_own_loop)]

    assert (await stage.turn(agent)).result == [1, 1]


FORK_IN_A_STEP = """
import asyncio, os, sys, runlog
from runlog._runtime import _worker_threads

_worker_threads._IDLE_TIME = 86400

def fork(step):
    if (child := os.fork()) == 0:
        sys.exit(0)
    return os.waitpid(child, 0)[0] == child

async def main():
    async with runlog.Client(sys.argv[1:]) as log:
        print((await log.record(lambda run: run.step("fork", fork))).result)

asyncio.run(main())
"""


async def test_the_fork_of_a_step_ends_with_its_function(stage: Stage) -> None:
    command = [sys.executable, "-c", FORK_IN_A_STEP, *stage.cluster.urls]
    folder = REPOSITORY / "python/src"
    assert await asyncio.to_thread(subprocess.check_output, command, cwd=folder, text=True, timeout=120) == "True\n"
