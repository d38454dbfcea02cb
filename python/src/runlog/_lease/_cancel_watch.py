"""Tells a host at once when one of its runs is cancelled, with a long poll (POST /v1/cancels).

Otherwise the host would learn of a cancel only from its next append or renewal.
"""

import asyncio
import math
import time
from collections.abc import Mapping
from typing import Protocol

from .._cluster._api_paths import milliseconds
from .._cluster._nodes import POLL_TIME, Nodes
from .._errors import RunlogError
from .._runtime._own_tasks import start_task

_SHORT_RUN_TIME = 0.05  # a run that ends within this time causes no request
_MIN_POLL_TIME = 0.1  # a node that shuts down responds at once, which must not cause a busy loop
_PAUSE_AFTER_REJECTION = 60.0


class _Cancellable(Protocol):
    """The part of `HeldRun` that this module needs."""

    run_id: str

    def cancel(self) -> None: ...


class CancelWatch:
    """Keeps one request open while the client has runs."""

    def __init__(self, nodes: Nodes, holder: str, held_runs: Mapping[str, _Cancellable]) -> None:
        self._nodes, self._holder, self._held_runs = nodes, holder, held_runs
        self._reported_at: dict[str, float] = {}  # when the cluster has reported each cancelled run
        self._task: asyncio.Task[None] | None = None

    def watch(self, held_run: _Cancellable) -> None:
        """Begins to watch a run that the client has acquired."""
        if held_run.run_id in self._reported_at:  # the cancel has overtaken the response with the lease
            held_run.cancel()
        if self._task is None or self._task.done():
            self._task = start_task(self._watch_all())

    async def close(self) -> None:
        """Ends the open request."""
        if self._task:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _watch_all(self) -> None:
        await asyncio.sleep(_SHORT_RUN_TIME)
        while self._held_runs:
            try:
                if not await self._poll():
                    await asyncio.sleep(_MIN_POLL_TIME)
            except RunlogError:
                await asyncio.sleep(_PAUSE_AFTER_REJECTION)

    async def _poll(self) -> bool:
        """Sends one poll. Returns whether the next may follow at once: after a new cancel, or after a real wait."""
        began = time.monotonic()
        # `known` lists the cancels that this client has heard of, so that they do not end the poll. The cluster also
        # reports a run that this client has dropped, until its lease expires. So it stays in `known` for a while.
        self._reported_at = {
            id: at for id, at in self._reported_at.items() if id in self._held_runs or began - at < POLL_TIME
        }
        body = {"holder": self._holder, "known": [*self._reported_at], "waitMs": milliseconds(POLL_TIME)}
        response = await self._nodes.send("POST", "/v1/cancels", body, retry_timeout=math.inf, wait=POLL_TIME)
        new = {run["runId"] for run in response["runs"]} - self._reported_at.keys()
        for run_id in new:
            self._reported_at[run_id] = time.monotonic()
            if held_run := self._held_runs.get(run_id):
                held_run.cancel()
        return bool(new) or time.monotonic() - began >= _MIN_POLL_TIME
