"""Requests the lease of one particular run, and creates the run if it does not exist.

This is one of two ways to get a lease. The other is a claim, for which the cluster chooses the runs (`_claims.py`).
"""

import asyncio
import math
import time
import uuid
from collections.abc import Awaitable, Callable
from typing import NamedTuple, cast

from .._api_types import JsonObject, LeasedRun
from .._cluster._api_paths import milliseconds, run_path
from .._cluster._nodes import Nodes
from .._cluster._run_reads import find_run
from .._errors import RunlogError
from .._events import without_none
from ._held_run import HeldRun

_MAX_POLL_TIME = 10.0


class WantedRun(NamedTuple):
    """The run that a caller wants to hold. The cluster chooses each id that is None."""

    run_id: str | None
    thread_id: str | None
    new_run_fields: JsonObject
    """The fields that only a new run gets."""
    agent: str | None


class GrantedLease(NamedTuple):
    """A run with its new lease."""

    run: LeasedRun
    requested_at: float
    """The monotonic time of the request. The lease has not begun earlier."""


class LeaseRequests:
    """Makes single attempts to get a lease. `wait` is the time that the caller has left."""

    def __init__(self, nodes: Nodes, lease_fields: Callable[[], JsonObject], takeover: float) -> None:
        self._nodes, self._lease_fields, self._takeover = nodes, lease_fields, takeover

    async def create(self, wanted: WantedRun, wait: float) -> GrantedLease:
        """Creates a run with a lease."""
        requested_at = time.monotonic()
        body = without_none({"runId": wanted.run_id, "threadId": wanted.thread_id, **wanted.new_run_fields})
        # `retries` tells the cluster that this host can continue a failed run.
        body |= {**self._lease_fields(), "takeoverMs": milliseconds(self._takeover), "retries": True}
        key = {"Idempotency-Key": uuid.uuid4()}
        run = await self._nodes.send(
            "POST", "/v1/runs", body, headers=key, retry_timeout=_retry_timeout_for(wait), urgent=True
        )
        return GrantedLease(cast(LeasedRun, run), requested_at)

    async def take_over_or_create(self, run_id: str, wanted: WantedRun, wait: float) -> GrantedLease:
        """Gets the lease of a run that may exist already."""
        # Read the run first, instead of trying to create it. A ticket (a short-lived credential) for one thread may
        # acquire a run of that thread, but may not choose the id of a new run.
        run = await find_run(self._nodes, run_id, retry_timeout=_retry_timeout_for(wait))
        if run is None:
            if wanted.agent is not None:
                raise RunlogError("run_not_found", f"run {run_id} does not exist. Only `ask` gives a run an agent")
            return await self.create(wanted, wait)
        if wanted.thread_id is not None and wanted.thread_id != run["threadId"]:
            raise RunlogError("run_exists", f"run {run_id} belongs to the thread {run['threadId']}")
        requested_at = time.monotonic()
        lease = await self._take_over(run_id, wanted.agent, wait)
        return GrantedLease(cast(LeasedRun, run | lease), requested_at)

    async def _take_over(self, run_id: str, agent: str | None, wait: float) -> JsonObject:
        poll_time = min(wait, _MAX_POLL_TIME)
        body = without_none(
            {**self._lease_fields(), "waitMs": math.ceil(poll_time * 1000), "retries": True, "agent": agent}
        )
        key = {"Idempotency-Key": uuid.uuid4()}
        path = run_path(run_id, "/lease")
        return await self._nodes.send(
            "POST", path, body, headers=key, retry_timeout=_retry_timeout_for(wait), wait=poll_time
        )


async def retry_while_busy(acquire: Callable[[float], Awaitable[HeldRun]], wait: float) -> HeldRun:
    """Repeats `acquire` for up to `wait` seconds, and gives each call the time that is left."""
    deadline = time.monotonic() + wait
    while True:
        try:
            return await acquire(max(0.0, deadline - time.monotonic()))
        except RunlogError as error:
            # The request was retried already. Callers get one code for all cases in which the cluster does not work.
            if error.code in ("unavailable", "outcome_unknown"):
                raise RunlogError("unreachable", error.detail, error.problem) from error
            if not _is_busy(error) or time.monotonic() >= deadline:
                raise
        await asyncio.sleep(0.1)


def _is_busy(error: RunlogError) -> bool:
    """Returns whether the run has a host, its thread has another run, or it is not ready yet (the field `wait`)."""
    return error.code in ("lease_held", "thread_busy") or "wait" in error.problem


def _retry_timeout_for(wait: float) -> float:
    """Returns the retry timeout of an acquisition.

    Even a caller that does not want to wait survives a broken connection.
    """
    return max(wait, 2.0)
