"""A law, with random graphs and random trouble.

A tool that has finished runs no second time for its call. The transcript keeps its result. If the call is in the chat,
each later prompt of that branch has the result once.

RUNLOG_CHATS is the number of seeds.
"""

import asyncio
import itertools
import json
import os
import random
from typing import Any

import pytest
from comparison import Script
from desks import DESKS, SHAPES, Bank, supervised, with_create_agent, with_run_tool
from features import LIMA, chain, loop, weather
from graphs import runs
from langchain_core.messages import HumanMessage, RemoveMessage
from langgraph.graph.message import REMOVE_ALL_MESSAGES
from whole_states import write_whole_states

import runlog
from runlog.langgraph import invoke
from seeds import seeds
from stage import Stage, user_input

RUNS = 8
ROUNDS = [["pay"], ["pay"], ["look"], ["pay", "pay"], ["look", "pay"]]
DECISIONS = {
    "approve": {"status": "resolved", "payload": {"approved": True}},
    "deny": {"status": "resolved", "payload": {"approved": False}},
    "dismiss": {"status": "cancelled"},
}


class Customer:
    """Does random things in a chat, whose runs meet random trouble."""

    def __init__(self, stage: Stage, seed: int, shape: Any = None, desk: Any = None) -> None:
        self._stage, self._chance = stage, random.Random(seed)
        shape, desk = shape or self._chance.choice(SHAPES), desk or self._chance.choice(DESKS)
        self.bank = Bank(self._reach, reuses_ids=self._chance.random() < 0.3)
        self.story = [shape.__name__, desk.__name__, f"reuses ids: {self.bank.reuses_ids}"]
        self._graph = shape(self.bank, desk)
        self._last: runlog.Outcome | None = None
        self._decision, self._calls_at_interrupt = "", 0
        self._ignored: set[str] = set()  # the interrupts of earlier turns
        self._trouble, self._points_left, self._hangs = "", 0, asyncio.Event()

    async def act(self) -> None:
        actions = ["approve"] * 3 + ["deny", "dismiss", "write"] if await self._interrupts() else ["write"]
        if self._last and self._last.status == "failed":
            actions.append("retry")
        action = self._chance.choice(actions)
        if action == "retry" and self._last:
            self.story.append(action)
            run_id = await self._stage.log.retry(self._last.run_id, force=True)
        elif action == "write":
            rounds = self._chance.choices(ROUNDS, k=self._chance.randint(1, 3))
            rounds.insert(self._chance.randint(0, len(rounds)), ["transfer"])
            run_id = await self.write(rounds)
        else:
            run_id = await self.decide(action)
        trouble = self._chance.choice(["", "fail", "fail", "stop", "kill"])
        await self.serve(run_id, trouble, point=self._chance.choice([0, 0, 1, 1, 2, 3]))

    async def write(self, rounds: list[list[str]]) -> str:
        self.story.append(f"write {rounds}")
        self.bank.rounds = rounds
        self._ignored = {one["id"] for one in await self._stage.interrupts()}
        return await self._stage.ask(user_input("Please"))

    async def _interrupts(self) -> list[str]:
        return [one["id"] for one in await self._stage.interrupts() if one["id"] not in self._ignored]

    async def decide(self, wish: str) -> str:
        # The reference names the limit of a decision that changes after a later call has taken the id of its call.
        is_fixed = self.bank.reuses_ids and self.bank.calls > self._calls_at_interrupt
        if not (is_fixed and self._decision):
            self._decision = wish
        self.story.append(self._decision)
        resume = [{"interruptId": id, **DECISIONS[self._decision]} for id in await self._interrupts()]
        return await self._stage.ask({"resume": resume})

    async def serve(self, run_id: str, trouble: str = "", point: int = 0) -> None:
        self._trouble, self._points_left, self._hangs = trouble, point, asyncio.Event()
        self.story.append(f"    {trouble or 'nothing'} at point {self._points_left}")
        host, hangs = asyncio.create_task(self._host(run_id)), asyncio.create_task(self._hangs.wait())
        await asyncio.wait([host, hangs], return_when=asyncio.FIRST_COMPLETED)
        hangs.cancel()
        if not host.done() and trouble == "stop":
            await self._stage.log.cancel(run_id)
        elif not host.done():
            host.cancel()
            await asyncio.wait([host])
            host = asyncio.create_task(self._host(run_id))
        self._last = await host
        self.story.append(f"    {self._last.status}")
        if self._last.status == "waiting":
            self._decision, self._calls_at_interrupt = "", self.bank.calls
        if self._last.status == "failed" and not isinstance(self._last.error, ConnectionError):
            raise AssertionError("\n".join(self.story)) from self._last.error

    async def _host(self, run_id: str) -> runlog.Outcome:
        return await self._stage.log.record(lambda run: invoke(run, self._graph), run_id=run_id, wait=60)

    async def _reach(self) -> None:
        self._points_left -= 1
        if self._points_left != -1 or not self._trouble:
            return
        if self._trouble == "fail":
            raise ConnectionError("the provider is down")
        self._hangs.set()
        await asyncio.Event().wait()

    async def check(self) -> None:
        story = "\n".join(self.story)
        if self.bank.faults:
            pytest.fail(f"{story}\n{self.bank.faults[0]}")
        assert set(self.bank.paid.values()) <= {1}, story
        messages = await self._stage.messages()
        calls = {call["id"]: call["function"]["arguments"] for one in messages for call in one.get("toolCalls", ())}
        results = [(calls[one["toolCallId"]], one["content"]) for one in messages if one["role"] == "tool"]
        receipts = sorted((json.loads(call)["bill"], result) for call, result in results if "receipt" in result)
        assert receipts == [(bill, f"receipt {bill}") for bill in sorted(self.bank.paid)], f"{story}\n{results}"


