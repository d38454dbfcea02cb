"""A run must not complete if its last reply calls a bound tool, and nobody has handled that call."""

import asyncio
from collections.abc import Sequence
from typing import Any

import httpx
import pytest
from libraries import Providers, call

import ledger
import runlog
from runlog.models import bind_to_run, durable_tool, leave_calls_open, transport_for
from stage import Stage

CALLS = [call("pay", euros=euros) | {"id": f"c{euros}"} for euros in (5, 7)]


@durable_tool
async def pay(euros: int) -> str:
    return f"paid {euros}"


class Agent:
    """Calls the methods with the given names. It binds the tool unless they do. "in_step" puts the rest into a step."""

    def __init__(self, providers: Providers, actions: str) -> None:
        self._calling, self._talking = providers.model({"calls": CALLS}), providers.model({"text": "Reply {n}"})
        self._actions = actions.split()

    async def work(self, run: runlog.Run) -> None:
        self._run = run
        if not any("bind" in action for action in self._actions):
            bind_to_run(pay, run)
        await self._perform(run, self._actions)

    async def _perform(self, place: Any, actions: Sequence[str]) -> None:
        for at, action in enumerate(actions):
            if action == "in_step":
                return await self._run.step("inner", lambda step, at=at: self._perform(step, actions[at + 1 :]))
            await getattr(self, action)(place)

    async def _send(self, place: Any, url: str, text: str, *, silent: bool = False) -> None:
        async with httpx.AsyncClient(transport=transport_for(place, silent=silent)) as http:
            body = {"model": "m", "messages": [{"role": "user", "content": text}]}
            (await http.post(f"{url}/chat/completions", json=body)).raise_for_status()

    async def bind(self, place: Any) -> None:
        bind_to_run(pay, place)

    async def bind_in_step(self, _: Any) -> None:
        await self._run.step("bind", self.bind)

    async def bind_and_ask_in_step(self, _: Any) -> None:
        await self._run.step("hold", lambda step: self._perform(step, ["bind", "ask"]))

    async def ask(self, place: Any) -> None:
        await self._send(place, self._calling.url, "Pay")

    async def ask_silently(self, place: Any) -> None:
        await self._send(place, self._calling.url, "Pay", silent=True)

    async def talk(self, place: Any) -> None:
        await self._send(place, self._talking.url, "Hi")

    async def write_title(self, place: Any) -> None:
        await self._send(place, self._talking.url, "Title", silent=True)

    async def pay_one(self, place: Any) -> None:
        await bind_to_run(pay, place)(5)

    async def pay_both(self, place: Any) -> None:
        for one in CALLS:
            await bind_to_run(pay, place)(**one["args"], tool_call_id=one["id"])

    async def pay_unclear(self, place: Any) -> None:
        await bind_to_run(pay, place)(500)

    async def emit_results(self, step: runlog.Step) -> None:
        for one in CALLS:
            step.emit(
                {"type": "TOOL_CALL_RESULT", "messageId": f"r{one['id']}", "toolCallId": one["id"], "content": "no"}
            )

    async def leave_open(self, _: Any) -> None:
        leave_calls_open(self._run)

    async def interrupt(self, _: Any) -> None:
        self._run.interrupt("ok", tool_call_id="c5")


SKIPPING = [
    *("ask", "ask pay_one", "in_step ask", "ask write_title", "pay_one ask"),
    *("in_step bind ask", "ask bind_in_step", "bind_in_step ask"),
]
COMPLETING = [
    *("ask pay_both", "ask in_step pay_both", "ask pay_unclear", "ask in_step emit_results"),
    *("ask in_step talk", "ask_silently", "ask leave_open", "in_step ask leave_open"),
    *("bind_and_ask_in_step talk", "bind_and_ask_in_step pay_both", "bind_and_ask_in_step leave_open"),
]
STATUSES = dict.fromkeys(SKIPPING, "failed") | dict.fromkeys(COMPLETING, "completed") | {"ask interrupt": "waiting"}


@pytest.mark.parametrize("is_taken_over", [False, True])
@pytest.mark.parametrize("actions", STATUSES)
async def test_the_end_of_a_run(stage: Stage, providers: Providers, actions: str, is_taken_over: bool) -> None:
    agent, run_id = Agent(providers, actions), await stage.ask()

    async def leaves(run: runlog.Run) -> None:
        await agent.work(run)
        ledger.note("left")
        await asyncio.Event().wait()

    if is_taken_over:
        await stage.release_at(leaves, run_id, "left")
    await stage.take(agent.work, run_id, STATUSES[actions])
    codes = [event["code"] for event in await stage.events(run_id, "RUN_ERROR")]
    assert codes == ["tool_call_skipped"] * (actions in SKIPPING)


@pytest.mark.parametrize("actions", ["in_step ask", "in_step bind ask pay_both talk", "ask in_step bind pay_both"])
async def test_records_name_no_tool_that_a_new_host_does_not_need(
    stage: Stage, providers: Providers, actions: str
) -> None:
    run_id = await stage.ask()
    await stage.take(Agent(providers, f"{actions} leave_open").work, run_id)
    records = str(stage.cluster.step_records(run_id))
    assert "inner#1" in records
    assert "boundTool" not in records


async def test_a_tool_that_the_run_has_not_bound_is_left_to_the_frontend(stage: Stage, providers: Providers) -> None:
    @durable_tool
    async def other() -> None: ...

    async def agent(run: runlog.Run) -> None:
        bind_to_run(other, run)
        await Agent(providers, "").ask(run)

    await stage.turn(agent)
