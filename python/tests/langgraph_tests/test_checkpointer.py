"""The checkpointer must behave as LangGraph's own InMemorySaver does."""

import copy
import random
from typing import Any

import graphs
import pytest
from langgraph.checkpoint.base import empty_checkpoint
from langgraph.checkpoint.memory import InMemorySaver
from whole_states import write_whole_states

import ledger
import runlog
from runlog.langgraph import checkpointer
from seeds import seeds
from stage import INTERRUPTED, Stage

THREADS, NAMESPACES = ["t1", "t2"], ["", "child:1"]
VALUES = [None, 0, "text", b"\xff", [1, {"a": [2]}], {"big": "x" * 5000}]


def config(thread: str, namespace: str | None, id: str | None = None) -> Any:
    members = {"thread_id": thread, "checkpoint_ns": namespace, "checkpoint_id": id}
    return {"configurable": {name: value for name, value in members.items() if value is not None}}


def comparable(saved: Any) -> Any:
    """LangGraph's versions order writes differently. Only the order of a task's writes to one channel counts."""
    return saved and saved._replace(pending_writes=sorted(saved.pending_writes, key=lambda write: write[:2]))


async def listed(saver: Any, wanted: Any, **query: Any) -> list[Any]:
    return [comparable(one) async for one in saver.alist(wanted, **query)]


async def change(chance: random.Random, savers: list[Any], version: int, *, begins_turn: bool = False) -> None:
    """Makes the same random change in all savers."""
    thread, namespace = chance.choice(THREADS), "" if begins_turn else chance.choice(NAMESPACES)
    parent = chance.choice(await listed(savers[0], config(thread, namespace)) or [None])
    if not begins_turn and chance.random() < 0.03:
        method, arguments = "adelete_thread", [thread]
    elif not begins_turn and parent and chance.random() < 0.5:
        channels = chance.choices(["a", "b", "__error__", "__interrupt__", "__resume__"], k=chance.randint(1, 3))
        channels.sort(key=lambda channel: channel.startswith("__"))  # a gap in the indexes has no defined order
        writes = [(channel, chance.choice(VALUES)) for channel in channels]
        method, arguments = "aput_writes", [parent.config, writes, chance.choice(["task1", "task2"]), "path"]
    else:
        old = parent.checkpoint if parent else empty_checkpoint()
        new_versions = dict.fromkeys(chance.sample("abc", chance.randint(0, 3)), version)
        values = {name: value for name, value in old["channel_values"].items() if name not in new_versions}
        values |= {name: chance.choice(VALUES) for name in new_versions if chance.random() < 0.8}
        versions = old["channel_versions"] | new_versions
        checkpoint = {**empty_checkpoint(), "channel_values": values, "channel_versions": versions}
        metadata = {
            "source": "input" if begins_turn else chance.choice(["input", "loop"]),
            "step": version % 3,
            "parents": {},
        }
        where = {**(parent.config if parent else config(thread, namespace)), "metadata": {"user": "u"}}
        method, arguments = "aput", [where, checkpoint, metadata, new_versions]
    expected, got = [await getattr(saver, method)(*arguments) for saver in savers]
    assert got == expected


async def compare(chance: random.Random, savers: list[Any]) -> None:
    thread, namespace = chance.choice(THREADS), chance.choice(NAMESPACES)
    ids = [one.checkpoint["id"] async for one in savers[0].alist(None)]
    id, before = chance.choice([None, None, "unknown", *ids[:3]]), chance.choice([None, chance.choice(ids or [None])])
    expected, got = [comparable(await saver.aget_tuple(config(thread, namespace, id))) for saver in savers]
    assert got == expected
    query = {
        "filter": chance.choice([None, {"source": "loop"}, {"source": "input", "step": 1}, {"user": "u"}]),
        "before": before and config(thread, namespace, before),
        "limit": chance.choice([None, 0, 1, 3]),
    }
    expected, got = [await listed(saver, config(thread, namespace, id), **query) for saver in savers]
    assert got == expected
    for wanted in (None, config(thread, None)):
        expected, got = [await listed(saver, wanted) for saver in savers]
        assert {one.checkpoint["id"]: one for one in got} == {one.checkpoint["id"]: one for one in expected}


@pytest.mark.parametrize("seed", seeds(3))
async def test_random_operations_in_several_runs(stage: Stage, seed: int) -> None:
    chance, model, versions = random.Random(seed), InMemorySaver(), iter(range(1, 1000))

    async def agent(run: runlog.Run) -> None:
        savers = [model, await checkpointer(run)]
        for _ in range(25):
            await compare(chance, savers)
            await change(chance, savers, next(versions))

    for _ in range(3):
        await stage.turn(agent)


@pytest.mark.parametrize("seed", seeds(3))
async def test_random_operations_across_whole_states(stage: Stage, seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    write_whole_states(monkeypatch, every=1 + seed % 3)
    chance, model, versions = random.Random(seed), InMemorySaver(), iter(range(1, 1000))

    async def agent(run: runlog.Run) -> None:
        savers = [model, await checkpointer(run)]
        for number in range(5):
            if chance.random() < 0.3:  # this reads the earlier checkpoints
                await compare(chance, savers)
            await change(chance, savers, next(versions), begins_turn=number == 0)

    for _ in range(15):
        await stage.turn(agent)


async def test_the_clock_of_a_new_host_may_be_behind(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        saver, earlier, later = await checkpointer(run), empty_checkpoint(), empty_checkpoint()
        await saver.aput(await saver.aput(config("t", ""), later, {}, {}), earlier, {}, {})
        assert (await saver.aget_tuple(config("t", ""))).checkpoint == earlier

    await stage.turn(agent)


async def test_history_and_update_state(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        graph = graphs.chat().builder.compile(checkpointer=await checkpointer(run))
        thread = {"configurable": {"thread_id": run.thread_id}}
        assert [len(state.values["messages"]) async for state in graph.aget_state_history(thread)] == [2, 1, 0]
        await graph.aupdate_state(thread, {"messages": [("user", "a note")]})
        with pytest.raises(RuntimeError, match="async methods"):
            graph.get_state(thread)

    await stage.turn(graphs.agent)
    await stage.turn(agent, {})
    assert (await stage.turn(graphs.agent, "next")).result["messages"][2].text == "a note"


@pytest.mark.parametrize("copy_of", [copy.copy, copy.deepcopy])
async def test_a_copy_of_the_checkpointer_writes_to_the_run(stage: Stage, copy_of: Any) -> None:
    checkpoint = empty_checkpoint()

    async def write(run: runlog.Run) -> None:
        await copy_of(await checkpointer(run)).aput(config("t", ""), checkpoint, {}, {})

    async def read(run: runlog.Run) -> Any:
        return (await (await checkpointer(run)).aget_tuple(config("t", ""))).checkpoint

    await stage.turn(write)
    assert (await stage.turn(read)).result == checkpoint


@pytest.mark.parametrize("copy_of", [copy.copy, copy.deepcopy])
async def test_a_copy_of_a_tool_node_protects_its_tools(stage: Stage, copy_of: Any) -> None:
    agent = graphs.runs(graphs.chat(tools=copy_of(graphs.tool_node(graphs.TOOLS))))
    with ledger.holding(["pay"]):
        await stage.release_at(agent, run_id := await stage.ask("!pay"), "pay")
    await stage.take(agent, run_id)
    assert (ledger.entries("pay"), await stage.contents("tool")) == (["pay"], [INTERRUPTED])
