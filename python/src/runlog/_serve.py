"""The loop of `Client.serve`, which gets ready runs from the cluster and executes them.

The host gets runs with claims. A claim is a long poll that returns ready runs with their leases. Each run occupies one
of `concurrency` slots. While all slots are taken, the host only sends heartbeats, which are claims for zero runs. The
loop ends when the client drains or closes, or when the host has had no run for `idle` seconds.
"""

import asyncio
import contextlib
import math
import time
from collections.abc import Awaitable, Callable
from typing import Any

from ._cluster._nodes import POLL_TIME, logger
from ._errors import RunlogError
from ._hosting import Outcome
from ._lease._claims import Claims
from ._lease._concurrency_slots import ConcurrencySlots
from ._lease._held_run import HeldRun
from ._lease._leases import Leases
from ._runtime._deferred_cancels import uninterrupted
from ._runtime._own_tasks import start_task

_SHORTEST_WAIT = 0.25  # a claim may wait so long while runs are in progress, even if `idle` is shorter
_LAST_CLAIM_GRACE_TIME = 10.0  # for so long after its idle time, a host still waits for the response to its last claim
_LEAVE_TIME = 1.0  # for so long, a host tries to say that it leaves


class Serving:
    """One call of `serve`."""

    def __init__(
        self,
        claims: Claims,
        leases: Leases,
        execute_run: Callable[[HeldRun], Awaitable[Outcome]],
        concurrency: int,
        idle: float,
    ) -> None:
        self._claims, self._leases, self._execute_run = claims, leases, execute_run
        self._slots = ConcurrencySlots(concurrency)
        self._idle = idle
        self._tasks: dict[asyncio.Task[None], HeldRun] = {}  # one for each run in progress
        self._last_run_ended_at = time.monotonic()  # the idle time counts from here
        self._claimed_count = 0

    async def run(self) -> int:
        """Serves until the client drains or has been idle, and returns the number of runs.

        If its task is cancelled, it releases the runs.
        """
        will_claim = not self._leases.stopping.done()
        # A drain or a close waits for the outer block. `all_dropped` waits for the inner one, which can get leases.
        with self._leases.delay_shutdown():
            try:
                with self._leases.expect_runs():
                    await self._claim_until_stop()
                if self._leases.stopping.done():  # the drain or the close ends the runs
                    await self._leases.all_dropped()
            finally:
                await uninterrupted(self._leave(may_have_claimed=will_claim))
        if self._leases.stopping.done() and self._leases.stopping.result() == "closed":
            raise RunlogError("closed", "the client was closed")
        return self._claimed_count

    async def _claim_until_stop(self) -> None:
        """Claims runs until the host is idle or the client stops. An idle host also ends if its last claim hangs."""
        claiming = start_task(self._claim_until_idle())
        ends: list[asyncio.Future[Any]] = [claiming, self._leases.stopping]
        try:
            while not any(end.done() for end in ends):
                left = self._idle_time_left() + _LAST_CLAIM_GRACE_TIME
                if not left > 0:
                    break
                await asyncio.wait(ends, timeout=min(left, 3600), return_when=asyncio.FIRST_COMPLETED)
            if claiming.done():
                claiming.result()
        except BaseException:
            self._release_runs()  # the agents stop now, also if the end of the claim takes long
            raise
        finally:
            claiming.cancel()
            await uninterrupted(self._end_claim(claiming))

    async def _claim_until_idle(self) -> None:
        """Claims and starts runs. When the idle time is over, it returns only after a claim has found no work."""
        await self._claims.wait_for_upgrade()
        while not self._leases.stopping.done():
            await self._wait_for_free_slot()
            began, was_idle = time.monotonic(), not self._tasks
            shortest_wait = 0.0 if was_idle else _SHORTEST_WAIT
            wait = min(POLL_TIME, max(self._idle_time_left(), shortest_wait))
            runs = await self._claims.claim(self._slots, wait)
            self._claimed_count += len(runs)
            for run in runs:
                # The node has waited for work, so the lease began at least `waitedMs` after the request.
                lease_began = began + run["waitedMs"] / 1000
                self._start(self._leases.adopt(run, lease_began, claimed=True))
            if runs:
                await _let_agents_begin()
            else:
                if was_idle and self._idle_time_left() <= 0:
                    return
                # A node that shuts down responds at once. This pause prevents a busy loop.
                await asyncio.sleep(began + min(wait, 0.05) - time.monotonic())

    async def _wait_for_free_slot(self) -> None:
        if self._slots.free:
            return
        heartbeats = start_task(self._send_heartbeats())
        try:
            await self._slots.until(lambda free: free > 0)
        finally:
            heartbeats.cancel()

    async def _send_heartbeats(self) -> None:
        while not self._slots.free:
            # The cluster counts a host as alive for one lease time after the end of its last claim.
            await asyncio.sleep(self._leases.lease / 4)
            await self._claims.send_heartbeat()

    def _idle_time_left(self) -> float:
        """Returns the seconds until the host may end as idle. That time does not pass while runs are in progress."""
        return self._idle if self._tasks else self._last_run_ended_at + self._idle - time.monotonic()

    def _start(self, held_run: HeldRun) -> None:
        held_run.slots = self._slots
        stays_without_work = self._idle == math.inf
        is_serverless = self._leases.is_invocation
        # While it has a free slot, a lasting host can keep a run that only waits.
        held_run.has_lasting_host = stays_without_work and not is_serverless
        # A run that only waits for its children may stay on its host for a while. That would delay the host's idle end.
        if held_run.claim and stays_without_work:
            held_run.stay_time = (held_run.claim.get("stayMs") or 0) / 1000
        self._slots.request(held_run)
        task = start_task(self._execute(held_run))
        self._tasks[task] = held_run
        task.add_done_callback(self._on_task_done)

    async def _execute(self, held_run: HeldRun) -> None:
        """Executes a run, and logs its outcome."""
        try:
            outcome = await self._execute_run(held_run)
        except RunlogError as error:
            logger.error("cannot serve run %s: %s", held_run.run_id, error)
            return
        if held_run.probe.is_crash_test:  # a crash test gets the outcome instead of the logger
            held_run.probe.ended(outcome.error)
        elif outcome.status == "failed":
            logger.error("the agent of run %s failed", held_run.run_id, exc_info=outcome.error)
        elif outcome.status == "released" and outcome.error:
            logger.error("cannot continue run %s: %s", held_run.run_id, outcome.error)
        elif outcome.status == "released" and held_run.waits_for:
            logger.info("run %s waits without a host", held_run.run_id)
        else:
            logger.info("run %s: %s", held_run.run_id, outcome.status)

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        held_run = self._tasks.pop(task)
        self._slots.give_up(held_run)
        if task.cancelled() and not held_run.dropped.is_set():  # asyncio.run has cancelled the task before it began
            self._release_unstarted(held_run)
        self._last_run_ended_at = time.monotonic()

    def _release_unstarted(self, held_run: HeldRun) -> None:
        """Releases a run whose agent has not begun. It must not wait until its lease expires."""
        held_run.release("the host stops")
        self._start(held_run)  # the run has stopped, so its task only tells the cluster

    async def _end_claim(self, claiming: asyncio.Task[None]) -> None:
        """Waits for the end of the cancelled claim, and releases the runs that it has got nevertheless."""
        while not claiming.done():
            await asyncio.wait([claiming], timeout=0.5)
            claiming.cancel()  # the HTTP client can miss a cancel while it connects
        with contextlib.suppress(asyncio.TimeoutError):
            requested_at = time.monotonic()
            for run in await self._leases.drain_deadline.send(self._claims.end_pending()):
                self._release_unstarted(self._leases.adopt(run, requested_at, claimed=True))

    def _release_runs(self) -> None:
        for held_run in self._tasks.values():
            held_run.release()
            held_run.functions.abandon()  # do not wait for the user's functions that are still running

    async def _leave(self, *, may_have_claimed: bool) -> None:
        """Releases the remaining runs, and tells the cluster that this host is gone."""
        while self._tasks:
            self._release_runs()
            await asyncio.wait([*self._tasks])
        if may_have_claimed:
            with contextlib.suppress(asyncio.TimeoutError):
                await self._leases.drain_deadline.send(self._claims.leave(), _LEAVE_TIME)


async def _let_agents_begin() -> None:
    """Yields two turns of the event loop: one for the task of each new run, and one for the task of its agent."""
    await asyncio.sleep(0)
    await asyncio.sleep(0)
