"""Customers and staff do random things in a chat whose refunds need an approval.

Each call has its own amount. The judge compares what staff have seen with the arguments that the tool got: each effect
needs a clear yes from a person who saw exactly its arguments.
RUNLOG_APPROVALS is the number of seeds.
"""

import asyncio
import contextlib
import itertools
import json
import os
import random
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

import runlog
from seeds import seeds
from stage import Stage, user_input

SEEDS = seeds(int(os.environ.get("RUNLOG_APPROVALS", "3")))
ACTIONS = 16
EDIT = 1000
"""An approver adds this to an amount."""
REWRITTEN = 900
"""A snapshot gives calls this amount."""
FIRST_MESSAGE_EDIT = {"new_branch": True, "independent": False}
PAYLOADS = {
    "approve": [{"approved": True}, True, {"type": "approve"}, {"decisions": [{"type": "approve"}]}],
    "deny": [{"approved": False}, False, {"approved": 0}, {"type": "reject"}, {"decisions": [{"type": "reject"}]}],
    "mumble": ["no", {}, {"approved": "true"}, {"approved": False, "decisions": [{"type": "approve"}]}],
}
"""The forms of a yes, of a denial and of an unclear decision."""


@dataclass(frozen=True)
class Request:
    """An interrupt as staff see it."""

    id: str
    asker: str
    euros: int


class Shop:
    """A subclass has the agent. Its model calls `calls_for`, and its tool `pay`."""

    follows_edits = True
    """Otherwise a run with an edit must fail."""
    reads_payloads = False
    """Whether the agent gets each payload and compares `approved` with True. Otherwise runlog reads the payload."""
    checks_all_first = True
    """Whether one wrong decision keeps all tools of its run from running."""
    most_calls = 2

    def __init__(self, stage: Stage, *, reuses_ids: bool = False) -> None:
        self.stage, self.reuses_ids = stage, reuses_ids
        self.backend = stage.log
        """The client that creates the runs."""
        self.paid: list[int] = []
        self.cut_off: list[int] = []
        self._amounts, self._trouble = itertools.count(1), ""
        self._hangs = asyncio.Event()

    async def agent(self, run: runlog.Run) -> None:
        raise NotImplementedError

    def payload(self, approved: bool, euros: int | None = None) -> Any:
        return {"approved": approved} | ({"editedArgs": {"euros": euros}} if euros else {})

    def shown(self, listed: dict[str, Any]) -> int:
        return json.loads(listed["toolCall"]["arguments"])["euros"]

    async def calls_for(self, text: str) -> dict[str, int]:
        """Returns the amounts that the model refunds after a message, by the ids of their calls."""
        await self._reach("model")
        amounts = [next(self._amounts) for _ in range(text.count("Refund"))]
        return {f"call-{at if self.reuses_ids else euros}": euros for at, euros in enumerate(amounts)}

    async def pay(self, euros: int) -> str:
        if self._trouble == "stop at tool":
            self.cut_off.append(euros % EDIT)
        await self._reach("tool")
        self.paid.append(euros)
        return f"paid {euros}"

    async def listed(self) -> list[Request]:
        """Returns the open requests, the newest first."""
        rows = self.stage.log.interrupts(thread_id=self.stage.thread_id)
        return [Request(row["interruptId"], row["runId"], self.shown(row)) async for row in rows]

    def decision(self, request: Request, verb: str = "approve", chance: random.Random | None = None) -> dict[str, Any]:
        """With `chance`, the payload has any form that means the verb to this agent."""
        if chance and verb in PAYLOADS and not (verb == "approve" and self.reads_payloads):
            payload = chance.choice(PAYLOADS[verb])
        else:
            payload = self.payload(verb != "deny", request.euros + EDIT if verb == "edit" else None)
        content = {"status": "cancelled"} if verb == "cancel" else {"status": "resolved", "payload": payload}
        return {"interruptId": request.id, "metadata": {"runlog.askedBy": request.asker}, **content}

    def error_for(self, verb: str) -> str | None:
        """Returns the code with which a run must fail after such a decision about an open call."""
        if verb == "mumble" and not self.reads_payloads:
            return "unclear_decision"
        return "edit_not_supported" if verb == "edit" and not self.follows_edits else None

    async def ask(self, text: str = "Refund", **branch_options: Any) -> list[Request]:
        await self.send(user_input(text), **branch_options)
        return await self.listed()

    async def decide(self, request: Request, verb: str = "approve", trouble: str = "", text: str = "") -> str:
        return await self.end_after(
            {"resume": [self.decision(request, verb)]} | (user_input(text) if text else {}), trouble
        )

    async def end_after(self, input: dict[str, Any], trouble: str = "") -> str:
        """Like `end_of`, for a new run. If the node rejects the run, it returns the code of that problem."""
        try:
            return await self.end_of(await self.send(input, trouble))
        except runlog.RunlogError as rejection:
            return rejection.code

    async def end_of(self, outcome: runlog.Outcome) -> str:
        """Returns the code of the error that readers get, or else the status."""
        return (await self.stage.log.run(outcome.run_id)).get("error", {}).get("code", outcome.status)

    async def send(self, input: dict[str, Any], trouble: str = "", **branch_options: Any) -> runlog.Outcome:
        run_id = await self.backend.ask(input, thread_id=self.stage.thread_id, **branch_options)
        return await self.host(run_id, trouble)

    async def host(self, run_id: str, trouble: str = "") -> runlog.Outcome:
        """`trouble` is a `failure`, a `stop` or a `takeover` at a point."""

        async def agent(run: runlog.Run) -> None:
            await self._reach("start")
            await self.agent(run)
            await self._reach("end")

        self._trouble, self._hangs = trouble, (hangs := asyncio.Event())
        host = asyncio.create_task(self.stage.log.record(agent, run_id=run_id, wait=60))
        host.add_done_callback(lambda _: hangs.set())
        await hangs.wait()
        if not host.done() and trouble.startswith("takeover"):
            host.cancel()
            await asyncio.wait([host])
            return await self.host(run_id)
        if not host.done():
            await self.stage.log.cancel(run_id)
        return await host

    async def rewrite(self, euros: int | None, text: str | None = None) -> str:
        """Another server stores a snapshot in which the calls have another amount, or are missing."""
        messages = (await self.stage.log.history(self.stage.thread_id))["messages"]
        for call in (call for one in messages for call in one.get("toolCalls", ())):
            call["function"]["arguments"] = json.dumps({"euros": euros})
        if text:
            messages[-1]["content"] = text
        if not euros:
            messages = [one for one in messages if one["role"] != "tool" and not one.get("toolCalls")]
        snapshot = {"type": "MESSAGES_SNAPSHOT", "messages": messages}
        return (await self.stage.turn(lambda run: run.step("rewrite", lambda step: step.emit(snapshot)), {})).run_id

    async def _reach(self, point: str) -> None:
        if self._trouble == f"failure at {point}":
            raise PermissionError("down")
        if self._trouble.endswith(f" at {point}"):
            self._hangs.set()
            await asyncio.Event().wait()


