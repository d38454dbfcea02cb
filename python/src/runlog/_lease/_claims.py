"""Asks the cluster for runs that are ready (POST /v1/claims)."""

import asyncio
import contextlib
import math
import time
import uuid
from collections.abc import Callable

from .._cluster._conversation_cache import MIN_BYTES
from .._cluster._levels import LIFETIMES, Levels
from .._cluster._nodes import OLD_CLUSTER, POLL_TIME, Nodes, milliseconds, run_path
from .._errors import RunlogError
from .._events import Json
from ._concurrency_slots import Slots

MAX_TAKEOVERS = 1_000_000
"""The highest `maxTakeovers` of a claim."""

_MAX_RUNS = 1000  # that one claim can ask for
# A claim asks for this many runs, or for half more than the last one has got. So the fastest host does not take a whole
# burst.
_FEW_RUNS = 4
_NOTHING_CONFIRMED = "none"  # makes a node ask before each takeover


class Claims:
    """The claims of one `serve`, one after the other."""

    def __init__(
        self, nodes: Nodes, levels: Levels, terms: Json, is_own: Callable[[str, int], bool], above_chars: int | None
    ) -> None:
        """`terms` are the members that all claims have. `above_chars` is that of Summarize.

        `is_own` says whether this host still works on a run at an epoch.
        """
        self._is_own = is_own
        self._nodes, self._levels, self._terms = nodes, levels, terms
        self._short = f"&summarized=true&aboveChars={above_chars}" if above_chars else ""
        self._unanswered: uuid.UUID | None = None  # the key of a claim that may have got runs
        self._portion = _FEW_RUNS  # the most runs that the next claim asks for
        self._instance = uuid.uuid4().hex  # these claims do not get a run again that they have given back

    async def claim(self, slots: Slots, wait: float) -> list[Json]:
        """Returns runs for the free slots, each with a lease. If the call is cancelled, `abandoned` has its runs."""
        if self._short:
            await self._levels.require(LIFETIMES, "summarize", math.inf)
        key = self._unanswered = uuid.uuid4()
        count = min(slots.free, self._portion, _MAX_RUNS)
        ending = asyncio.create_task(self._end_early(key, slots, count))
        try:
            warning = "serve waits until all nodes have a version with claims"
            runs = await self._nodes.when_upgraded(lambda: self._send(key, count, wait, math.inf), warning)
        finally:
            ending.cancel()
        self._unanswered, self._portion = None, max(_FEW_RUNS, len(runs) * 3 // 2)
        return runs

    async def show_presence(self) -> None:
        """Shows for a while that a full host is alive, so that the runs that wait for it are not lost."""
        with contextlib.suppress(RunlogError):  # the next claim reports it
            await self._send(uuid.uuid4(), 0, POLL_TIME, math.inf)

    async def abandoned(self) -> list[Json]:
        """Ends a claim whose answer has not arrived, and returns the runs that it has got."""
        key, self._unanswered = self._unanswered, None
        if key:
            with contextlib.suppress(RunlogError):  # then their leases expire
                return await self._send(key, 0, 0.0, 2.0)
        return []

    async def leave(self) -> None:
        """Says that this host is gone, so that the next ready run wakes another one at once."""
        path = f"/v1/claims?instance={self._instance}&leaves=true"
        with contextlib.suppress(RunlogError):  # then the wake comes a lease later
            await self._nodes.send("POST", path, {**self._terms, "max": 0}, final=OLD_CLUSTER)

    async def _end_early(self, key: uuid.UUID, slots: Slots, count: int) -> None:
        """Ends a claim when a parent takes one of its slots back. The claim's own answer has the runs."""
        await slots.until(lambda free: free < count)
        with contextlib.suppress(RunlogError):
            await self._send(key, 0, 0.0, 2.0)

    async def _send(self, key: uuid.UUID, count: int, wait: float, patience: float) -> list[Json]:
        """Before a takeover, the node names the expired leases. This host renews its own, and confirms the others."""
        began = sent = time.monotonic()
        answer = await self._post(key, count, wait, patience, _NOTHING_CONFIRMED)
        while confirmation := answer.get("confirmation"):
            own = [lease for lease in answer["expired"] if self._is_own(lease["runId"], lease["epoch"])]
            if not await self._renew(own):
                return []
            sent = time.monotonic()
            answer = await self._post(key, count, 0.0, patience, _NOTHING_CONFIRMED if own else confirmation)
        times = {name: answer.get(name) for name in ("now", "clock", "leaps", "skippedMs", "stayMs")}
        waited = int((sent - began) * 1000) + (answer.get("waitedMs") or 0)
        return [run | times | {"waitedMs": waited, "instance": self._instance} for run in answer["runs"]]

    async def _post(self, key: uuid.UUID, count: int, wait: float, patience: float, confirmed: str) -> Json:
        body, headers = {**self._terms, "max": count, "waitMs": milliseconds(wait)}, {"Idempotency-Key": key}
        path = f"/v1/claims?instance={self._instance}&confirmed={confirmed}&messageBytes={MIN_BYTES}{self._short}"
        return await self._nodes.send(
            "POST", path, body, headers=headers, patience=patience, wait=wait, final=OLD_CLUSTER
        )

    async def _renew(self, leases: list[Json]) -> bool:
        """Returns whether it has renewed all of these leases."""
        try:
            for lease in leases:
                path, headers = run_path(lease["runId"], "/lease"), {"Run-Epoch": lease["epoch"]}
                await self._nodes.send("PUT", path, {}, headers=headers, patience=2.0)
        except RunlogError:  # the next regular renewal deals with the cause
            return False
        return True
