"""A law, with random graphs and random trouble.

A tool that has finished runs no second time for its call. The transcript keeps its result. If the call is in the chat,
each later prompt of that branch has the result once.

RUNLOG_CHATS is the number of seeds.
"""

import asyncio
import json
import os
import random

import pytest
from desks import DESKS, SHAPES, Bank

import runlog
from runlog.langgraph import invoke
from seeds import seeds
from stage import Stage, user_input

RUNS = 8
ROUNDS = [["pay"], ["pay"], ["look"], ["pay", "pay"], ["look", "pay"], ["transfer"]]
DECISIONS = {
    "approve": {"status": "resolved", "payload": {"approved": True}},
    "deny": {"status": "resolved", "payload": {"approved": False}},
    "dismiss": {"status": "cancelled"},
}


class Customer:
    """Does random things in a chat, whose runs meet random trouble."""

    def __init__(self, stage: Stage, seed: int) -> None:
        self._stage, self._chance = stage, random.Random(seed)
        shape, desk = self._chance.choice(SHAPES), self._chance.choice(DESKS)
        self.bank = Bank(self._reach, reuses_ids=self._chance.random() < 0.3)
        self.story = [shape.__name__, desk.__name__, f"reuses ids: {self.bank.reuses_ids}"]
        self._graph = shape(self.bank, desk)
        self._last: runlog.Outcome | None = None
        self._decision, self._calls_at_interrupt = "", 0
        self._ignored: set[str] = set()  # the interrupts of earlier turns
        self._trouble, self._points_left, self._hangs = "", 0, asyncio.Event()

    async def act(self) -> None:
        interrupts = [one for one in await self._stage.interrupts() if one["id"] not in self._ignored]
        actions = ["approve"] * 4 + ["deny", "dismiss", "write"] if interrupts else ["write"]
        if self._last and self._last.status == "failed":
            actions.append("retry")
        action = self._chance.choice(actions)
        if action in DECISIONS:
            action = self._decide(action)
        if action == "retry" and self._last:
            self.story.append(action)
            run_id = await self._stage.log.retry(self._last.run_id, force=True)
        elif action == "write":
            run_id = await self.write(self._chance.choices(ROUNDS, k=self._chance.randint(1, 3)))
        else:
            self.story.append(action)
            resume = [{"interruptId": one["id"], **DECISIONS[action]} for one in interrupts]
            run_id = await self._stage.ask({"resume": resume})
        await self.serve(run_id, self._chance.choice(["", "fail", "fail", "stop", "kill"]))

    async def write(self, rounds: list[list[str]]) -> str:
        self.story.append(f"write {rounds}")
        self.bank.rounds = rounds
        self._ignored = {one["id"] for one in await self._stage.interrupts()}
        return await self._stage.ask(user_input("Please"))

    def _decide(self, wish: str) -> str:
        """The reference names this limit: a decision cannot change after a later call has taken the id of its call."""
        is_fixed = self.bank.reuses_ids and self.bank.calls > self._calls_at_interrupt
        if not (is_fixed and self._decision):
            self._decision = wish
        return self._decision

    async def serve(self, run_id: str, trouble: str = "") -> None:
        self._trouble, self._points_left, self._hangs = trouble, self._chance.choice([0, 0, 1, 1, 2]), asyncio.Event()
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
async def test_a_finished_tool_is_never_forgotten(stage: Stage, seed: int) -> None:
    customer = Customer(stage, seed)
    for _ in range(RUNS):
        await customer.act()
        await customer.check()
    await customer.serve(await customer.write([]))
    await customer.check()
