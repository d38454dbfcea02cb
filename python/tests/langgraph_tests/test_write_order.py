"""A synchronous subgraph stores its writes and its checkpoints from several threads."""

import threading
from typing import Any

import pytest
from graphs import runs, sequence

from runlog.langgraph._state._checkpointer import Saver
from runlog.langgraph._state._write_order import WriteOrder
from stage import Stage


@pytest.fixture(autouse=True)
def _channel() -> None:
    """Ignores RUNLOG_CHANNEL. LangGraph itself waits for the writes of a DeltaChannel."""


def calling(**options: Any) -> Any:
    inner = sequence(lambda _: {"messages": [("ai", "Hi")]})
    return runs(sequence(lambda state: inner.invoke(state, **options)))


async def test_readers_get_a_message_whose_thread_is_slow(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    overtaken = threading.Event()  # the last checkpoint waits, or is stored
    put, put_writes = Saver.put, Saver.put_writes

    class Watched(threading.Condition):
        def wait(self, timeout: float | None = None) -> bool:
            overtaken.set()
            return super().wait(timeout)

    def fast(saver: Saver, config: Any, checkpoint: Any, metadata: Any, versions: Any) -> Any:
        stored = put(saver, config, checkpoint, metadata, versions)
        if metadata["step"] == 1:
            overtaken.set()
        return stored

    def slow(saver: Saver, config: Any, writes: Any, task_id: str, task_path: str = "") -> None:
        if task_path.endswith("node0"):
            overtaken.wait()
        put_writes(saver, config, writes, task_id, task_path)

    order = WriteOrder()
    order._changed = Watched()
    monkeypatch.setattr("runlog.langgraph._state._checkpointer.WriteOrder", lambda: order)
    monkeypatch.setattr(Saver, "put", fast)
    monkeypatch.setattr(Saver, "put_writes", slow)
    await stage.turn(calling())
    assert await stage.contents("assistant") == ["Hi"]


@pytest.mark.parametrize("durability", ["sync", "async", "exit"])
async def test_a_checkpoint_does_not_wait_for_writes_that_cannot_come(stage: Stage, durability: str) -> None:
    outcome = await stage.turn(calling(durability=durability, config={"max_concurrency": 1}))
    assert outcome.result["messages"][-1].text == "Hi"
