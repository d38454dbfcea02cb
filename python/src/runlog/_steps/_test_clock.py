"""Keeps a host's clock in step with a test node, whose time a test can skip forward.

The node must not skip while a run still works, and the host must learn of each skip. One long poll does both
(POST /v1/test/clock): the request lists the idle runs, and the response has the total skipped time.

The node collects these lists in numbered rounds, so that it never relies on an old one. Each request names the round
of the last response, and the node responds when it begins another round.
"""

import asyncio
from collections.abc import Callable

from .._cluster._api_paths import milliseconds
from .._cluster._nodes import Nodes
from .._errors import RunlogError
from .._lease._held_run import HeldRun
from .._runtime._own_tasks import start_task
from ._wait_scheduler import WaitScheduler

_WAIT = 20.0  # seconds for which the node keeps the request open


class TestClockFollower:
    """Keeps that long poll open while a client has runs at a test node."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._runs: dict[HeldRun, Callable[[], WaitScheduler | None]] = {}
        self._skipped = 0  # milliseconds
        self._task: asyncio.Task[None] | None = None

    def watch(self, held_run: HeldRun, get_scheduler: Callable[[], WaitScheduler | None]) -> None:
        """Adds a run. `get_scheduler` returns None while the run has other work than its waits."""
        if held_run.clock.can_skip:
            self._runs[held_run] = get_scheduler
            # The long poll can report a skip before the response that gives the run to this host has arrived.
            held_run.clock.skip_to(self._skipped)
            self._task = self._task or start_task(self._follow())

    def forget(self, held_run: HeldRun) -> None:
        """Removes a run. After the last run, it ends the long poll."""
        if self._runs.pop(held_run, None) and not self._runs and self._task:
            self._task.cancel()
            self._task, self._skipped = None, 0

    async def _follow(self) -> None:
        round_number = 0
        while self._task is asyncio.current_task():
            waiting = []
            for held_run, get_scheduler in self._runs.items():
                wait_scheduler = get_scheduler()
                if wait_scheduler and wait_scheduler.is_idle:
                    waiting.append({"runId": held_run.run_id, "epoch": held_run.epoch})
            body = {"round": round_number, "waiting": waiting, "waitMs": milliseconds(_WAIT)}
            try:
                response = await self._nodes.send("POST", "/v1/test/clock", body, retry_timeout=0, wait=_WAIT)
            except RunlogError as error:
                if error.code in ("not_found", "closed"):
                    return
                await asyncio.sleep(0.5)
                continue
            round_number, self._skipped = response["round"], response["skippedMs"]
            for held_run in self._runs:
                held_run.clock.skip_to(self._skipped)
