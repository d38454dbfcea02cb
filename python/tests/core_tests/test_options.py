"""No option is ignored in silence."""

import asyncio
from typing import Any

import pytest

import runlog
from stage import Stage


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
    await refused("It has run_id, force$", log.retry, "r", color="red")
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


def test_mocks_know_the_methods_that_are_async() -> None:
    assert asyncio.iscoroutinefunction(runlog.Client.ask)
    assert not asyncio.iscoroutinefunction(runlog.Client.tail)
