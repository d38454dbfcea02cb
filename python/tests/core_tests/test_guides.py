"""Runs each Python example of the guides to steps, queues and approvals."""

import ast
import asyncio
import inspect
import re
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from datetime import datetime, timedelta, timezone
from types import SimpleNamespace
from typing import Any

import pytest

import runlog
from cluster import REPOSITORY

GUIDES = [REPOSITORY / "docs" / "howto" / f"{name}.md" for name in ("steps", "queues", "approvals")]
EXAMPLES = [text for guide in GUIDES for text in re.findall(r"^```python\n(.*?)^```", guide.read_text(), re.M | re.S)]
MESSAGE = {"id": "m1", "role": "user", "content": "Hello"}
ASK = 'on_busy="enqueue"'  # this example is checked with the one that serves its run


class Reader:
    """Runs the examples that have a text. Their threads and agents get a prefix, because tests share a cluster."""

    def __init__(self, log: runlog.Client, text: str, own: str | None = None) -> None:
        [example] = [one for one in EXAMPLES if text in one]
        self.log, self.own = log, own or uuid.uuid4().hex
        self.parts = example.replace("acme:", f"{self.own}:").replace('agent="', f'agent="{self.own}').split("\n\n")
        self.effects: list[Any] = []

    async def follow(self, part: int | None = None, **names: Any) -> dict[str, Any]:
        """Runs the example, or one of its paragraphs, and returns its variables."""
        names |= {"log": self.log, "runlog": runlog, "asyncio": asyncio}
        names |= {"datetime": datetime, "timezone": timezone} | {"timedelta": names.get("timedelta", timedelta)}
        text = "\n\n".join(self.parts) if part is None else self.parts[part]
        result = eval(compile(text, "guide", "exec", flags=ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names)
        if inspect.iscoroutine(result):
            await result
        return names

    async def in_agent(self, part: int | None = None, **names: Any) -> Any:
        """Runs the example as an agent, and returns the outcome of its run."""
        return await self.log.record(lambda run: self.follow(part, run=run, **names), thread_id=self.own)

    def does(self, effect: str, *errors: Exception) -> Callable[[runlog.Step], None]:
        """Returns the function of a step that raises the errors in its first attempts."""

        def perform(step: runlog.Step) -> None:
            self.effects.append(effect)
            if step.attempt <= len(errors):
                raise errors[step.attempt - 1]

        return perform

    @asynccontextmanager
    async def serving(self, name: str, agent: Callable[[runlog.Run], Awaitable[Any]]) -> AsyncIterator[None]:
        """Has a host for a name of the example."""
        host = asyncio.create_task(self.log.serve(agent, agent=self.own + name, result=True))
        try:
            yield
        finally:
            host.cancel()
            await asyncio.wait([host])


class RefusedError(Exception):
    def __init__(self, status: int) -> None:
        self.status = status


async def echo(run: runlog.Run) -> Any:
    return run.input


async def first_agent(reader: Reader) -> None:
    async def ask_model(_: object) -> int:
        return 30

    payments = SimpleNamespace(charge=lambda euros, idempotency_key: reader.effects.append(euros) or "paid")
    names = await reader.follow(ask_model=ask_model, payments=payments)
    outcome = await reader.log.record(names["agent"], thread_id=reader.own)
    assert (outcome.status, reader.effects) == ("completed", [30])


async def timeout(reader: Reader) -> None:
    assert ((await reader.in_agent(search=reader.does("search"))).status, reader.effects) == ("completed", ["search"])


async def errors(reader: Reader) -> None:
    steps = {"charge": reader.does("charge"), "ship": reader.does("ship", KeyError()), "refund": reader.does("refund")}
    outcome = await reader.in_agent(OutOfStock=KeyError, **steps)
    assert (outcome.status, reader.effects) == ("completed", ["charge", "ship", "refund"])


async def cleanup(reader: Reader) -> None:
    assert (await reader.in_agent(order=7, charge=reader.does("charge", KeyError()))).status == "failed"
    [child] = [run async for run in reader.log.runs(agent=reader.own + "refunds")]
    async with reader.serving("refunds", echo):
        assert await reader.log.result(child["runId"]) == {"order": 7}


async def attempts(reader: Reader) -> None:
    outcome = await reader.in_agent(search=reader.does("search", RefusedError(503), RefusedError(400)))
    assert (outcome.status, reader.effects) == ("failed", ["search", "search"])


async def change(reader: Reader) -> None:
    assert ((await reader.in_agent(check_stock=reader.does("check"))).status, reader.effects) == (
        "completed",
        ["check"],
    )


async def ask_and_serve(reader: Reader) -> None:
    heard: asyncio.Queue[Any] = asyncio.Queue()
    await Reader(reader.log, ASK, reader.own).follow(messages=[MESSAGE])
    host = asyncio.create_task(reader.follow(agent=lambda run: heard.put(run.messages)))
    try:
        assert await asyncio.wait_for(heard.get(), 60) == [MESSAGE]
    finally:
        host.cancel()
        await asyncio.wait([host])


async def job(reader: Reader) -> None:
    for _ in range(2):
        await reader.follow(invoice=7)
    [run] = [run async for run in reader.log.runs(agent=reader.own + "billing")]
    assert (run["keepWaiting"], run["priority"]) == (True, "low")
    await reader.log.cancel(run["runId"])


async def waits(reader: Reader) -> None:
    async with reader.serving("researcher", echo):
        await reader.in_agent(
            topics=["a", "b"],
            timedelta=lambda hours: timedelta(milliseconds=hours),
            send=lambda *sent: reader.effects.extend(sent[:2]),
        )
    assert reader.effects == [[{"topic": "a"}, {"topic": "b"}], []]


async def race(reader: Reader) -> None:
    async with reader.serving("researcher", echo):
        assert (await reader.in_agent(topic="a")).result["first"] == {"topic": "a"}


async def approval(reader: Reader) -> None:
    async def agent(run: runlog.Run) -> Any:
        if "resume" in run.input:
            return run.input["resume"][0]["payload"]
        await run.step("model", lambda step: step.tool_call("call-1", "refund", {}))
        await reader.follow(0, run=run, call_id="call-1")

    async with reader.serving("support", agent):
        asker = await reader.log.ask({}, thread_id=reader.own, agent=reader.own + "support")
        with pytest.raises(runlog.RunlogError, match="waiting"):
            await reader.log.result(asker)
        await reader.follow(1, thread_id=reader.own, run_id=asker)
        [newest, _] = [run async for run in reader.log.runs(thread_id=reader.own)]
        assert await reader.log.result(newest["runId"]) == {"approved": True}


async def terms(reader: Reader) -> None:
    assert (await reader.in_agent()).status == "waiting"
    [question] = [one async for one in reader.log.interrupts(thread_id=reader.own)]
    assert "expiresAt" in str(question)
    assert "runlog.needs" in str(question)


async def reports(reader: Reader) -> None:
    async def ask_model(prompt: str) -> str:
        return prompt.upper()

    outcome = await reader.in_agent(topics=["tides", "bees"], ask_model=ask_model)
    assert outcome.result["reports"] == ["REPORT ON TIDES", "REPORT ON BEES"]


CHECKS = {
    "step.tool_call(step.key": first_agent,
    "Report on": reports,
    "timeout=10": timeout,
    "OutOfStock": errors,
    "run.defer": cleanup,
    '"attempts"': attempts,
    "run.changed": change,
    "concurrency=50": ask_and_serve,
    "keep_waiting": job,
    "until morning": waits,
    "run.race": race,
    '"resume"': approval,
    "expires_at": terms,
}


@pytest.mark.parametrize("text", CHECKS)
async def test_example(log: runlog.Client, text: str) -> None:
    await CHECKS[text](Reader(log, text))


def test_each_example_has_a_check() -> None:
    checked = [*CHECKS, ASK, "# AWS Lambda", "# Cloud Run"]  # test_handler.py runs the last two
    assert [example for example in EXAMPLES if not any(text in example for text in checked)] == []
