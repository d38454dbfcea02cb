"""mypy checks this file, and nothing runs it. Each `type: ignore` is a planted mistake: an unused one is an error."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any

import httpx

import runlog
from runlog.models import bind_to_run, transport_for


@dataclass
class Topic:
    title: str


@dataclass
class Report:
    pages: int


research = runlog.TypedAgent("research", Topic, Report)
notify = runlog.TypedAgent("notify", Topic)
find: runlog.TypedAgent[Topic, Report | None] = runlog.TypedAgent("find", Topic, Report | None)


async def now(step: runlog.Step) -> datetime:
    return datetime.now()


async def researcher(run: runlog.Run[Topic]) -> Report:
    return Report(len(run.input.title) + (await run.step("now", now)).year + await run.step("one", lambda _: 1))


async def talker(run: runlog.Run[Topic]) -> str:
    return run.messages[0]["role"]


async def plain(run: runlog.Run) -> Any:
    await run.defer("tell", Topic(run.input["title"]), agent=notify)
    return (await run.call("child", {"any": 1}, agent="other", metadata={"user": "ana"})).anything


async def correct(log: runlog.Client) -> int:
    await log.serve(researcher, agent=research)
    await log.serve(plain, agent="plain", result=True)
    await log.check(researcher, agent=research)
    await log.schedule("daily", Topic("news"), cron="@daily", agent=research, zone="UTC")
    await log.result(await log.ask({"messages": []}, agent="plain", on_busy="enqueue"))
    run_id = await log.retry(await log.ask(Topic("tides"), agent=research, key="k"))
    return (await log.result(run_id)).pages + (await log.result("id", agent=research)).pages


def show(row: dict[str, Any], rows: list[dict[str, Any]]) -> None: ...


async def with_plain_dicts(log: runlog.Client, run: runlog.Run, pays: bool) -> None:
    """What programs do that know none of the types."""
    show(run.messages[0]["parts"], run.messages)
    run.messages = [*run.messages, {"role": "user"}]
    run.messages.append({"role": "user", "own": 1})
    thread, runs = await log.thread("t"), [one async for one in log.runs()]
    show(thread, thread["messages"] + thread["interrupts"])
    show(thread["activeRun"], thread["runs"])
    show(await log.run("r") or {}, runs)
    print(thread["activeRun"]["lease"]["holder"], runs[0].get("other"), thread["messages"][0]["parts"])
    print((await log.run("r") or {}).get("error"))
    print(await (run.step if pays else run.tool)("a", now))


def model_forms(run: runlog.Run) -> httpx.AsyncBaseTransport:
    bind_to_run(now, run)
    return transport_for(run)


async def mistakes(log: runlog.Client, run: runlog.Run[Topic]) -> None:
    await log.ask({"title": "tides"}, agent=research)  # type: ignore
    await log.ask({}, idempotency_key="k")  # type: ignore
    await log.serve(agent=plain)  # type: ignore
    bind_to_run(now)  # type: ignore
    await log.serve(talker, agent=research)  # type: ignore
    await log.serve(plain, agent=research)  # type: ignore
    await log.schedule("daily", Report(1), cron="@daily", agent=research)  # type: ignore
    print((await log.result(await log.ask(Topic("tides"), agent=research))).page)  # type: ignore
    print((await log.result("id", agent=find)).pages)  # type: ignore
    await run.call("child", Report(1), agent=research)  # type: ignore
    print((await run.call("child", Topic("tides"), agent=research)).title)  # type: ignore
    await run.defer("tell", "tides", agent=notify)  # type: ignore
    print(run.input.topic)  # type: ignore
    print((await run.step("now", now)).upper())  # type: ignore
    print((await run.tool("call", now, repeat=False)).year)  # type: ignore
    await run.step("charge", now, no_repeat=True)  # type: ignore
    print(run.messages[0]["text"])  # type: ignore
    print((await log.thread("t"))["runs"][0]["state"])  # type: ignore
    if found := await log.run("r"):
        print(found["startedAt"].year)  # type: ignore