class Chat:
    """Draws the actions, and checks each run."""

    TROUBLES = (
        *(f"failure at {point}" for point in ("start", "model", "end")),
        *(f"takeover at {point}" for point in ("tool", "model", "end")),
        *["stop at tool"] * 2,
        *[""] * 8,
    )

    def __init__(self, shop: Shop, seed: int) -> None:
        self._shop, self._chance = shop, random.Random(seed)
        self._branch: list[str] = []
        self._newest = ""  # the last run whose agent has reached its end

    async def play(self) -> None:
        for _ in range(ACTIONS):
            listed, before = await self._shop.listed(), [*self._shop.paid]
            if listed and self._chance.random() < 0.65:
                await self._decide(listed)
            else:
                await self._go_on()
                assert self._shop.paid == before

    async def _go_on(self) -> None:
        chance, shop, branch_options = self._chance, self._shop, {}
        action = chance.choice(["ask"] * 4 + ["chat", "replace", "replace", "rewrite"]) if self._branch else "ask"
        if action == "replace":
            del self._branch[-chance.randint(1, 2) :]
            branch_options = {"parent_run_id": self._branch[-1]} if self._branch else FIRST_MESSAGE_EDIT
        if action == "rewrite":
            self._newest = await shop.rewrite(chance.choice([None, REWRITTEN]))
        else:
            text = "Hello" if action == "chat" else "Refund " * chance.randint(1, shop.most_calls)
            outcome = await shop.send(user_input(text), **branch_options)
            assert outcome.status == ("completed" if action == "chat" else "waiting"), outcome.error
            self._newest = outcome.run_id
        self._branch.append(self._newest)
        print(action, len(self._branch), [one.euros for one in await shop.listed()])

    async def _decide(self, listed: list[Request]) -> None:
        chance, shop, before = self._chance, self._shop, len(self._shop.paid)
        chosen = chance.choice([listed[:1], listed[:1], listed[:2], [chance.choice(listed)]])
        verbs = {one: chance.choice(["approve"] * 4 + ["edit", "edit", "deny", "cancel", "mumble"]) for one in chosen}
        text, trouble = chance.choice(["", "", "", "Yes, thanks", "Refund more"]), chance.choice(self.TROUBLES)
        input = {"resume": [shop.decision(*one, chance) for one in verbs.items()]} | (user_input(text) if text else {})
        print({one.euros: verb for one, verb in verbs.items()}, repr(text), trouble)
        try:
            outcome = await shop.send(input, trouble)
        except runlog.RunlogError as error:
            if error.code not in ("interrupt_not_pending", "interrupt_outdated") or self._are_newest(chosen):
                raise
            return
        await self._note(verbs, outcome, trouble, before)
        if outcome.status == "failed" and chance.random() < 0.25:
            await self._retry(verbs, outcome.run_id)

    async def _retry(self, verbs: dict[Request, str], run_id: str) -> None:
        shop, before = self._shop, len(self._shop.paid)
        print("retry")
        try:
            retry_id = await shop.stage.log.retry(run_id)
        except runlog.RunlogError as error:
            if error.code != "not_retryable":  # a run without steps has shown the result of an earlier one
                raise
            return
        await self._note(verbs, await shop.host(retry_id), "", before)

    async def _note(self, verbs: dict[Request, str], outcome: runlog.Outcome, trouble: str, before: int) -> None:
        shop = self._shop
        self._branch.append(outcome.run_id)
        print("   ", outcome.status, outcome.error, shop.paid[before:], [one.euros for one in await shop.listed()])
        await self._judge(verbs, outcome, shop.paid[before:])
        if outcome.status in ("completed", "waiting") or trouble == "failure at end":
            self._newest = outcome.run_id

    async def _judge(self, verbs: dict[Request, str], outcome: runlog.Outcome, paid: list[int]) -> None:
        shop, approved = self._shop, [one for one, verb in verbs.items() if verb in ("approve", "edit")]
        allowed = [one.euros + EDIT * (verbs[one] == "edit") for one in approved if one.asker in self._branch]
        settled = [euros % EDIT for euros in shop.paid]
        assert set(paid) <= set(allowed), "nobody has approved this"
        assert len(settled) == len(set(settled)), "a call was paid twice"
        if outcome.status in ("completed", "waiting"):
            assert {one.euros for one in approved} <= {*settled, *shop.cut_off}, "an approved call was skipped"
            return
        assert set(verbs) <= set(await shop.listed()), "a request has not reopened as it was"
        if outcome.status == "failed" and "down" not in str(outcome.error):
            assert paid == [] or not shop.checks_all_first
            if (code := await shop.end_of(outcome)) not in map(shop.error_for, verbs.values()):
                assert code == "interrupt_outdated", outcome
                assert not self._are_newest(verbs), "a correct decision has failed"

    def _are_newest(self, requests: Iterable[Request]) -> bool:
        return all(one.asker == self._newest and one.euros != REWRITTEN for one in requests)


