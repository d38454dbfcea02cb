"""`run.recall` gives a run what the earlier runs of its branch have saved."""

import asyncio
import json
import random
from collections.abc import Callable
from typing import Any

import pytest

import ledger
import runlog
from readers import SECRET, places_with_secret
from seeds import seeds
from stage import Stage, resume_input, until


def saving(change: Callable[[list[Any]], list[Any]], **options: Any) -> Any:
    """Returns an agent that changes the list, and returns the one with which it has begun."""

    async def agent(run: runlog.Run) -> list[Any]:
        saved = await run.recall("chat", **options)
        saved.save(change([*saved.items]))
        await run.step("reply", lambda _: None)
        return saved.items

    return agent


def adding(item: Any, **options: Any) -> Any:
    return saving(lambda items: [*items, item], **options)


async def items_of_next_turn(stage: Stage, **options: Any) -> list[Any]:
    return (await stage.turn(saving(list, **options))).result


def cool(stage: Stage) -> Stage:
    """Returns a stage for the same thread, whose host has read nothing yet."""
    other = Stage(stage.cluster, runlog.Client(stage.cluster.urls))
    other.thread_id = stage.thread_id
    return other


@pytest.mark.parametrize("seed", seeds(4))
async def test_each_branch_has_its_own_last_save(stage: Stage, seed: int) -> None:
    chance, lists = random.Random(seed), {}
    values = [None, 1, 1.0, True, "\ud83d", "a\nb", 12345678901234567890, {"b": 1, "a": [2]}]

    def change(items: list[Any]) -> list[Any]:
        for _ in range(chance.randint(0, 3)):
            at = chance.randint(0, len(items))
            items[at : at + chance.randint(0, 2)] = chance.choices(values + items, k=chance.randint(0, 3))
        return items

    async def agent(run: runlog.Run) -> str:
        saved = await run.recall("chat")
        began_with = lists[run.run_id] = json.dumps(saved.items)
        for _ in range(chance.randint(0, 3)):
            lists[run.run_id] = json.dumps(items := change(json.loads(lists[run.run_id])))
            await run.step("save", lambda _, items=items: saved.save(items)) if chance.random() < 0.5 else saved.save(
                items
            )
        return began_with

    for _ in range(20):
        parent = chance.choice([*lists][-3:]) if lists and chance.random() < 0.9 else None
        run_id = await stage.ask(**{"parent_run_id": parent} if parent else {"new_branch": True})
        assert (await stage.take(agent, run_id)).result == lists.get(parent, "[]")


async def test_readers_never_see_it(stage: Stage) -> None:
    await stage.turn(adding(SECRET))
    assert (await items_of_next_turn(stage), await places_with_secret(stage)) == ([SECRET], [])


async def test_a_late_turn_stores_and_reads_as_much_as_an_early_one(stage: Stage, monkeypatch: Any) -> None:
    read, sizes = type(stage.log._nodes).read, []

    async def measured(self: Any, path: str, *arguments: Any, **options: Any) -> Any:
        response = await read(self, path, *arguments, **options)
        if path.endswith("/private-list"):
            sizes.append(len(json.dumps(response)))
        return response

    monkeypatch.setattr(type(stage.log._nodes), "read", measured)
    stored = []
    for turn in range(60):  # the first item changes, too, as a dynamic system prompt does
        outcome = await stage.turn(saving(lambda items, n=turn: [f"{n:1000}", *items[1:], f"{-n:1000}"]))
        records = stage.cluster.step_records(outcome.run_id)
        stored.append(sum(len(json.dumps(record)) for record in records if "list" in record))
    assert (stored[59], sizes[59]) == (stored[20], sizes[20])
    assert 2000 < stored[59] < 3000
    async with (cold := cool(stage)).log:
        assert len(await items_of_next_turn(cold)) == 61
    assert 61_000 < sizes[-1] < 62_000


