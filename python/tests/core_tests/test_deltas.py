"""The deltas of a step that wait for the same append become one event."""

import asyncio
import itertools
import random
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

import runlog
from runlog._cluster._append_batching import AppendBatcher
from stage import Stage, until


async def deltas_of(stage: Stage, agent: Any) -> list[str]:
    outcome = await stage.log.record(agent)
    assert outcome.status == "completed"
    return [event["delta"] for event in await stage.events(outcome.run_id) if "delta" in event]


def before_each_append(monkeypatch: pytest.MonkeyPatch, observe: Callable[[bytes], object]) -> None:
    send = AppendBatcher.send

    async def observed(appends: AppendBatcher, run_id: str, head: Any, events: bytes, **options: Any) -> Any:
        observe(events)
        return await send(appends, run_id, head, events, **options)

    monkeypatch.setattr(AppendBatcher, "send", observed)


async def test_text_during_an_append_joins_the_next_one(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    async def model(step: runlog.Step) -> None:
        sent = asyncio.Event()
        before_each_append(monkeypatch, lambda events: b"first" in events and sent.set())
        step.text("first")
        await sent.wait()
        for delta in ["\ud83d", "\ude80", '"}', "\\", "é"]:
            step.text(delta)

    assert await deltas_of(stage, lambda run: run.step("model", model)) == ["first", '🚀"}\\é']


async def test_the_messages_of_a_step_and_other_events_keep_their_order(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        async def model(step: runlog.Step) -> None:
            async def inner(_: runlog.Step) -> None:
                step.text("H")

            for letter in "abCDefG":
                (step.text if letter.isupper() else step.reasoning)(letter)
            await run.step("inner", inner)

        await run.step("model", model)

    assert await deltas_of(stage, agent) == ["ab", "CD", "ef", "G", "H"]


async def test_the_text_of_each_parallel_step_is_joined(stage: Stage) -> None:
    steps, spoken = [], asyncio.Event()

    async def model(step: runlog.Step) -> None:
        steps.append(step)
        if len(steps) == 2:
            for text in ["a", "1", "2", "3"]:
                for each in steps:
                    each.text(text)
            spoken.set()
        await spoken.wait()

    deltas = await deltas_of(stage, lambda run: asyncio.gather(run.step("a", model), run.step("b", model)))
    assert deltas == ["a", "a123", "123"]


async def test_long_texts_stay_within_the_limits_of_proxies(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    rng, sizes = random.Random(56), []
    parts = ["\x01é🚀" * rng.randrange(100) for _ in range(3000)]
    before_each_append(monkeypatch, lambda events: sizes.append(len(events)))

    async def model(step: runlog.Step) -> None:
        for part in parts:
            step.text(part)

    deltas = await deltas_of(stage, lambda run: run.step("model", model))
    assert "".join(deltas) == "".join(parts)
    assert len(deltas) < 50
    assert max(map(len, deltas)) < 100_000
    assert max(sizes) < 1_000_000


async def test_a_defect_in_an_append_releases_the_run(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    before_each_append(monkeypatch, lambda _: 1 / 0)
    outcome = await asyncio.wait_for(stage.log.record(lambda run: run.step("model", lambda _: 1)), 60)
    assert outcome.status == "released"
    assert outcome.error
    assert isinstance(outcome.error.__cause__, ZeroDivisionError)


@pytest.mark.parametrize(("pause", "expected"), [(0.001, ["a", "bc"]), (0.03, ["a", "b", "c"])])
async def test_only_fast_tokens_wait_for_more(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, pause: float, expected: list[str]
) -> None:
    clock = itertools.count(step=pause)
    monkeypatch.setattr("runlog._lease._live_message.time", SimpleNamespace(monotonic=lambda: next(clock)))
    monkeypatch.setattr("runlog._lease._append_sender._DEFER_TIME", 600)

    async def model(step: runlog.Step) -> None:
        run_id = runlog.current_run().run_id
        for token in "abc":
            step.text(token)
            events = await stage.events(run_id, "TEXT_MESSAGE_CONTENT")  # meanwhile, an append could begin
            while token in expected and token not in [event["delta"] for event in events]:
                events = await stage.events(run_id, "TEXT_MESSAGE_CONTENT")

    assert await deltas_of(stage, lambda run: run.step("model", model)) == expected


async def test_a_fast_token_is_sent_if_nothing_follows(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("runlog._lease._live_message._FAST_TOKEN_TIME", 600)

    async def model(step: runlog.Step) -> None:
        path = f"/v1/runs/{runlog.current_run().run_id}/transcript"
        step.text("a")
        await until(lambda: stage.contents("assistant"))
        step.text("b")
        await until(lambda: stage.cluster.get(path)["messages"][-1]["content"] == "ab")

    await stage.turn(lambda run: run.step("model", model))
    assert await stage.contents("assistant") == ["ab"]
