"""A host warns once of mistakes that do harm only after a crash."""

import asyncio
import threading
import uuid
from collections.abc import Callable
from dataclasses import dataclass

import pydantic
import pytest

import runlog
from cluster import Cluster


@pytest.fixture
def warnings(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> Callable[[], list[str]]:
    monkeypatch.setattr("runlog._warnings._warned", set())
    return lambda: [one.getMessage() for one in caplog.records if one.module == "_warnings"]


async def test_a_thread_outlasts_its_timeout(log: runlog.Client, warnings: Callable[[], list[str]]) -> None:
    over = threading.Event()
    await log.record(lambda run: run.step("hangs", lambda _: over.wait(), timeout=0.01))
    over.set()
    assert warnings() == ["the step hangs#1 has timed out, but its thread goes on and can still have its effect"]


async def test_an_interrupt_names_a_call_that_was_not_made(
    log: runlog.Client, warnings: Callable[[], list[str]]
) -> None:
    thread = uuid.uuid4().hex

    async def ask(about: str, *, calls: bool = False) -> None:
        async def agent(run: runlog.Run) -> None:
            run.interrupt("q", tool_call_id=about)
            if calls:
                await run.step("model", lambda step: step.tool_call(about, "refund", {}))

        assert (await log.record(agent, thread_id=thread)).status == "waiting"

    await ask("made", calls=True)
    await ask("made")
    assert warnings() == []
    await ask("other")
    await ask("third")
    assert ["the tool call other," in text for text in warnings()] == [True]


@dataclass
class Reply:
    words: list[str]

    def __post_init__(self) -> None:
        self.text = " ".join(self.words)


class Report(pydantic.BaseModel):
    _text: str = ""
    _unchanged: int = 0


async def test_a_result_loses_attributes(log: runlog.Client, warnings: Callable[[], list[str]]) -> None:
    report = Report()
    report._text = "Hi"

    async def agent(run: runlog.Run) -> None:
        await run.step("empty", lambda _: Report())
        for _ in range(2):
            await run.step("ask", lambda _: [Reply(["Hi"]), report])

    assert (await log.record(agent)).status == "completed"
    [warning] = warnings()
    assert "step ask#1 loses these attributes, because only fields are stored: Reply.text, Report._text. " in warning


async def test_a_shared_name_comes_earlier_than_its_record(cluster: Cluster) -> None:
    async def in_row(run: runlog.Run) -> None:
        for _ in range(2):
            await run.step("search", lambda _: None)
        recording.cancel()
        await asyncio.Event().wait()

    async def parallel(run: runlog.Run) -> None:
        await asyncio.gather(*(run.step("search", lambda _: None) for _ in range(2)))

    async with runlog.Client(cluster.urls, tenant=uuid.uuid4().hex) as log:
        run_id = await log.ask({})
        recording = asyncio.create_task(log.record(in_row, run_id=run_id))
        await asyncio.wait([recording])
        assert [(one.run_id, one.step) for one in (await log.check(parallel)).reordered] == [(run_id, "search#2")]
        assert (await log.record(parallel, run_id=run_id, wait=60)).status == "completed"
