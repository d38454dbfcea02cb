"""Parallel tasks share the name of a step, and wait outside steps. Each must get its own result on a new host."""

import asyncio
import threading
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

import ledger
import runlog
from last_release import LastRelease
from old_chat import load_old_chat
from runlog._records import _replay_order
from stage import Stage, until

Work = Callable[[str], Awaitable[None]]
ITEMS = "abc"


async def gather(work: Work) -> None:
    await asyncio.gather(*map(work, ITEMS))


async def task_group(work: Any) -> None:
    async with asyncio.TaskGroup() as group:
        for item in ITEMS:
            group.create_task(work(item))


async def as_completed(work: Work) -> None:
    for done in asyncio.as_completed([*map(work, ITEMS)]):
        await done


async def nested(work: Work) -> None:
    async def outer(item: str) -> None:
        await asyncio.gather(work(item))

    await gather(outer)


async def threads(work: Any) -> None:
    loop, pool = asyncio.get_running_loop(), ThreadPoolExecutor(len(ITEMS))
    try:
        await asyncio.gather(*(loop.run_in_executor(pool, lambda i=item: asyncio.run(work(i))) for item in ITEMS))
    finally:
        pool.shutdown(wait=False)


class Shop:
    """One host's agent. The lookups of the items end in a given order, and the other lookups never."""

    def __init__(self, parallel: Callable[[Work], Awaitable[None]], order: str, *, captures_time: bool = False) -> None:
        self.parallel, self.order, self.captures_time = parallel, order, captures_time
        self.called: list[str] = []
        self.results: dict[str, str] = {}
        self.is_over = False

    async def agent(self, run: runlog.Run) -> dict[str, str]:
        async def work(item: str) -> None:
            await until(lambda: self.order[len(self.called) :].startswith(item) or self.is_over)
            self.called.append(item)
            now = time.monotonic() if self.captures_time else 0
            self.results[item] = await run.step("invoice", lambda _: (now, ledger.note(item), f"of {item}")[-1])
            if len(self.results) == len(self.order):
                ledger.note("done")

        try:
            await self.parallel(work)
        finally:
            self.is_over = True
        if not run.taken_over:
            await asyncio.Event().wait()
        return self.results


def effects() -> list[str]:
    return sorted(entry for entry in ledger.entries() if entry != "done")


@pytest.mark.parametrize("parallel", [gather, task_group, as_completed, nested, threads])
@pytest.mark.parametrize("finished", ["a", "abc"])
@pytest.mark.parametrize("captures_time", [False, True])
async def test_each_task_gets_its_own_result(stage: Stage, parallel: Any, finished: str, captures_time: bool) -> None:
    run_id = await stage.ask()
    await stage.release_at(Shop(parallel, finished, captures_time=captures_time).agent, run_id, "done")
    outcome = await stage.take(Shop(parallel, "cba", captures_time=captures_time).agent, run_id)
    assert (outcome.result, effects()) == ({item: f"of {item}" for item in ITEMS}, [*ITEMS])


def pool(shares: list[str], name: str, *, captures_time: bool = False) -> Any:
    """Returns an agent whose workers take these items from a common list, each when the one before is done."""

    async def agent(run: runlog.Run) -> dict[str, str]:
        waiting, results = sorted("".join(shares)), {}

        async def worker(share: str) -> None:
            for item in share:
                await until(lambda item=item: waiting[0] == item)
                now = time.monotonic() if captures_time else 0
                bill = lambda _, item=item, now=now: ledger.note(item) or f"of {item}"  # noqa: E731
                results[item] = await run.step(name.format(item), bill)
                del waiting[0]

        await asyncio.gather(*map(worker, shares))
        if not run.taken_over:
            ledger.note("done")
            await asyncio.Event().wait()
        return results

    return agent


@pytest.mark.parametrize("shares", [["bd", "ac"], ["ad", "bc"], ["a", "bcd"]])
@pytest.mark.parametrize(("name", "captures_time"), [("invoice", False), ("invoice {}", False), ("invoice {}", True)])
async def test_workers_take_other_items(
    stage: Stage, shares: list[str], name: str, captures_time: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_replay_order, "GRACE", 2 if captures_time else 600)
    run_id = await stage.ask()
    await stage.release_at(pool(["ac", "bd"], name, captures_time=captures_time), run_id, "done")
    outcome = await stage.take(pool(shares, name, captures_time=captures_time), run_id)
    assert (outcome.result, effects()) == ({item: f"of {item}" for item in "abcd"}, [*"abcd"])


