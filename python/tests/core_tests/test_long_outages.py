"""A host of `serve` outlasts an outage of any length."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from types import SimpleNamespace

import pytest

import runlog
from runlog._cluster._http import NoAnswer, Request, Response
from runlog.models import history_for
from stage import Stage, until


class Outage:
    """While it lasts, each request of a client fails. One about a run or a thread moves the client's clock by a day."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.lasts, self.days, self._monkeypatch = False, 0, monkeypatch
        self.outcomes: list[runlog.Outcome] = []
        clock = SimpleNamespace(monotonic=lambda: time.monotonic() + self.days * 86_400)
        for module in ("_retry_policy", "_proxy_rejection_detection"):
            monkeypatch.setattr(f"runlog._cluster.{module}.time", clock)
        for module in ("_acquisition", "_append_sender", "_held_run", "_renewal"):
            monkeypatch.setattr(f"runlog._lease.{module}.time", clock)

    def begin(self, log: runlog.Client) -> None:
        pass_on = log._nodes._transport.send

        async def send(request: Request) -> Response:
            if not self.lasts:
                return await pass_on(request)
            self.days += request.path.startswith(("/v1/runs", "/v1/threads"))
            raise NoAnswer("the node is down")

        self.lasts = True
        self._monkeypatch.setattr(log._nodes._transport, "send", send)

    async def grow_long(self) -> None:
        await until(lambda: self.days > 5 or self.outcomes)

    async def outcome(self) -> tuple[str, BaseException | None]:
        await until(lambda: self.outcomes)
        return self.outcomes[0].status, self.outcomes[0].error


@pytest.mark.parametrize("drains", [False, True])
async def test_a_result_waits_and_no_step_begins(stage: Stage, monkeypatch: pytest.MonkeyPatch, drains: bool) -> None:
    outage, effects = Outage(monkeypatch), list[str]()

    async def pay(_: runlog.Step) -> None:
        effects.append("pay")
        outage.begin(server.log)

    async def mail(run: runlog.Run) -> None:
        await until(lambda: outage.days)
        await run.step("mail", lambda _: effects.append("mail"))

    async def agent(run: runlog.Run) -> None:
        await asyncio.gather(run.step("pay", pay, repeat=False), mail(run))

    await stage.ask()
    async with stage.serving(agent, on_end=outage.outcomes.append) as server:
        await outage.grow_long()
        assert effects == ["pay"]
        if drains:
            await server.log.drain(within=0)
        outage.lasts = False
        assert await outage.outcome() == ("released" if drains else "completed", None)
    assert effects == (["pay"] if drains else ["pay", "mail"])


@pytest.mark.parametrize("read", [lambda run: run.history(), lambda run: history_for(run, "openai")])
async def test_a_read_of_the_agent_waits(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, read: Callable[[runlog.Run], Awaitable[object]]
) -> None:
    outage = Outage(monkeypatch)

    async def agent(run: runlog.Run) -> None:
        outage.begin(server.log)
        await read(run)

    await stage.ask()
    async with stage.serving(agent, on_end=outage.outcomes.append) as server:
        await outage.grow_long()
        outage.lasts = False
        assert await outage.outcome() == ("completed", None)