@pytest.mark.short
@pytest.mark.parametrize("seed", seeds(int(os.environ.get("RUNLOG_CHATS", "6"))))
async def test_a_finished_tool_is_never_forgotten(stage: Stage, seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    write_whole_states(monkeypatch, every=seed % 3)
    customer = Customer(stage, seed)
    for _ in range(RUNS):
        await customer.act()
        await customer.check()
    await customer.serve(await customer.write([]))
    await customer.check()


@pytest.mark.parametrize("desk", [with_create_agent, with_run_tool])
@pytest.mark.parametrize("decisions", [("approve", "deny"), ("deny", "approve")])
async def test_a_decision_changes_after_a_handoff(stage: Stage, desk: Any, decisions: tuple[str, str]) -> None:
    customer = Customer(stage, 0, supervised, desk)
    customer.bank.reuses_ids = False
    await customer.serve(await customer.write([["pay"], ["transfer"], ["look"]]))
    await customer.serve(await customer.decide(decisions[0]), "fail", point=2)
    assert len(customer.bank.paid) == 1 + decisions.index("deny")
    await customer.serve(await customer.decide(decisions[1]))
    await customer.serve(await customer.write([]))
    await customer.check()


def fails_at(number: int) -> Any:
    """Returns a node that fails in one of its calls."""
    calls = itertools.count(1)

    def node(_: Any) -> None:
        if next(calls) == number:
            raise ConnectionError

    return node


def forecaster() -> Any:
    return loop(Script(rounds=[[LIMA]], is_exact=True), weather)


@pytest.mark.parametrize("passes_input", [False, True])
async def test_a_turn_with_the_reply_of_the_turn_before(stage: Stage, passes_input: bool) -> None:
    graph = chain(chain(forecaster(), fails_at(2)).compile()).compile()

    async def agent(run: runlog.Run) -> Any:
        return await invoke(run, graph, {"messages": run.messages[-1:]} if passes_input else None)

    for status in ("completed", "failed", "completed"):
        outcome = await stage.turn(agent, "Hello", status)
    assert [message.type for message in outcome.result["messages"]].count("tool") == 3


async def test_a_failure_does_not_undo_a_summary(stage: Stage) -> None:
    def sums_up(state: Any) -> Any:
        summary = HumanMessage(f"{len(state['messages'])} messages")
        return {"messages": [RemoveMessage(REMOVE_ALL_MESSAGES), summary]}

    agent = runs(chain(forecaster(), sums_up, fails_at(1)).compile())
    await stage.turn(agent, "One", "failed")
    assert (await stage.turn(agent, "Two")).result["messages"][0].text == "5 messages"
