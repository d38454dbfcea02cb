"""Follows the time of a temporary node, which a test can move (POST /v1/test/clock)."""

import asyncio
from collections.abc import Callable

from .._cluster._nodes import Nodes, milliseconds
from .._errors import RunlogError
from .._lease._leases import Hold
from ._waits import Waits

_WAIT = 20.0


class Skips:
    """Keeps a request open while a client has runs at such a node. It reports which of them only wait."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._runs: dict[Hold, Callable[[], Waits | None]] = {}
        self._skipped = 0
        self._task: asyncio.Task[None] | None = None

    def watch(self, hold: Hold, waits: Callable[[], Waits | None]) -> None:
        """`waits` returns the waits of the run, if they are all that is left of its work."""
        if hold.clock.can_skip:
            self._runs[hold] = waits
            hold.clock.skip_to(self._skipped)  # the skip can be faster than the answer that gives the run
            self._task = self._task or asyncio.create_task(self._follow())

    def forget(self, hold: Hold) -> None:
        """Ends the request with the last run."""
        if self._runs.pop(hold, None) and not self._runs and self._task:
            self._task.cancel()
            self._task, self._skipped = None, 0

    async def _follow(self) -> None:
        number = 0
        while self._task is asyncio.current_task():
            resting = [hold for hold, of in self._runs.items() if (waits := of()) and waits.rests]
            waiting = [{"runId": hold.run_id, "epoch": hold.epoch} for hold in resting]
            body = {"round": number, "waiting": waiting, "waitMs": milliseconds(_WAIT)}
            try:
                answer = await self._nodes.send("POST", "/v1/test/clock", body, patience=0, wait=_WAIT)
            except RunlogError as error:
                if error.code in ("not_found", "closed"):
                    return
                await asyncio.sleep(0.5)
                continue
            number, self._skipped = answer["round"], answer["skippedMs"]
            for hold in self._runs:
                hold.clock.skip_to(self._skipped)
