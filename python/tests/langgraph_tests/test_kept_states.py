"""A host that has kept the decoded records of a thread gets the same as a host without memory."""

import gc
import random
import secrets
import tracemalloc
from typing import Any

import pytest
from graphs import sequence
from langchain_core.messages import AIMessage
from langgraph.graph import MessagesState
from whole_states import write_whole_states

import runlog
from runlog.langgraph import checkpointer, invoke
from runlog.langgraph._state._record_decoder import kept_decoders_of
from runlog.langgraph._state._record_format import RecordFormat
from stage import Stage


def reply(state: MessagesState) -> dict[str, Any]:
    if state["messages"][-1].text.startswith("fail"):
        raise ValueError("no")
    return {"messages": [AIMessage(f"re: {state['messages'][-1].text}")]}


GRAPH = sequence(reply)


async def texts_of_state(run: runlog.Run) -> list[str]:
    state = await invoke(run, GRAPH)
    texts = [message.text for message in state["messages"]]
    for message in state["messages"]:  # no later turn may see this
        message.content = "changed"
    state["messages"].clear()
    return texts


def chat_of(*questions: str) -> list[str]:
    return [text for question in questions for text in (question, f"re: {question}")]


async def say(stage: Stage, text: str, host: runlog.Client | None = None, **options: Any) -> runlog.Outcome:
    return await (host or stage.log).record(texts_of_state, run_id=await stage.ask(text, **options))


@pytest.fixture
def inflated(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The texts that this process has decoded, and had not just encoded."""
    texts, decode = list[str](), RecordFormat.decode

    def noting(format: RecordFormat, text: str) -> Any:
        if not format._encoded:
            texts.append(text)
        return decode(format, text)

    monkeypatch.setattr(RecordFormat, "decode", noting)
    return texts


@pytest.mark.short
async def test_a_host_decodes_only_the_turns_of_other_hosts(
    stage: Stage, inflated: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("runlog.langgraph._state._state_store.is_due", lambda _: False)
    await say(stage, "a")
    assert (await say(stage, "b")).result == chat_of("a", "b")
    assert inflated == []
    async with runlog.Client(stage.cluster.urls) as other:
        elsewhere = await say(stage, "c", other)
    inflated.clear()
    assert (await say(stage, "d")).result == chat_of("a", "b", "c", "d")
    assert inflated == [record["value"] for record in stage.cluster.step_records(elsewhere.run_id)]


async def test_a_deleted_run_does_not_come_back(stage: Stage) -> None:
    first = await say(stage, "a")
    stage.cluster.http.delete(f"/v1/runs/{(await say(stage, 'secret')).run_id}").raise_for_status()
    assert (await say(stage, "c")).result == chat_of("a", "c")

    async def deletes_first(run: runlog.Run) -> Any:
        stage.cluster.http.delete(f"/v1/runs/{first.run_id}").raise_for_status()
        return await texts_of_state(run)

    assert (await stage.turn(deletes_first, "d", "failed")).error.code == "run_deleted"


async def test_the_same_ids_with_other_records(stage: Stage, own_stage: Stage) -> None:
    """So it is after a restore, and after the ids of a deleted thread are forgotten."""
    own_stage.thread_id = stage.thread_id
    run_id = secrets.token_hex()
    await say(stage, "secret", run_id=run_id)
    await say(own_stage, "a", run_id=run_id)
    old, new = kept_decoders_of(stage.log._nodes), kept_decoders_of(own_stage.log._nodes)
    vars(new).update(vars(old))
    assert (await say(own_stage, "b")).result == chat_of("a", "b")


async def test_the_checkpointer_of_an_ended_run_stays_at_its_turn(stage: Stage) -> None:
    async def keeps_checkpointer(run: runlog.Run) -> Any:
        await texts_of_state(run)
        return GRAPH.copy({"checkpointer": await checkpointer(run)})

    old = (await stage.turn(keeps_checkpointer, "a")).result
    await say(stage, "b")
    state = await old.aget_state({"configurable": {"thread_id": stage.thread_id}})
    assert [message.text for message in state.values["messages"]] == chat_of("a")


@pytest.mark.parametrize("whole_state_every", [0, 2])
async def test_random_turns_on_two_hosts(stage: Stage, whole_state_every: int, monkeypatch: pytest.MonkeyPatch) -> None:
    write_whole_states(monkeypatch, every=whole_state_every)
    chance, chats = random.Random(whole_state_every), dict[str, list[str]]()
    async with runlog.Client(stage.cluster.urls) as other:
        for number in range(25):
            parents = [*chats][-1:] if chance.random() < 0.7 else [*chats]  # an older parent is an edit
            parent = chance.choice(parents) if parents else None
            text = f"{chance.choice(['ask'] * 4 + ['fail'])} {number}"
            outcome = await say(stage, text, chance.choice([stage.log, stage.log, other]), parent_run_id=parent)
            before = chats[parent] if parent else []
            chats[outcome.run_id] = [*before, text] if text.startswith("fail") else before + chat_of(text)
            assert outcome.result == (None if text.startswith("fail") else chats[outcome.run_id])


async def test_the_oldest_threads_are_dropped(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("runlog.langgraph._state._record_decoder._MAX_KEPT_BYTES", 500_000)
    threads = [f"{stage.thread_id}-{number}" for number in range(4)]
    for thread_id, size in zip(threads, [30_000, 30_000, 30_000, 300_000], strict=True):
        await say(stage, secrets.token_hex(size), thread_id=thread_id)
    assert [*kept_decoders_of(stage.log._nodes)._by_thread] == threads[1:3]


@pytest.mark.parametrize("size", [2, 20_000])
async def test_the_estimate_covers_the_memory(stage: Stage, size: int) -> None:
    for _ in range(6):
        await say(stage, secrets.token_hex(size))
    kept = kept_decoders_of(stage.log._nodes)
    kept.take(stage.thread_id, [])

    def traced() -> int:
        gc.collect()
        return tracemalloc.get_traced_memory()[0]

    tracemalloc.start()
    try:
        await say(stage, "last")
        estimate, with_state = kept._bytes, traced()
        kept.take(stage.thread_id, [])
        assert estimate / 4 < with_state - traced() < estimate
    finally:
        tracemalloc.stop()
