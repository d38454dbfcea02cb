"""A backend starts jobs in one thread with default options, and staff decide in tabs of any age.

Each job asks for one refund. Unlike the chat of `random_approvals`, nothing fails halfway, so the judge knows exactly
how each decision must end.
"""

import random
from email.message import Message
from typing import Any

import runlog
from proxy import proxy
from random_approvals import EDIT, FIRST_MESSAGE_EDIT, Request, Shop
from stage import user_input

VERBS = ("approve", "approve", "edit", "deny", "cancel", "mumble")
"""Each thread has all of these, in a random order."""


class Jobs:
    """Draws the actions, and checks each decision."""

    def __init__(self, shop: Shop, seed: int) -> None:
        self._shop, self._chance = shop, random.Random(seed)
        self._tabs: list[Request] = []  # all that staff have ever seen
        self._open: list[Request] = []  # those that are neither decided nor replaced, the oldest first

    async def play(self) -> None:
        """The backend is behind a proxy that replaces headers."""
        chance = self._chance
        with proxy(self._shop.stage.cluster.urls[0], lambda *_: None, _replace_headers) as url:
            async with runlog.Client([url], takeover=600) as self._shop.backend:
                for verb in chance.sample(VERBS, len(VERBS)):
                    if self._tabs and chance.random() < 0.2:
                        await self._start(is_edit=True)
                    # With reused ids, each job replaces the request of the one before it.
                    for _ in range(1 if self._shop.reuses_ids else 2 - len(self._open)):
                        await self._start(is_edit=False)
                    await self._decide(chance.choice(self._open[:1] + self._open), verb)
                    await self._approve_in_an_old_tab()

    async def _start(self, *, is_edit: bool) -> None:
        shop, before = self._shop, [*self._shop.paid]
        outcome = await shop.send(user_input("Refund"), **(FIRST_MESSAGE_EDIT if is_edit else {"new_branch": True}))
        [request] = [one for one in await shop.listed() if one.asker == outcome.run_id]
        print("edit" if is_edit else "job", request)
        assert shop.paid == before
        self._open = [request] if is_edit or shop.reuses_ids else [*self._open, request]
        self._tabs.append(request)

    async def _decide(self, request: Request, verb: str) -> None:
        shop = self._shop
        ending = await self._send(shop.decision(request, verb, self._chance))
        if code := shop.error_for(verb):
            assert ending == (code, [])
            assert request in await shop.listed(), "the request has not reopened"
        else:
            amounts = {"approve": [request.euros], "edit": [request.euros + EDIT]}
            assert ending == ("completed", amounts.get(verb, []))
            self._open.remove(request)

    async def _approve_in_an_old_tab(self) -> None:
        """The tab's request is decided or replaced. Its client may not say which run has asked."""
        if outdated := [one for one in self._tabs if one not in self._open]:
            decision = self._shop.decision(self._chance.choice(outdated), "approve", self._chance)
            if self._chance.random() < 0.5:
                del decision["metadata"]
            assert await self._send(decision) in [("interrupt_not_pending", []), ("interrupt_outdated", [])]

    async def _send(self, decision: dict[str, Any]) -> tuple[str, list[int]]:
        """Returns how the run has ended, and what it has paid."""
        before = len(self._shop.paid)
        ending = await self._shop.end_after({"resume": [decision]}), self._shop.paid[before:]
        print(decision, ending)
        return ending


def _replace_headers(_path: str, headers: Message) -> None:
    headers.replace_header("User-Agent", "proxy")
