"""Asks the cluster for runs that are ready (POST /v1/claims)."""

import asyncio
import contextlib
import math
import uuid

from ._errors import RunlogError
from ._events import Json
from ._nodes import POLL_TIME, Nodes, logger, milliseconds

MAX_TAKEOVERS = 1_000_000
"""The highest `maxTakeovers` of a claim."""

_MAX_RUNS = 1000  # that one claim can ask for
# A claim asks for this many runs, or for half more than the last one has got. So the fastest host does not take a whole
# burst.
_FEW_RUNS = 4
_OLD_CLUSTER = ("not_found", "upgrade_pending")


class Claims:
    """The claims of one `serve`, one after the other."""

    def __init__(self, nodes: Nodes, terms: Json) -> None:
        """`terms` are the members that all claims have."""
        self._nodes, self._terms = nodes, terms
        self._unanswered: uuid.UUID | None = None  # the key of a claim that may have got runs
        self._portion = _FEW_RUNS  # the most runs that the next claim asks for
        self._warned = False

    async def claim(self, count: int, wait: float) -> list[Json]:
        """Returns up to `count` runs, each with a lease. If the call is cancelled, `abandoned` has its runs."""
        key = self._unanswered = uuid.uuid4()
        while True:
            url = self._nodes.current
            try:
                runs = await self._send(key, min(count, self._portion, _MAX_RUNS), wait, math.inf)
            except RunlogError as error:
                if error.code not in _OLD_CLUSTER:
                    raise
                if not self._warned:
                    logger.warning("serve waits until all nodes have a version with claims: %s", error)
                self._warned = True
                self._nodes.leave(url)
                await asyncio.sleep(0.5)
            else:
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

    async def _send(self, key: uuid.UUID, count: int, wait: float, patience: float) -> list[Json]:
        body, headers = {**self._terms, "max": count, "waitMs": milliseconds(wait)}, {"Idempotency-Key": key}
        answer = await self._nodes.send(
            "POST", "/v1/claims", body, headers=headers, patience=patience, wait=wait, final=_OLD_CLUSTER
        )
        return [run | {"now": answer.get("now")} for run in answer["runs"]]
