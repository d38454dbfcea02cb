"""An unfinished step whose prompt a deploy has changed."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

import pytest
from libraries import Model, Providers

import runlog
from stage import Stage, until

ECHO = {"text": "{question} {n}"}
Work = Callable[[runlog.Run, Model], Awaitable[Any]]


def in_step(model: Model, work: Work) -> Any:
    return lambda run: run.step("job", lambda step: work(run, model.of(step)))


async def hosts(stage: Stage, model: Model, *versions: Work, status: str = "completed") -> runlog.Outcome:
    """Runs one step with each function in turn. All but the last host stop just before the step ends."""
    run_id = await stage.ask()

    async def stops(work: Work, run: runlog.Run, model: Model) -> None:
        await work(run, model)
        recording.cancel()
        await asyncio.Event().wait()

    for work in versions[:-1]:
        recording = asyncio.create_task(stage.log.record(in_step(model, partial(stops, work)), run_id=run_id, wait=60))
        await asyncio.wait([recording])
    with pytest.MonkeyPatch.context() as patch:
        if status == "failed":
            patch.setattr("runlog._records._replay_order.GRACE", 0.1)
        return await stage.take(in_step(model, versions[-1]), run_id, status)


def asks(*prompt: str) -> Work:
    return lambda _, model: model.say(*prompt)


def acts(word: str) -> Work:
    async def work(run: runlog.Run, model: Model) -> str:
        text = await model.say(word)
        return await run.step("send", lambda _: text)

    return work


async def test_a_cancelled_request_is_replaced(stage: Stage, providers: Providers) -> None:
    async def gives_up(_: runlog.Run, model: Model) -> None:
        asking = asyncio.create_task(model.say("old"))
        await until(model.requests)
        asking.cancel()
        await asyncio.wait([asking])

    model = providers.model(ECHO, faults=[{"hang": 0}])
    assert (await hosts(stage, model, gives_up, asks("new"))).result == "new 2"


async def test_unchanged_requests_keep_their_replies(stage: Stage, providers: Providers) -> None:
    async def job(word: str, run: runlog.Run, model: Model) -> list[str]:
        return [await acts("plan")(run, model), await model.say(word), await model.say("title")]

    async def sends(run: runlog.Run, model: Model) -> list[str]:
        texts = await job("new", run, model)
        await run.step("mail", lambda _: None)
        return texts

    outcome = await hosts(stage, providers.model(ECHO), partial(job, "old"), sends, sends)
    assert outcome.result == ["plan 1", "new 4", "title 3"]


@pytest.mark.parametrize("between", [[], [asks("new", "draft")]])
async def test_a_new_draft_gets_no_old_review(stage: Stage, providers: Providers, between: list[Work]) -> None:
    async def job(word: str, _: runlog.Run, model: Model) -> str:
        return await model.say("review", await model.say(word, "draft"))

    model = providers.model({"text": "{question} {system} {n}"})
    outcome = await hosts(stage, model, partial(job, "old"), *between, partial(job, "new"))
    assert outcome.result == "review new draft 3 4"


async def test_parallel_requests_that_cannot_tell_their_replies_apart(stage: Stage, providers: Providers) -> None:
    async def job(word: str, _: runlog.Run, model: Model) -> list[str]:
        return await asyncio.gather(model.say("review", f"{word} kind"), model.say("review", f"{word} harsh"))

    outcome = await hosts(stage, providers.model({"text": "{system} {n}"}), partial(job, "old"), partial(job, "new"))
    assert [text[:-2] for text in outcome.result] == ["new kind", "new harsh"]


@pytest.mark.parametrize(("before", "used"), [([], "old"), (["old"], "new"), (["old", "new"], "old")])
async def test_a_used_reply_binds_later_hosts(stage: Stage, providers: Providers, before: list[str], used: str) -> None:
    model, earlier = providers.model(ECHO), [*map(asks, before), acts(used)]
    assert (await hosts(stage, model, *earlier, acts(used))).result.startswith(used)
    outcome = await hosts(stage, model, *earlier, acts("new" if used == "old" else "old"), status="failed")
    assert "The prompt has changed, and a later step may have used the old reply" in outcome.error.detail
    assert len(model.requests()) == 2 * len({*before, used})


async def test_the_log_knows_a_step_before_it_acts_on_a_reply(stage: Stage, providers: Providers) -> None:
    async def job(run: runlog.Run, model: Model) -> str:
        async def send(_: runlog.Step) -> str:
            return stage.cluster.step_records(run.run_id)[-1]["begin"]

        await model.say()
        return await run.step("send", send)

    assert (await hosts(stage, providers.model(), job)).result == "job#1/send#1"


@pytest.mark.parametrize(("faults", "prompt"), [([{"status": 400}], ["new"]), ([], ["new"]), ([], ["old", "Use JSON"])])
async def test_a_retry_sends_the_repair(
    stage: Stage, providers: Providers, faults: list[Any], prompt: list[str]
) -> None:
    async def parses(_: runlog.Run, model: Model) -> Any:
        return json.loads(await model.say("old"))

    model = providers.model(ECHO, faults=faults)
    failed = await stage.turn(in_step(model, parses), status="failed")
    outcome = await stage.take(in_step(model, asks(*prompt)), await stage.log.retry(failed.run_id))
    assert outcome.result == f"{prompt[0]} 2"
