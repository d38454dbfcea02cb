"""Claims runs that are ready, with long polls (POST /v1/claims). Each claimed run comes with its lease.

A lease can expire although its host still works on the run. That host must not take the run over from itself. So before
a node hands out such runs, it lists their leases in `expired`, with a token in `confirmation`. The host *confirms* that
it works on none of them by repeating the claim with that token in the parameter `confirmed`.
"""

import asyncio
import contextlib
import math
import time
import uuid
from collections.abc import Callable
from typing import cast

from .._api_types import ClaimResponse, JsonObject, LeasedRun, LeaseRef
from .._cluster._api_paths import milliseconds, run_path
from .._cluster._conversation_cache import MIN_CONVERSATION_BYTES
from .._cluster._levels import LEVEL_13_LIFETIMES, Levels
from .._cluster._nodes import POLL_TIME, Nodes
from .._cluster._request_failures import OLD_CLUSTER_CODES
from .._errors import RunlogError
from ._concurrency_slots import ConcurrencySlots

MAX_TAKEOVERS = 1_000_000
"""The highest `maxTakeovers` of a claim."""

_MAX_RUNS = 1000  # that one claim can ask for
# A claim asks for at most 1.5 times as many runs as the last one has got, so that the fastest host does not take a
# whole burst. That limit never falls below this number.
_MIN_RUNS = 4
# The value of `confirmed` while the host has no token to send. It makes the node ask for a confirmation.
_NOTHING_CONFIRMED = "none"
_SHORT_RETRY_TIME = 2.0  # seconds, for requests whose failure the host can ignore


class Claims:
    """The claims of one `serve`, one after the other."""

    def __init__(
        self,
        nodes: Nodes,
        levels: Levels,
        fields: JsonObject,
        works_on: Callable[[str, int], bool],
        above_chars: int | None,
    ) -> None:
        """`fields` are those that all claims have.

        `above_chars` is set if the host summarizes conversations: it is the length above which one needs a summary.

        `works_on` says whether this host still works on a run at an epoch.
        """
        self._works_on = works_on
        self._nodes, self._levels, self._fields = nodes, levels, fields
        self._summary_query = f"&summarized=true&aboveChars={above_chars}" if above_chars else ""
        # The idempotency key of a claim without a response, which may have got runs.
        self._pending_key: uuid.UUID | None = None
        self._next_count = _MIN_RUNS  # the most runs that the next claim asks for
        # Identifies this `serve`. If it gives a run back, the cluster does not give it that run again.
        self._instance = uuid.uuid4().hex

    async def claim(self, slots: ConcurrencySlots, wait: float) -> list[LeasedRun]:
        """Returns runs for the free slots, each with a lease.

        If the call is cancelled, `end_pending` returns its runs.
        """
        if self._summary_query:
            await self._levels.require(LEVEL_13_LIFETIMES, "summarize", math.inf)
        key = self._pending_key = uuid.uuid4()
        count = min(slots.free, self._next_count, _MAX_RUNS)
        ending = asyncio.create_task(self._end_early(key, slots, count))
        try:
            warning = "serve waits until all nodes have a version with claims"
            runs = await self._nodes.when_upgraded(lambda: self._send(key, count, wait, math.inf), warning)
        finally:
            ending.cancel()
        self._pending_key = None
        self._next_count = max(_MIN_RUNS, len(runs) * 3 // 2)
        return runs

    async def send_heartbeat(self) -> None:
        """Claims zero runs.

        This shows that a full host is alive, so that the runs that wait for it do not end as lost.
        """
        with contextlib.suppress(RunlogError):  # the next claim reports it
            await self._send(uuid.uuid4(), 0, POLL_TIME, math.inf)

    async def end_pending(self) -> list[LeasedRun]:
        """Ends a claim whose response has not arrived, and returns the runs that it has got."""
        key, self._pending_key = self._pending_key, None
        if key:
            with contextlib.suppress(RunlogError):  # then their leases expire
                return await self._send(key, 0, 0.0, _SHORT_RETRY_TIME)
        return []

    async def leave(self) -> None:
        """Tells the cluster that this host is gone.

        The cluster can start ("wake") hosts with a webhook. It then does so at once for the next ready run.
        """
        path = f"/v1/claims?instance={self._instance}&leaves=true"
        with contextlib.suppress(RunlogError):  # then the wake comes a lease later
            await self._nodes.send("POST", path, {**self._fields, "max": 0}, final_codes=OLD_CLUSTER_CODES)

    async def _end_early(self, key: uuid.UUID, slots: ConcurrencySlots, count: int) -> None:
        """Ends a waiting claim when the host has fewer free slots than the claim has asked for.

        That happens when a run has given up its slot to wait for its children, and takes a slot again. A second request
        with the same key ends the first. The response to the first has the runs, if there are any.
        """
        await slots.until(lambda free: free < count)
        with contextlib.suppress(RunlogError):
            await self._send(key, 0, 0.0, _SHORT_RETRY_TIME)

    async def _send(self, key: uuid.UUID, count: int, wait: float, retry_timeout: float) -> list[LeasedRun]:
        """Sends a claim, and returns its runs.

        If the node asks for a confirmation, there are two cases. If this host works on none of the expired runs, it
        confirms. Otherwise it renews the leases of its own runs, and claims again without confirming. If a renewal
        fails, the result is empty.
        """
        began = sent = time.monotonic()
        response = await self._post(key, count, wait, retry_timeout, _NOTHING_CONFIRMED)
        while confirmation := response.get("confirmation"):
            still_held = [lease for lease in response["expired"] if self._works_on(lease["runId"], lease["epoch"])]
            if not await self._renew(still_held):
                return []
            sent = time.monotonic()
            response = await self._post(
                key, count, 0.0, retry_timeout, _NOTHING_CONFIRMED if still_held else confirmation
            )
        # Each run also gets the response's fields about time: the state of the cluster's clocks, and how long the host
        # may keep a run that waits for children (`stayMs`). `waitedMs` is the time that passed before its lease began.
        times = {name: response.get(name) for name in ("now", "clock", "leaps", "skippedMs", "stayMs")}
        waited = int((sent - began) * 1000) + (response.get("waitedMs") or 0)
        runs = [run | times | {"waitedMs": waited, "instance": self._instance} for run in response["runs"]]
        return cast(list[LeasedRun], runs)

    async def _post(
        self, key: uuid.UUID, count: int, wait: float, retry_timeout: float, confirmed: str
    ) -> ClaimResponse:
        body, headers = {**self._fields, "max": count, "waitMs": milliseconds(wait)}, {"Idempotency-Key": key}
        path = f"/v1/claims?instance={self._instance}&confirmed={confirmed}"
        # The node leaves out a conversation of more than `messageBytes`. The host then reads it with its own request.
        path += f"&messageBytes={MIN_CONVERSATION_BYTES}{self._summary_query}"
        response = await self._nodes.send(
            "POST", path, body, headers=headers, retry_timeout=retry_timeout, wait=wait, final_codes=OLD_CLUSTER_CODES
        )

        return cast(ClaimResponse, response)

    async def _renew(self, leases: list[LeaseRef]) -> bool:
        """Returns whether it has renewed all of these leases."""
        try:
            for lease in leases:
                path, headers = run_path(lease["runId"], "/lease"), {"Run-Epoch": lease["epoch"]}
                await self._nodes.send("PUT", path, {}, headers=headers, retry_timeout=_SHORT_RETRY_TIME)
        except RunlogError:  # the next regular renewal deals with the cause
            return False
        return True