@pytest.mark.parametrize(("order", "captures_time"), [("cba", False), ("abc", True)])
async def test_workers_of_a_queue_get_a_new_item_first(
    stage: Stage, order: str, captures_time: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_replay_order, "GRACE", 1 if captures_time else 600)

    async def agent(run: runlog.Run) -> dict[str, str]:
        items, results = asyncio.Queue[str](), {}

        async def worker() -> None:
            item, now = await items.get(), time.monotonic() if captures_time else 0
            results[item] = await run.step("invoice", lambda _: (now, ledger.note(item), f"of {item}")[-1])
            ledger.note("done")

        for item in order if run.taken_over else "a":
            items.put_nowait(item)
        await asyncio.gather(*(worker() for _ in ITEMS))
        return results

    await stage.release_at(agent, run_id := await stage.ask(), "done")
    outcome = await stage.take(agent, run_id)
    assert (outcome.result, effects()) == ({item: f"of {item}" for item in ITEMS}, [*ITEMS])


async def test_steps_that_another_language_has_marked_are_not_replayed(stage: Stage) -> None:
    async def marks(run: runlog.Run) -> None:
        await run._execution.commit([], {"begin": "invoice#2", "unordered": True})
        ledger.note("done")
        await asyncio.Event().wait()

    await stage.release_at(marks, run_id := await stage.ask(), "done")
    assert ((await stage.take(in_order, run_id, "failed")).error.code, effects()) == ("steps_unordered", [])


async def test_a_host_that_cannot_tell_the_items_apart_fails(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_replay_order, "GRACE", 0.1)
    run_id = await stage.ask()
    await stage.release_at(pool(["ac", "bd"], "invoice", captures_time=True), run_id, "done")
    outcome = await stage.take(pool(["bd", "ac"], "invoice", captures_time=True), run_id, "failed")
    assert "Name each step after its item" in str(outcome.error)
    assert effects() == [*"abcd"]


async def test_a_retry_gives_each_task_its_result_or_its_key(stage: Stage) -> None:
    keys: list[tuple[str, str]] = []

    async def agent(run: runlog.Run) -> list[Any]:
        order, called = "cba" if run.retry_of else "abc", []

        def bill(item: str, step: runlog.Step) -> str:
            keys.append((item, step.key))
            if item != "b" and not run.retry_of:
                raise OSError("the service is down")
            return f"of {item}"

        async def work(item: str) -> str:
            await until(lambda: order[len(called)] == item)
            called.append(item)
            return await run.step("invoice", lambda step: asyncio.to_thread(late, item, step))

        def late(item: str, step: runlog.Step) -> str:
            all_called.wait()
            return bill(item, step)

        all_called = threading.Barrier(2 if run.retry_of else 3)
        results = await asyncio.gather(*map(work, ITEMS), return_exceptions=True)
        if errors := [result for result in results if isinstance(result, Exception)]:
            raise errors[0]
        return results

    failed = await stage.turn(agent, status="failed")
    outcome = await stage.take(agent, await stage.log.retry(failed.run_id))
    assert outcome.result == ["of a", "of b", "of c"]
    assert (len(keys), len({*keys}), len({key for _, key in keys})) == (5, 3, 3)


