"""Learns of cancels at once, also while no run appends (POST /v1/cancels)."""

import asyncio
import math
import time
from collections.abc import Mapping
from typing import Protocol

from .._cluster._nodes import POLL_TIME, Nodes, milliseconds
from .._errors import RunlogError

_SHORT_RUN = 0.05  # a run that ends within this time causes no request
_AFTER_NOTHING = 0.1  # a node that shuts down answers early
_AFTER_REJECTION = 60.0


class _Hold(Protocol):
    run_id: str

    def cancel(self) -> None: ...


class Cancels:
    """Keeps one request open while the client has runs. On an old cluster, only appends and renewals report cancels."""

    def __init__(self, nodes: Nodes, holder: str, holds: Mapping[str, _Hold]) -> None:
        self._nodes, self._holder, self._holds = nodes, holder, holds
        self._known: dict[str, float] = {}  # when the cluster has named each cancelled run
        self._task: asyncio.Task[None] | None = None

    def watch(self, hold: _Hold) -> None:
        """Begins to watch a new hold."""
        if hold.run_id in self._known:  # the cancel has overtaken the answer with the lease
            hold.cancel()
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._watch_all())

    async def close(self) -> None:
        """Ends the open request."""
        if self._task:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _watch_all(self) -> None:
        await asyncio.sleep(_SHORT_RUN)
        while self._holds:
            try:
                if not await self._ask():
                    await asyncio.sleep(_AFTER_NOTHING)
            except RunlogError:
                await asyncio.sleep(_AFTER_REJECTION)

    async def _ask(self) -> bool:
        """Returns whether the answer had a new cancel, or has taken its time."""
        began = time.monotonic()
        # The cluster also names a run that this client has dropped, until its lease expires.
        self._known = {id: at for id, at in self._known.items() if id in self._holds or began - at < POLL_TIME}
        body = {"holder": self._holder, "known": [*self._known], "waitMs": milliseconds(POLL_TIME)}
        answer = await self._nodes.send(
            "POST", "/v1/cancels", body, patience=math.inf, wait=POLL_TIME, final=["upgrade_pending"]
        )
        new = {run["runId"] for run in answer["runs"]} - self._known.keys()
        for run_id in new:
            self._known[run_id] = time.monotonic()
            if hold := self._holds.get(run_id):
                hold.cancel()
        return bool(new) or time.monotonic() - began >= _AFTER_NOTHING
