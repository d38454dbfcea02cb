"""Keeps track of the runs whose leases a client has. A lease is the right to write to a run.

A run enters with `acquire` or `adopt`, and its lease is then renewed until `drop`. A client ends in one of two ways:
`drain` lets the running steps finish first, and `close` releases all runs at once.

A release has two parts. `HeldRun.release` only stops the work in this process. `Leases.release` tells the cluster.
A run is *claimed* if `serve` has asked for any ready run, and the cluster has chosen this one.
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
from .._cluster._request_failures import OLD_CLUSTER_CODES
from .._errors import RunlogError
from ._acquisition import LeaseRequests, WantedRun, retry_while_busy
from ._cancel_watch import CancelWatch
from ._drain_deadline import LastRequests, avoid_silent_nodes
from ._held_run import HeldRun
from ._renewal import Renewer

_CLEANUP_TIME_AFTER_DRAIN = 0.5


class Leases:
    """The held runs of a client, or of one invocation of a serverless host, which `handler` makes."""

    def __init__(self, nodes: Nodes, lease: float, takeover: float, holder: str | None = None) -> None:
        """`lease` is the lease time, and `takeover` is how long a run then waits for another host, both in seconds.

        `holder` is the name of this host in its leases. With None, it gets a random one.
        """
        self.lease, self.takeover = lease, takeover
        self.is_invocation = False
        """Whether these are the leases of one invocation of a handler. `_session.py` sets it."""
        self.last_requests = LastRequests()
        """Limits the time of the requests that follow the work on a run, such as its release."""
        self._nodes, self._holder_name = nodes, holder
        self._acquiring: set[str] = set()  # the ids of the runs for which a request for a lease is in progress
        self._held_runs: dict[str, HeldRun] = {}  # by run id, each with its newest lease
        # `all_dropped` waits for these events. There is one for each held run, and one for each `claiming` block.
        self._pending: set[asyncio.Event] = set()
        # A `serve` has more to tell the cluster after its last run, so only `drain` and `close` wait for these, too.
        self._servings: set[asyncio.Event] = set()  # each is set when a `serve` has told the cluster that it leaves
        self._probing: asyncio.Task[None] | None = None  # during a drain, it moves requests away from silent nodes
        self._releasing = False  # True after `close`, or when the time of a drain is over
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
        return CancelWatch(self._nodes, self._holder, self._held_runs)

    def lease_fields(self) -> JsonObject:
        """Returns the fields that each request for a lease has."""
        return {"holder": self._holder, "leaseMs": milliseconds(self.lease)}

    async def acquire(
        self, run_id: str | None, thread_id: str | None, new_run_fields: JsonObject, agent: str | None, wait: float
    ) -> HeldRun:
        """Creates a run, or takes it over. It waits while the run has a host or is not ready, or its thread is busy.

        `new_run_fields` has the fields that only a new run gets.
        """
        wanted = WantedRun(run_id, thread_id, new_run_fields, agent)
        return await retry_while_busy(functools.partial(self._acquire_once, wanted), wait)

    def works_on(self, run_id: str, epoch: int) -> bool:
        """Returns whether a lease is still renewed here, even if it has expired. Any thread may call this."""
        held_run = self._held_runs.get(run_id)
        return held_run is not None and held_run.epoch == epoch and not self._renewer.is_stopped

    def adopt(self, run: LeasedRun, requested_at: float, *, claimed: bool = False) -> HeldRun:
        """Begins to renew a new lease. `run` is the response to a request sent at the monotonic time `requested_at`.

        This process can still work under an older lease of the same run, if it has not noticed the loss of that one.
        """
        if run.get("ended"):
            raise RunlogError("run_ended", f"run {run['runId']} has ended")
        held_run = HeldRun(run | {"holder": self._holder}, self.lease, requested_at, claimed=claimed)
        self._pending.add(held_run.dropped)
        # Of two leases for one run, the one with the higher epoch wins, and the work under the other one stops.
        previous = self._held_runs.get(held_run.run_id)
        fenced = RunlogError("fenced", f"run {held_run.run_id} has a newer lease")
        if previous and previous.epoch >= held_run.epoch:
            held_run.stop(fenced)
            return held_run
        if previous:
            previous.stop(fenced)
        self._held_runs[held_run.run_id] = held_run
        held_run.replaced = previous  # `_run_startup.py` waits until that one is dropped
        # The lease can arrive after a drain or a close has begun. Then it is treated like the runs before it.
        if self.stopping.done():
            held_run.drain()
        if self._releasing:
            held_run.release("the client was closed")
        self._cancels.watch(held_run)
        self._renewer.start(self._holder)
        return held_run

    async def release(self, held_run: HeldRun, *, end: bool) -> None:
        """Gives a run up. With `end`, the cluster ends the run and does not wait for another host."""
        path = run_path(held_run.run_id, "/lease?takeoverMs=0" if end else "/lease")
        await self._nodes.send("DELETE", path, headers={"Run-Epoch": held_run.epoch})

    async def give_back(self, held_run: HeldRun, why: str) -> bool:
        """Leaves a claimed run to other hosts. It returns False if the node is too old for that."""
        assert held_run.claim is not None
        path = run_path(held_run.run_id, "/give-back")
        body = {"instance": held_run.claim["instance"], "message": why}
        try:
            await self._nodes.send(
                "POST", path, body, headers={"Run-Epoch": held_run.epoch}, final_codes=OLD_CLUSTER_CODES
            )
        except RunlogError as error:
            if error.code in OLD_CLUSTER_CODES:
                return False
            raise
        return True

    def drop(self, held_run: HeldRun) -> None:
        """Stops renewing a lease."""
        if self._held_runs.get(held_run.run_id) is held_run:
            del self._held_runs[held_run.run_id]
        self._pending.discard(held_run.dropped)
        held_run.dropped.set()

    def claiming(self) -> contextlib.AbstractContextManager[None]:
        """Makes `all_dropped` wait for a caller that may still get leases."""
        return _tracked_in(self._pending)

    def serving(self) -> contextlib.AbstractContextManager[None]:
        """Makes `drain` and `close` wait for a caller that has more to tell the cluster."""
        return _tracked_in(self._servings)

    async def all_dropped(self) -> None:
        """Returns when this process has no runs and no open claims."""
        while self._pending:
            await next(iter(self._pending)).wait()

    def begin_drain(self, within: float) -> None:
        """Takes no more runs, and starts no more steps. It releases the runs that are left after `within`."""
        self._stop_taking_runs("draining")
        self._probing = self._probing or asyncio.create_task(avoid_silent_nodes(self._nodes))
        if within < math.inf:
            asyncio.get_running_loop().call_later(within, self._end_drain)

    async def drain(self, within: float) -> None:
        """Begins a drain, and waits for its end. The drain goes on if the caller is cancelled."""
        self.begin_drain(within)
        await self._all_done()

    async def close(self) -> None:
        """Releases all runs, and ends the thread that renews the leases."""
        self._stop_taking_runs("closed")
        self._release_all()
        try:
            await self._all_done()
        finally:
            self._renewer.stop()
            await self._cancels.close()
        await self._renewer.wait_for_thread()

    async def _all_done(self) -> None:
        # Wait until both sets are empty.
        while events := self._pending or self._servings:
            await next(iter(events)).wait()
        if self._probing:
            self._probing.cancel()

    def _stop_taking_runs(self, state: str) -> None:
        if not self.stopping.done():
            self.stopping.set_result(state)
        for held_run in self._held_runs.values():
            held_run.drain()

    def _end_drain(self) -> None:
        """Releases the runs whose steps have not finished within the time of the drain."""
        for held_run in self._held_runs.values():
            held_run.cleanup_time = _CLEANUP_TIME_AFTER_DRAIN
            # Mark the runs that a serverless invocation had no time to finish. The next host counts these cut-offs.
            held_run.is_cut_off |= self.is_invocation and not held_run.has_stopped
        self._release_all()
        self.last_requests.abort_when_stalled(lambda: len(self._held_runs))

    def _release_all(self) -> None:
        self._releasing = True
        for held_run in self._held_runs.values():
            held_run.release("the client was closed")
            held_run.functions.abandon()  # do not wait for the user's functions that still run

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
