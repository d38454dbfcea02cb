"""Keeps track of the runs whose leases a client has. A lease is the right to write to a run.

The life of a lease: `acquire` requests it, or `serve` gets it with a claim. `adopt` makes it a `HeldRun`, and renews it
from then on. If the run is left unfinished, `release` tells the cluster. Last, `drop` ends the renewals.

A client shuts down with `drain`, which lets the running steps finish, or with `close`, which stops all runs at once.
Both wait until each run is dropped. `HeldRun.release` only stops the work, and sends no request.
"""

import asyncio
import contextlib
import functools
import math
import uuid
from collections.abc import Iterator

from .._api_types import JsonObject, LeasedRun
from .._cluster._api_paths import milliseconds, run_path
from .._cluster._nodes import Nodes
from .._errors import RunlogError
from .._runtime._own_tasks import start_task
from ._acquisition import LeaseRequests, WantedRun, retry_while_busy
from ._cancel_watch import CancelWatch
from ._drain_deadline import DrainDeadline, avoid_silent_nodes
from ._held_run import HeldRun
from ._renewal import Renewer

_CLEANUP_TIME_AFTER_DRAIN = 0.5


class Leases:
    """The held runs of a client. A serverless host has one `Leases` for each of its invocations."""

    def __init__(self, nodes: Nodes, lease: float, takeover: float, holder: str | None = None) -> None:
        """`lease` is the lease time, and `takeover` is how long a run then waits for another host, both in seconds.

        `holder` is the name of this host in its leases. With None, it gets a random one.
        """
        self.lease, self.takeover = lease, takeover
        self.is_invocation = False
        """Whether they belong to such an invocation, whose time is limited."""
        self.drain_deadline = DrainDeadline()
        self._nodes, self._holder_name = nodes, holder
        self._acquiring: set[str] = set()  # the ids of the runs for which a request for a lease is in progress
        self._held_runs: dict[str, HeldRun] = {}  # by run id, each with its newest lease
        self._run_ends: set[asyncio.Event] = set()  # one for each held run, and for each `expect_runs` block
        self._serve_ends: set[asyncio.Event] = set()  # one for each `delay_shutdown` block
        self._silent_node_watch: asyncio.Task[None] | None = (
            None  # during a drain, it moves requests away from silent nodes
        )
        self._must_release = False  # True after `close`, or when the time of a drain is over
        self._renewer = Renewer(nodes, lease, self._held_runs)

    @functools.cached_property
    def stopping(self) -> asyncio.Future[str]:
        """Has the result `draining` or `closed` as soon as the client takes no more runs."""
        return asyncio.get_running_loop().create_future()

    @functools.cached_property
    def _holder(self) -> str:
        """The name of this host.

        It is made at its first use, so that the copies of a VM snapshot get different ones.
        """
        return self._holder_name or f"python-{uuid.uuid4()}"

    @functools.cached_property
    def _cancels(self) -> CancelWatch:
        """The long poll that tells the held runs at once when they are cancelled."""
        return CancelWatch(self._nodes, self._holder, self._held_runs)

    def lease_fields(self) -> JsonObject:
        """Returns the fields that each request for a lease has."""
        # A host that cannot renew must fail before it gets a run. Otherwise another would repeat its running step.
        self._renewer.prepare()
        return {"holder": self._holder, "leaseMs": milliseconds(self.lease)}

    async def acquire(
        self, run_id: str | None, thread_id: str | None, new_run_fields: JsonObject, agent: str | None, wait: float
    ) -> HeldRun:
        """Creates a run, or takes it over. It waits while the run has a host or is not ready, or its thread is busy.

        `new_run_fields` has the fields that only a new run gets.
        """
        wanted = WantedRun(run_id, thread_id, new_run_fields, agent)
        return await retry_while_busy(functools.partial(self._acquire_once, wanted), wait)

    async def _acquire_once(self, wanted: WantedRun, wait: float) -> HeldRun:
        if self.stopping.done():
            raise RunlogError("closed", "the client was drained or closed")
        requests = LeaseRequests(self._nodes, self.lease_fields, self.takeover)
        run_id = wanted.run_id
        if run_id is None:
            granted = await requests.create(wanted, wait)
            return self.adopt(granted.run, granted.requested_at)
        if run_id in self._held_runs or run_id in self._acquiring:  # the cluster would let a holder fence itself
            raise RunlogError("lease_held", f"this client already records run {run_id}")
        self._acquiring.add(run_id)
        try:
            granted = await requests.take_over_or_create(run_id, wanted, wait)
            return self.adopt(granted.run, granted.requested_at)
        finally:
            self._acquiring.remove(run_id)

    def adopt(self, run: LeasedRun, requested_at: float, *, claimed: bool = False) -> HeldRun:
        """Begins to renew a new lease. `run` is the response to a request sent at the monotonic time `requested_at`."""
        if run.get("ended"):
            raise RunlogError("run_ended", f"run {run['runId']} has ended")
        held_run = HeldRun(run | {"holder": self._holder}, self.lease, requested_at, claimed=claimed)
        self._run_ends.add(held_run.dropped)
        # This process can have lost a lease of the same run without noticing. The higher epoch wins, the other stops.
        previous = self._held_runs.get(held_run.run_id)
        fenced = RunlogError("fenced", f"run {held_run.run_id} has a newer lease")
        if previous and previous.epoch >= held_run.epoch:
            held_run.stop(fenced)
            return held_run
        if previous:
            previous.stop(fenced)
        self._held_runs[held_run.run_id] = held_run
        held_run.replaced = previous  # the new work begins when that one is dropped
        # The lease can arrive after a drain or a close has begun. Then it is treated like the runs before it.
        if self.stopping.done():
            held_run.drain()
        if self._must_release:
            held_run.release("the client was closed")
        self._cancels.watch(held_run)
        self._renewer.start(self._holder)
        return held_run

    def works_on(self, run_id: str, epoch: int) -> bool:
        """Returns whether a lease is still renewed here, even if it has expired. Any thread may call this."""
        held_run = self._held_runs.get(run_id)
        return held_run is not None and held_run.epoch == epoch and not self._renewer.is_stopped

    async def release(self, held_run: HeldRun, *, end: bool) -> None:
        """Gives a run up. With `end`, the cluster ends the run and does not wait for another host."""
        path = run_path(held_run.run_id, "/lease?takeoverMs=0" if end else "/lease")
        await self._nodes.send("DELETE", path, headers={"Run-Epoch": held_run.epoch})

    async def give_back(self, held_run: HeldRun, why: str) -> None:
        """Leaves a claimed run to other hosts."""
        assert held_run.claim is not None
        path = run_path(held_run.run_id, "/give-back")
        body = {"instance": held_run.claim["instance"], "message": why}
        await self._nodes.send("POST", path, body, headers={"Run-Epoch": held_run.epoch})

    def drop(self, held_run: HeldRun) -> None:
        """Stops renewing a lease."""
        if self._held_runs.get(held_run.run_id) is held_run:
            del self._held_runs[held_run.run_id]
        self._run_ends.discard(held_run.dropped)
        held_run.dropped.set()

    def expect_runs(self) -> contextlib.AbstractContextManager[None]:
        """Makes `all_dropped` wait for a caller that may still get leases."""
        return _tracked_in(self._run_ends)

    def delay_shutdown(self) -> contextlib.AbstractContextManager[None]:
        """Makes `drain` and `close` wait for a `serve`, which tells the cluster after its last run that it leaves."""
        return _tracked_in(self._serve_ends)

    async def all_dropped(self) -> None:
        """Returns when this process has no runs and no open claims."""
        while self._run_ends:
            await next(iter(self._run_ends)).wait()

    def begin_drain(self, within: float) -> None:
        """Takes no more runs, and starts no more steps. It releases the runs that are left after `within`."""
        self._stop_taking_runs("draining")
        self._silent_node_watch = self._silent_node_watch or start_task(avoid_silent_nodes(self._nodes))
        if within < math.inf:
            asyncio.get_running_loop().call_later(within, self._end_drain)

    async def drain(self, within: float) -> None:
        """Begins a drain, and waits for its end. The drain goes on if the caller is cancelled."""
        self.begin_drain(within)
        await self._wait_for_shutdown()

    async def close(self) -> None:
        """Releases all runs, and ends the thread that renews the leases."""
        self._stop_taking_runs("closed")
        self._release_all()
        try:
            await self._wait_for_shutdown()
        finally:
            self._renewer.stop()
            await self._cancels.close()
        await self._renewer.wait_for_thread()

    async def _wait_for_shutdown(self) -> None:
        while self._run_ends or self._serve_ends:
            events = self._run_ends or self._serve_ends
            await next(iter(events)).wait()
        if self._silent_node_watch:
            self._silent_node_watch.cancel()

    def _stop_taking_runs(self, state: str) -> None:
        if not self.stopping.done():
            self.stopping.set_result(state)
        for held_run in self._held_runs.values():
            held_run.drain()

    def _end_drain(self) -> None:
        """Releases the runs whose steps have not finished within the time of the drain."""
        for held_run in self._held_runs.values():
            held_run.cleanup_time = _CLEANUP_TIME_AFTER_DRAIN
            if self.is_invocation and not held_run.has_stopped:
                held_run.is_cut_off = True  # a run fails if too many invocations in a row have no time to finish a step
        self._release_all()
        # Give up on the releases if the number of held runs stops falling.
        self.drain_deadline.abort_when_stalled(lambda: len(self._held_runs))

    def _release_all(self) -> None:
        self._must_release = True
        for held_run in self._held_runs.values():
            held_run.release("the client was closed")
            held_run.functions.abandon()  # do not wait for the user's functions that still run


@contextlib.contextmanager
def _tracked_in(events: set[asyncio.Event]) -> Iterator[None]:
    """Keeps an event in a set during a block, and sets the event at the end."""
    done = asyncio.Event()
    events.add(done)
    try:
        yield
    finally:
        events.remove(done)
        done.set()