async def test_a_deploy_renames_the_function_of_the_tasks(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        async def before(item: str) -> str:
            return await run.step("invoice", lambda _: f"of {item}")

        async def after(item: str) -> str:
            return await run.step("invoice", lambda _: f"not for {item}")

        return await asyncio.gather(*map(after if run.taken_over else before, ITEMS))

    assert (await stage.twice(agent)).result == ["of a", "of b", "of c"]


@pytest.mark.parametrize("parallel", [gather, as_completed])
async def test_a_deploy_moves_steps_into_subtasks(stage: Stage, parallel: Any) -> None:
    async def agent(run: runlog.Run) -> dict[str, str]:
        results = {}

        async def bill(page: str, now: float) -> None:
            results[page] = await run.step("invoice", lambda _: (now, ledger.note(page), f"of {page}")[-1])

        async def work(item: str) -> None:
            for page in item + "1", item + "2":
                billing = bill(page, time.monotonic())
                await (asyncio.create_task(billing) if run.taken_over else billing)

        await parallel(work)
        return results

    pages = [item + number for item in ITEMS for number in "12"]
    assert ((await stage.twice(agent)).result, effects()) == ({page: f"of {page}" for page in pages}, pages)


async def test_a_subtask_that_is_now_faster_does_not_get_the_result_of_its_parent(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        may_begin, has_begun = asyncio.Event(), asyncio.Event()

        async def bill_bob() -> str:
            await may_begin.wait()
            has_begun.set()
            return await run.step("invoice", lambda _: "of bob")

        bob = asyncio.create_task(bill_bob())
        if run.taken_over:
            may_begin.set()
            await has_begun.wait()
        ann = await run.step("invoice", lambda _: "of ann")
        ledger.note("done")
        return [ann, await bob]

    await stage.release_at(agent, run_id := await stage.ask(), "done")
    assert (await stage.take(agent, run_id)).result == ["of ann", "of bob"]


async def test_a_deploy_moves_parallel_steps_into_a_task(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_replay_order, "GRACE", 1)

    async def agent(run: runlog.Run) -> list[str]:
        async def bill(item: str, now: float) -> str:
            return await run.step("invoice", lambda _: (now, ledger.note(item), f"of {item}")[-1])

        async def bill_all() -> list[str]:
            return await asyncio.gather(*(bill(item, time.monotonic()) for item in ITEMS))

        return await (asyncio.create_task(bill_all()) if run.taken_over else bill_all())

    assert ((await stage.twice(agent)).result, effects()) == (["of a", "of b", "of c"], [*ITEMS])


@pytest.mark.parametrize("given", ["a queue", "the time"])
async def test_steps_with_own_names_can_capture_the_time(
    stage: Stage, given: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_replay_order, "GRACE", 600)  # so the test ends only if no call waits for other values

    async def agent(run: runlog.Run) -> list[str]:
        async def work(item: str, _: object) -> str:
            now = time.monotonic()
            return await run.step(f"invoice {item}", lambda _: (now, ledger.note(item), f"of {item}")[-1])

        if given == "a queue":
            return await asyncio.gather(*(work(item, asyncio.Queue()) for item in ITEMS))
        return sorted([await done for done in asyncio.as_completed([work(item, time.monotonic()) for item in ITEMS])])

    assert ((await stage.twice(agent)).result, effects()) == (["of a", "of b", "of c"], [*ITEMS])


@pytest.mark.parametrize("in_tasks", [False, True])
async def test_lookups_that_complete_in_another_order_swap_no_result(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, in_tasks: bool
) -> None:
    monkeypatch.setattr(_replay_order, "GRACE", 0.2)
    results = {}

    async def agent(run: runlog.Run) -> None:
        async def look_up(item: str) -> str:
            if item != ("b" if run.taken_over else "a"):
                await asyncio.Event().wait()
            return item

        async def bill(item: str) -> None:
            results[item] = await run.step("invoice", lambda _: f"of {item}")
            ledger.note("done")

        for done in asyncio.as_completed([*map(look_up, ITEMS)]):
            billing = bill(await done)
            await (asyncio.create_task(billing) if in_tasks else billing)

    run_id = await stage.ask()
    await stage.release_at(agent, run_id, "done")
    outcome = await stage.take(agent, run_id, "failed")
    assert (outcome.error.code, results) == ("steps_diverged", {"a": "of a"})


async def in_order(run: runlog.Run) -> None:
    async def work(item: str) -> str:
        return await run.step("invoice", lambda _: ledger.note(item) or f"of {item}")

    assert await asyncio.gather(*map(work, ITEMS)) == ["of a", "of b", "of c"]
    await ledger.reach("done")


@pytest.mark.parametrize("old_host", ["first", "second"])
async def test_a_host_of_the_last_release(stage: Stage, last_release: LastRelease, old_host: str) -> None:
    run_id = await stage.ask()
    if old_host == "first":
        await last_release.kill_at(in_order, run_id, "done")
        await stage.take(in_order, run_id)
    else:
        await stage.kill_at(in_order, run_id, "done")
        assert await last_release.take(in_order, run_id) == "completed"
    assert effects() == [*ITEMS]


async def test_a_run_of_level_18(own_stage: Stage) -> None:
    await own_stage.take(in_order, await load_old_chat(own_stage, "18-shared-name"))
    assert effects() == []