async def test_a_save_in_a_step_counts_only_with_its_result(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        saved = await run.recall("chat")
        await run.step("good", lambda _: saved.save(["good"]))
        await run.step("bad", lambda _: (saved.save(["bad"]), 1 / 0))

    await stage.turn(agent, status="failed")
    assert await items_of_next_turn(stage) == ["good"]


async def saves_at_last(run: runlog.Run) -> None:
    saved = await run.recall("chat")
    try:
        await run.step("work", lambda _: ledger.reach("work"))
        raise ValueError("broken")
    finally:
        saved.save([*saved.items, "last"])


async def test_a_save_can_follow_a_stop_or_a_failure(stage: Stage) -> None:
    await stage.stop_at(saves_at_last, await stage.ask(), "work")
    await stage.turn(saves_at_last, status="failed")
    assert await items_of_next_turn(stage) == ["last", "last"]


async def test_a_host_that_gives_the_run_up_saves_nothing_more(stage: Stage) -> None:
    with ledger.holding(["work"]):
        await stage.release_at(saves_at_last, run_id := await stage.ask(), "work")
    await stage.log.cancel(run_id)
    await stage.status(run_id)
    assert await items_of_next_turn(stage) == []


async def saves_twice(run: runlog.Run) -> list[Any]:
    saved = await run.recall("chat")
    saved.save([*saved.items, "outside"])
    await run.step("inside", lambda _: saved.save([*saved.items, "inside"]))
    await run.step("breaks", lambda _: 1 / len(ledger.entries("mended")))
    return saved.items


async def test_a_replay_gets_the_same_list_and_undoes_no_save(stage: Stage) -> None:
    await stage.turn(adding("first"))
    failed = await stage.turn(saves_twice, status="failed")
    ledger.note("mended")
    assert (await stage.take(saves_twice, await stage.log.retry(failed.run_id))).result == ["first"]
    assert (await stage.twice(saves_twice)).result == ["first", "inside"]
    assert await items_of_next_turn(stage) == ["first", "inside", "inside"]


@pytest.mark.parametrize("saves_in_step", [False, True])
@pytest.mark.parametrize("is_retried", [False, True])
async def test_the_same_decision_again_counts_a_kept_step_once(
    stage: Stage, saves_in_step: bool, is_retried: bool
) -> None:
    async def agent(run: runlog.Run) -> None:
        saved = await run.recall("chat")
        if "resume" not in run.input:
            saved.save(["asked"])
            return run.interrupt("ok", expects="approval")
        if saves_in_step:
            saved.save([*saved.items, "paying"])  # its repetition must not undo the save of the kept step
            await run.step("pay", lambda _: saved.save([*saved.items, "paid"]))
        else:
            saved.save([*saved.items, await run.step("pay", lambda _: "paid")])
        await run.step("mail", lambda _: 1 / len(ledger.entries("mended")))
        return ledger.note(f"began with {saved.items}")

    await stage.turn(agent, status="waiting")
    yes = resume_input(*await stage.interrupts(), {"approved": True})
    await stage.turn(agent, yes, "failed")
    if is_retried:
        failed = await stage.turn(agent, yes, "failed")
    ledger.note("mended")
    await stage.take(agent, await (stage.log.retry(failed.run_id) if is_retried else stage.ask(yes)))
    assert (ledger.entries("began"), await items_of_next_turn(stage)) == (["began with ['asked']"], ["asked", "paid"])


async def test_a_last_save_after_the_same_decision_replaces_that_of_the_failed_run(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        saved, state = await run.recall("chat"), "failed"
        if "resume" not in run.input:
            return run.interrupt("ok", expects="approval")

        async def order(_: runlog.Step) -> None:
            await run.step("pay", lambda _: None)

        try:
            await run.step("order", order)
            await run.step("mail", lambda _: 1 / len(ledger.entries("mended")))
            state = "done"
        finally:
            saved.save([state])

    await stage.turn(agent, status="waiting")
    await stage.turn(agent, yes := resume_input(*await stage.interrupts(), {"approved": True}), "failed")
    ledger.note("mended")
    await stage.turn(agent, yes)
    assert await items_of_next_turn(stage) == ["done"]


async def test_a_new_host_makes_the_save_that_the_first_has_not_reached(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        saved = await run.recall("chat")

        async def saves() -> None:
            await run.step("a", lambda _: None)
            if run.epoch > 1:
                saved.save(["a"])

        await asyncio.gather(saves(), run.step("b", lambda _: None))
        await ledger.reach(f"end {run.epoch}")

    with ledger.holding(["end 1"]):
        await stage.release_at(agent, run_id := await stage.ask(), "end 1")
    await stage.take(agent, run_id)
    assert await items_of_next_turn(stage) == ["a"]


@pytest.mark.parametrize("is_cold", [False, True])
async def test_a_deletion_raises_unless_a_partial_list_is_accepted(stage: Stage, is_cold: bool) -> None:
    runs = [(await stage.turn(adding(item))).run_id for item in (1, SECRET, 3)]
    stage.cluster.http.delete(f"/v1/runs/{runs[1]}").raise_for_status()
    async with (cold := cool(stage)).log:
        host = cold if is_cold else stage
        assert (await host.turn(adding(4), status="failed")).error.code == "run_deleted"
        assert (await host.twice(adding(4, partial=True))).result == [3]
        assert await items_of_next_turn(host) == [3, 4]


async def test_the_deletion_of_the_last_turn_undoes_its_save(stage: Stage) -> None:
    runs = [(await stage.turn(adding(item))).run_id for item in (1, SECRET)]
    stage.cluster.http.delete(f"/v1/runs/{runs[1]}").raise_for_status()
    assert await items_of_next_turn(stage) == [1]


async def test_a_turn_after_a_deleted_parent_raises(stage: Stage) -> None:
    first = await stage.turn(adding(1))
    await stage.take(lambda _: asyncio.sleep(0), await stage.ask(parent_run_id=first.run_id))
    stage.cluster.http.delete(f"/v1/runs/{first.run_id}").raise_for_status()
    assert (await stage.turn(adding(2), status="failed")).error.code == "run_deleted"


async def test_retention_keeps_a_needed_run_until_a_later_one_has_a_copy(stage: Stage) -> None:
    first, second = [(await stage.turn(adding(item))).run_id for item in (1, 2)]
    stage.cluster.http.patch(f"/v1/runs/{first}", json={"retainMs": 1}).raise_for_status()
    await until(lambda: stage.cluster.get(f"/v1/threads/{stage.thread_id}/records").get("overdueRunIds"))
    assert (await stage.turn(adding(3))).result == [1, 2]
    for run_id in (first, second):
        stage.cluster.http.delete(f"/v1/runs/{run_id}").raise_for_status()
    assert await items_of_next_turn(stage) == [1, 2, 3]


async def test_a_list_can_be_larger_than_an_append(stage: Stage) -> None:
    items = [f"{number}{'x' * 300_000}" for number in range(70)] + ["y" * 3_000_000]

    async def agent(run: runlog.Run) -> None:
        saved = await run.recall("chat")
        await run.step("save", lambda _: saved.save(items))

    await stage.turn(agent)
    async with (cold := cool(stage)).log:
        assert await items_of_next_turn(cold) == items


@pytest.mark.parametrize(
    ("items", "error"),
    [
        ("text", "takes a list"),
        ([object()], "not JSON"),
        (["x" * (17 << 20)], "16 MiB"),
        ([json.loads("[" * 254 + "]" * 254)], "256 levels"),
    ],
    ids=["text", "object", "large", "deep"],
)
async def test_what_cannot_be_stored_raises_and_leaves_the_list(stage: Stage, items: Any, error: str) -> None:
    deepest = json.loads("[" * 253 + "]" * 253)
    await stage.turn(adding(deepest))
    assert error in str((await stage.turn(saving(lambda _: items), status="failed")).error)
    assert await items_of_next_turn(stage) == [deepest]
