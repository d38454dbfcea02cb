"""Claims runs that are ready, with long polls (POST /v1/claims). Each claimed run comes with its lease.

A host must not take a run over from itself. Say that its lease on `r1` has expired during a network outage, while the
agent goes on. The node does not hand `r1` out at once. It responds with `expired: [r1]` and a token, and the host

- renews the lease and claims again, if it still works on `r1`.
- repeats the claim with the token otherwise. That *confirms* that it can take `r1`.
"""

import contextlib
import math
import time
import uuid
from collections.abc import Callable
from typing import cast

from .._api_types import ClaimResponse, JsonObject, LeasedRun, LeaseRef
from .._cluster._api_paths import milliseconds, run_path
from .._cluster._conversation_cache import MIN_CONVERSATION_BYTES
from .._cluster._nodes import POLL_TIME, Nodes
from .._errors import RunlogError
from .._runtime._own_tasks import start_task
from .._warnings import warn_once
from ._concurrency_slots import ConcurrencySlots

MAX_TAKEOVERS = 1_000_000
"""The highest `maxTakeovers` of a claim."""

_MAX_RUNS = 1000  # that one claim can ask for
# A claim asks for at most 1.5 times as many runs as the last one has got, so that the fastest host does not take a
# whole burst. That limit never falls below this number.
_MIN_RUNS = 4
_NO_TOKEN = "none"  # says that the host can confirm, so that the node asks for it
# A response has these once: four for the run's `Clock`, and how long a run that waits for children may stay here.
_FIELDS_FOR_EACH_RUN = ("token", "now", "clock", "leaps", "skippedMs", "stayMs")
_SHORT_RETRY_TIME = 2.0  # seconds, for requests whose failure the host can ignore


class Claims:
    """The claims of one `serve`, one after the other."""

    def __init__(
        self,
        nodes: Nodes,
        fields: JsonObject,
        works_on: Callable[[str, int], bool],
        above_chars: int | None,
    ) -> None:
        """`fields` are those that all claims have.

        `works_on` says whether this host still works on a run at an epoch. `above_chars` is set if the host summarizes:
        a conversation with more characters gets a summary before the agent starts.
        """
        self._works_on = works_on
        self._nodes, self._fields = nodes, fields
        self._summary_query = f"&summarized=true&aboveChars={above_chars}" if above_chars else ""
        # The idempotency key of the claims, until one has got runs. A proxy can deliver an abandoned attempt after its
        # retry has responded. That attempt then gets the next run, and only a claim with its key hears of it.
        self._pending_key: uuid.UUID | None = None
        self._next_count = _MIN_RUNS  # the most runs that the next claim asks for
        # Identifies this `serve`. If it gives a run back, the cluster does not give it that run again.
        self._instance = uuid.uuid4().hex

    async def wait_for_upgrade(self) -> None:
        """Returns when the cluster is new enough for this package. Until then, it logs why the host gets no runs."""
        while True:
            try:
                return await self._nodes.require_level(math.inf)
            except RunlogError as error:
                if error.code != "upgrade_pending":
                    raise
                warn_once("serve waits, because %s", error.detail)

    async def claim(self, slots: ConcurrencySlots, wait: float) -> list[LeasedRun]:
        """Returns runs for the free slots, each with a lease.

        If the call is cancelled, `end_pending` returns its runs.
        """
        key = self._pending_key = self._pending_key or uuid.uuid4()
        count = min(slots.free, self._next_count, _MAX_RUNS)
        ending = start_task(self._end_early(key, slots, count))
        try:
            runs = await self._send(key, count, wait, math.inf)
        finally:
            ending.cancel()
        if runs:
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
        """Ends a claim of which an attempt may still wait, and returns the runs that it has got."""
        key, self._pending_key = self._pending_key, None
        if key:
            with contextlib.suppress(RunlogError):  # then their leases expire
                return await self._send(key, 0, 0.0, _SHORT_RETRY_TIME)
        return []

    async def leave(self) -> None:
        """Tells the cluster that this host is gone. If a webhook starts hosts, the next ready run calls it at once."""
        path = f"/v1/claims?instance={self._instance}&leaves=true"
        with contextlib.suppress(RunlogError):  # then that call comes a lease later
            await self._nodes.send("POST", path, {**self._fields, "max": 0})

    async def _end_early(self, key: uuid.UUID, slots: ConcurrencySlots, count: int) -> None:
        """Ends a waiting claim when the host has fewer free slots than the claim has asked for.

        A run frees its slot while it waits for its children, and can take one again during the claim. A second request
        with the same key ends the first. The response to the first has the runs, if there are any.
        """
        await slots.until(lambda free: free < count)
        with contextlib.suppress(RunlogError):
            await self._send(key, 0, 0.0, _SHORT_RETRY_TIME)

    async def _send(self, key: uuid.UUID, count: int, wait: float, retry_timeout: float) -> list[LeasedRun]:
        """Sends a claim, and returns its runs. It returns none if it fails to renew an expired lease of this host."""
        began = sent = time.monotonic()
        response = await self._post(key, count, wait, retry_timeout, _NO_TOKEN)
        while confirmation := response.get("confirmation"):
            still_held = [lease for lease in response["expired"] if self._works_on(lease["runId"], lease["epoch"])]
            if not await self._renew(still_held):
                return []
            sent = time.monotonic()
            token = _NO_TOKEN if still_held else confirmation
            response = await self._post(key, count, 0.0, retry_timeout, token)
        shared_fields = {name: response.get(name) for name in _FIELDS_FOR_EACH_RUN}
        # The leases began at least this long after the first request. `serve` counts their time from there.
        waited_for_lease = int((sent - began) * 1000) + (response.get("waitedMs") or 0)
        shared_fields |= {"waitedMs": waited_for_lease, "instance": self._instance}
        return cast(list[LeasedRun], [run | shared_fields for run in response["runs"]])

    async def _post(
        self, key: uuid.UUID, count: int, wait: float, retry_timeout: float, confirmed: str
    ) -> ClaimResponse:
        body, headers = {**self._fields, "max": count, "waitMs": milliseconds(wait)}, {"Idempotency-Key": key}
        path = f"/v1/claims?instance={self._instance}&confirmed={confirmed}"
        # The node leaves out a conversation of more than `messageBytes`. The host then reads it with its own request.
        path += f"&messageBytes={MIN_CONVERSATION_BYTES}{self._summary_query}"
        response = await self._nodes.send(
            "POST", path, body, headers=headers, retry_timeout=retry_timeout, wait=wait, with_token=True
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
