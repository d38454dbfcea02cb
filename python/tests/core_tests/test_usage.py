"""The way of usage records into the log, and `run.usage`."""

import asyncio
import threading
from typing import Any

import pytest

import ledger
import runlog
from last_release import LastRelease
from old_chat import load_old_chat
from proxy import proxy
from stage import Stage, until

TOKENS: dict[str, Any] = {"model": "m", "inputTokens": 10, "outputTokens": 2}
COUNTS = {"inputTokens": 10, "outputTokens": 2, "totalTokens": 12}


async def test_the_end_of_a_run_has_only_the_fields_of_ag_ui(stage: Stage) -> None:
    entry = TOKENS | {"requestedModel": "auto", "tier": "flex", "region": "us", "webSearches": 2}
    run_id = (await stage.turn(lambda run: run.step("model", lambda step: step.usage(entry)))).run_id
    assert [one["usage"] for one in stage.cluster.step_records(run_id) if "usage" in one] == [[entry]]
    assert (await stage.events(run_id, "RUN_FINISHED"))[0]["usage"] == [TOKENS]


@pytest.mark.parametrize(
    ("report", "model"),
    [
        *((TOKENS | {"inputTokens": count}, "m") for count in ("10", 1.5, -1)),
        ({"model": "m", "input_tokens": 10}, "m"),
        (TOKENS | {"model": 7}, None),
        (object(), None),
    ],
)
async def test_an_invalid_report_makes_the_sums_incomplete(stage: Stage, report: Any, model: str | None) -> None:
    def call(step: runlog.Step) -> None:
        with pytest.raises((ValueError, TypeError, AttributeError)):
            step.usage(report)

    run_id = (await stage.turn(lambda run: run.step("model", call))).run_id
    gaps = stage.cluster.get(f"/v1/runs/{run_id}/usage")["own"]["gaps"]
    assert [(gap.get("model"), gap["reason"]) for gap in gaps] == [(model, "no_counts")]


async def counts_twice(run: runlog.Run) -> None:
    entry = TOKENS | {"requestedModel": "auto", "tier": "flex", "webSearches": 2}
    await run.step("first", lambda step: step.usage(entry))
    await run.usage("budget")
    await ledger.reach("counted")
    await run.step("second", lambda step: step.usage(TOKENS))


async def test_a_host_of_the_last_release_continues_after_usage_records(
    stage: Stage, last_release: LastRelease
) -> None:
    await stage.kill_at(counts_twice, run_id := await stage.ask(), "counted")
    assert await last_release.take(counts_twice, run_id) == "completed"
    assert stage.cluster.get(f"/v1/runs/{run_id}/usage")["own"]["inputTokens"] == 20
    assert (await stage.events(run_id, "RUN_FINISHED"))[0]["usage"][0]["inputTokens"] == 20


async def test_both_calls_count_in_a_run_that_a_host_of_level_18_has_taken_over(own_stage: Stage) -> None:
    run_id = await load_old_chat(own_stage, "18-usage-after-a-takeover")
    assert own_stage.cluster.get(f"/v1/runs/{run_id}/usage")["own"]["inputTokens"] == 20
    assert (await own_stage.events(run_id, "RUN_FINISHED"))[0]["usage"][0]["inputTokens"] == 20


async def test_the_usage_so_far_has_unstored_calls_and_says_what_it_lacks(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("runlog._lease._append_sender._DEFER_TIME", 600)

    async def agent(run: runlog.Run) -> Any:
        async def calls(step: runlog.Step) -> Any:
            step.usage(TOKENS)
            before = await run.usage("before")
            step.usage({"provider": "p", "model": "m", "inputTokens": 5})
            return [before, await run.usage("after")]

        return await run.step("calls", calls)

    before, after = (await stage.twice(agent)).result
    assert before == COUNTS | {"cachedInputTokens": 0, "complete": True, "gaps": []}
    assert (after["totalTokens"], after["complete"]) == (17, False)
    assert [(gap["model"], gap["reason"]) for gap in after["gaps"]] == [("p/m", "no_counts")]


async def test_the_usage_so_far_of_an_older_run_is_not_known_to_be_complete(stage: Stage) -> None:
    stored = COUNTS | {"cachedInputTokens": 0}

    async def old(run: runlog.Run) -> None:
        await run.step("budget", lambda _: stored)
        run._execution.held_run.release("a deploy")

    await stage.take(old, run_id := await stage.ask(), "released")
    assert (await stage.take(lambda run: run.usage("budget"), run_id)).result == stored | {
        "complete": False,
        "gaps": [],
    }


async def test_a_record_after_the_last_text_waits_for_the_outcome(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("runlog._lease._append_sender._DEFER_TIME", 600)
    appends: list[str] = []
    has_counted = threading.Event()

    def hold_append(method: str, path: str) -> None:
        if method == "POST" and path.endswith("/events"):
            appends.append(path)
            has_counted.wait()

    async def model(step: runlog.Step) -> None:
        step.text("Hi")
        await until(lambda: appends)
        step.usage(TOKENS)
        has_counted.set()
        await until(lambda: not step._work.writer._queue.oldest.is_sealed)  # the text is stored

    with proxy(stage.cluster.urls[0], hold_append) as url:
        async with runlog.Client([url]) as log:
            recording = log.record(lambda run: run.step("model", model), run_id=await stage.ask())
            outcome = await asyncio.wait_for(recording, 60)
    assert outcome.status == "completed"
    assert len(appends) == 3  # the text, the outcome, and the end of the run