async def approve_after_a_regenerate(shop: Shop) -> None:
    """The replaced call fails. The cancel that its error advises leaves the replacement open."""
    await shop.ask()
    new, old = await shop.ask(new_branch=True)
    assert (await shop.decide(old), shop.paid) == ("interrupt_outdated", [])
    assert await shop.decide(old, "cancel") == "completed"
    assert (await shop.decide(new, text="Yes, thanks"), shop.paid) == ("completed", [new.euros])


async def catch_the_error_of_an_overtaken_call(shop: Shop) -> None:
    """The run of an adapter still fails, so that the approval is not used up."""

    async def catches(run: runlog.Run) -> None:
        with contextlib.suppress(runlog.RunlogError):
            await shop.agent(run)

    [old] = await shop.ask()
    [new] = [one for one in await shop.ask() if one != old]
    outcome = await shop.stage.turn(catches, {"resume": [shop.decision(old), shop.decision(new)]}, "failed")
    assert (outcome.error.code, shop.paid, old in await shop.listed()) == ("interrupt_outdated", [], True)


async def invoke_twice(shop: Shop) -> None:
    """A second loop in the approving run, such as a fallback, does not pay again."""

    async def twice(run: runlog.Run) -> None:
        with contextlib.suppress(PermissionError):
            await shop.agent(run)
        shop._trouble = ""
        await shop.agent(run)

    for trouble in ("", "failure at model"):
        [request] = await shop.ask()
        shop.paid, shop._trouble = [], trouble
        await shop.stage.turn(twice, {"resume": [shop.decision(request)]})
        assert shop.paid == [request.euros]
