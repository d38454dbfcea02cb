"""No option is ignored in silence."""

from datetime import UTC, datetime
from typing import Any
from unittest import mock

import pytest

import runlog
from proxy import proxy
from stage import Stage, until


async def refused(advice: str, fn: Any, *arguments: Any, **options: Any) -> None:
    with pytest.raises(TypeError, match=advice):
        await fn(*arguments, **options)


async def test_an_error_names_the_option_that_was_meant(stage: Stage) -> None:
    log = stage.log
    await refused("Use key$", log.ask, {}, idempotency_key="k")
    await refused("Use thread_id$", log.ask, {}, threadId="t")
    await refused("Use start_at$", log.ask, {}, delay_ms=5)
    await refused("Use priority$", log.ask, {}, priorty="high")
    await refused("Use max$", log.ask, {}, limit={"key": "k", "concurrency": 1})
    await refused("Use agent$", log.serve, print, name="support")
    await refused("It has run_id, force, from_step, retry_kept$", log.retry, "r", color="red")
    await refused("True or False", log.retry, "r", force="false")
    await refused("Use lease, in seconds$", runlog.Client, stage.cluster.urls, lease_ms=5000)
    await refused("Use thread$", log.ticket, [{"may": ["read"], "thread_id": "t"}])
    await refused("Use onBusy$", log.ticket, [{"may": ["create"], "runs": {"on_busy": "reject"}}])
    await refused("would not restrict", log.ticket, [{"may": ["create"], "runs": {"agent": None}}])

    async def agent(run: runlog.Run) -> None:
        await refused("Use repeat=False$", run.step, "charge", pytest.fail, no_repeat=True)
        await refused("True or False", run.step, "charge", pytest.fail, repeat="false")
        await refused("Use attempts$", run.step, "charge", pytest.fail, retry={"max_attempts": 2})
        await refused("Use timeout, in seconds$", run.tool, "c", pytest.fail, timeoutMs=5)
        await refused("must be a datetime", run.interrupt, "ok", expires_at="31.01.2020")
        with pytest.raises(runlog.StepFailed, match=r"Use inputTokens$"):
            await run.step("model", lambda step: step.usage({"input_tokens": 5}))

    await stage.turn(agent)


@pytest.mark.parametrize("name", ["prefix", "thread_prefix", "thread_id"])
async def test_none_does_not_select_everything(stage: Stage, name: str) -> None:
    log, options = stage.log, {name: None}

    async def first(method: Any) -> None:
        await anext(method(**options))

    for method in (log.threads, log.runs, log.interrupts, log.schedules, log.changes, log.sync):
        await refused(f"{name} is None|has no option", first, method)
    await refused(f"{name} is None", log.search, "word", **options)
    await refused(f"{name} is None", log.stats, **options)


async def test_a_value_that_would_count_as_another_one_is_rejected(stage: Stage) -> None:
    with pytest.raises(ValueError, match="the key of ask is empty"):
        await stage.log.ask({}, thread_id=stage.thread_id, key="")
    with pytest.raises(TypeError, match=r"new_branch of Client\.ask must be True or False"):
        await stage.log.ask({}, thread_id=stage.thread_id, new_branch="false")
    assert [run async for run in stage.log.runs(thread_id=stage.thread_id)] == []


async def test_a_datetime_from_long_ago_is_no_duration(stage: Stage) -> None:
    long_ago = datetime(1970, 1, 2, tzinfo=UTC)
    run_id = await stage.log.ask({}, thread_id=stage.thread_id, start_at=long_ago)
    assert [run["runId"] async for run in stage.log.runs(thread_id=stage.thread_id, since=long_ago)] == [run_id]


async def test_each_request_has_the_current_headers(stage: Stage) -> None:
    headers, seen = {"X-Token": "old"}, []

    async def agent(run: runlog.Run) -> None:
        for token in ("old", "new"):
            headers["X-Token"] = token
            await until(lambda token=token: ("/v1/leases", token) in seen)

    with proxy(stage.cluster.urls[0], lambda *_: None, lambda path, sent: seen.append((path, sent["X-Token"]))) as url:
        async with runlog.Client(url, headers=headers, lease=1) as log:
            assert (await log.record(agent)).status == "completed"
    assert {token for _, token in seen} == {"old", "new"}
    for wrong in ({"X-Token": "a\nb"}, {"X-Token": 1}, {"authorization": "Basic a"}):
        with pytest.raises(ValueError, match="header"):
            runlog.Client(url, access="rlk_1", headers=wrong)


@pytest.mark.short
def test_mocks_know_the_methods_that_are_async() -> None:
    log = mock.create_autospec(runlog.Client, instance=True)
    assert isinstance(log.ask, mock.AsyncMock)
    assert not isinstance(log.tail, mock.AsyncMock)
