"""A backend starts jobs in one thread with default options, and staff decide in tabs of any age.

Each job asks for one refund. Unlike the chat of `random_approvals`, nothing fails halfway, so the judge knows exactly
how each decision must end.
"""

import random
from email.message import Message

import runlog
from proxy import proxy
from random_approvals import EDIT, FIRST_MESSAGE_EDIT, Request, Shop
from stage import user_input

ACTIONS = 14


class Jobs:
    """Draws the actions, and checks each decision."""

    def __init__(self, shop: Shop, seed: int) -> None:
        self._shop, self._chance = shop, random.Random(seed)
        self._tabs: list[Request] = []  # all that staff have ever seen
        self._open: set[Request] = set()  # neither decided, nor replaced by a later interrupt with the same id
        self._edited_away: set[Request] = set()

    async def play(self) -> None:
        """The backend is behind a proxy that replaces headers."""
        with proxy(self._shop.stage.cluster.urls[0], lambda *_: None, _replace_headers) as url:
            async with runlog.Client([url], takeover=600) as self._shop.backend:
                for _ in range(ACTIONS):
                    if len(self._tabs) < 2 or not self._open or self._chance.random() < 0.3:
                        await self._start()
                    else:
                        await self._decide()

    async def _start(self) -> None:
        shop, before = self._shop, [*self._shop.paid]
        is_edit = bool(self._tabs) and self._chance.random() < 0.2
        outcome = await shop.send(user_input("Refund"), **(FIRST_MESSAGE_EDIT if is_edit else {"new_branch": True}))
        [request] = [one for one in await shop.listed() if one.asker == outcome.run_id]
        print("edit" if is_edit else "job", request)
        assert shop.paid == before
        if is_edit:
            self._edited_away.update(self._tabs)
        self._open = {one for one in self._open if one.id != request.id} | {request}
        self._tabs.append(request)

    async def _decide(self) -> None:
        shop, chance, before = self._shop, self._chance, len(self._shop.paid)
        request = chance.choice(self._tabs if chance.random() < 0.3 else [t for t in self._tabs if t in self._open])
        verb = chance.choice(["approve", "approve", "edit", "deny", "cancel", "mumble"])
        if request in self._edited_away:
            verb = "approve"
        decision = shop.decision(request, verb, chance)
        # An approval can lack the asking run only if that leaves no doubt. Otherwise the node must reject it.
        names_no_run = verb == "approve" and chance.random() < 0.4
        if names_no_run:
            del decision["metadata"]
        end, paid = await shop.end_after({"resume": [decision]}), shop.paid[before:]
        print(request, decision, end, paid)

        is_ambiguous = names_no_run and any(one.id == request.id and one != request for one in self._tabs)
        # The node can also reject a decision if a later job has used the id of the call.
        is_call_replaced = shop.reuses_ids and request != self._tabs[-1] and end == "interrupt_not_pending"
        if is_ambiguous or is_call_replaced or request not in self._open:
            assert (end in ("interrupt_not_pending", "interrupt_outdated"), paid) == (True, [])
        elif code := "interrupt_outdated" if request in self._edited_away else shop.error_for(verb):
            assert (end, paid) == (code, [])
            assert request in await shop.listed(), "the request has not reopened"
        else:
            amounts = {"approve": [request.euros], "edit": [request.euros + EDIT]}
            assert (end, paid) == ("completed", amounts.get(verb, []))
            self._open.remove(request)


def _replace_headers(_path: str, headers: Message) -> None:
    headers.replace_header("User-Agent", "proxy")
