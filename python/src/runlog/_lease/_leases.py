"""The leases of a client: how it acquires, renews and releases them.

A lease is the right to write to a run. `HeldRun` is what the process knows about a run while it has that right.
"""

import asyncio
import contextlib
import functools
import math
import os
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from contextvars import Context
from typing import Any, cast

import httpx

from .._api_types import AppendResult, JsonObject, LeasedRun, Renewal
from .._clock import Clock
from .._cluster._nodes import BLOCKED_TIME, OLD_CLUSTER_CODES, Nodes, milliseconds, run_path
from .._cluster._run_reads import find_run
from .._errors import RunlogError
from .._events import to_bytes, without_none
from ._cancel_watch import CancelWatch
from ._concurrency_slots import ConcurrencySlots
from ._crash_points import CrashProbe
from ._drain_deadline import LastRequests, avoid_silent_nodes
from ._running_functions import RunningFunctions

_RENEWALS_PER_REQUEST = 1000
_CLEANUP_TIME, _CLEANUP_TIME_AFTER_DRAIN = 2.0, 0.5
_RENEWER_END_TIME = 0.5  # how long `close` waits for the thread that renews the leases
EPOCHS_PER_CYCLE = 1_000_000_000
_MAX_ACQUIRE_POLL_TIME = 10.0


class HeldRun:
    """A run whose lease this process has."""

    def __init__(self, run: LeasedRun, lease: float, requested_at: float, *, claimed: bool) -> None:
        """`run` is the cluster's response. `requested_at` is the monotonic time at which its request was sent."""
        # The run.
        self.run = run
        self.run_id: str = run["runId"]
        self.thread_id: str = run["threadId"]
        self.epoch: int = run["epoch"]
        # How many leases the run has had. A cluster that forgets ids adds a multiple of a billion to its epochs.
        self.lease_number = self.epoch % EPOCHS_PER_CYCLE
        self.holder: str = run["holder"]
        self.first_run_id: str = run.get("firstRunId") or self.run_id
        """In a retry, the run whose work it continues, with that run's input and keys. Otherwise `run_id`."""
        self.is_retry = run.get("retryOf") is not None
        self.created_by: JsonObject | None = run.get("createdBy")
        self.metadata: JsonObject | None = run.get("metadata", None if claimed else {})
        """It is None if the response to the claim has left it out."""
        self.claim = run if claimed else None
        """What the response to the claim says about the run. It is None if the run was not claimed."""
        self.retry_timeout = math.inf if claimed else 30.0
        """How long the host retries a request. An outage does not count for the lease, so `serve` outlasts it."""
        # The work on the run in this process.
        self.loop = asyncio.get_running_loop()
        self.pid = os.getpid()
        self.is_cut_off = False
        """Whether the end of a serverless invocation has stopped the work."""
        self.has_limit = bool(run.get("limit"))
        """Whether the run has a concurrency limit."""
        self.clock = Clock(run, requested_at)
        self.cleanup_time = _CLEANUP_TIME
        """How long the host waits for user code that it has cancelled."""
        self.slots: ConcurrencySlots | None = None
        """The concurrency slots of the `serve` that has claimed the run."""
        self.has_lasting_host = False
        """Whether that `serve` goes on when it has no work."""
        self.context = Context()
        """The context in which the agent was called."""
        self.around_hook: Callable[[Any, bool], object] | None = None
        """Calls the client's option `around`. It takes an attempt or None, and whether the caller is a thread."""
        self.has_global_hooks = True
        """Whether the package finds the tasks and threads that the agent starts."""
        self.is_bound = False
        """Whether the program has bound a model or a tool to the run, and has made no unbound call in the run since."""
        self.stay_time = 0.0
        """How many seconds the host may keep the run while it only waits for children."""
        self.waits_for: JsonObject | None = None
        """If the run is released to wait: what must happen before the next host gets it."""
        # The end of the work.
        self.drain_began: asyncio.Future[None] = self.loop.create_future()
        self.stopped: asyncio.Future[RunlogError] = self.loop.create_future()
        """Has the reason as soon as the work on the run must stop."""
        self.dropped = asyncio.Event()
        """Is set when this process is done with the run."""
        self.replaced: HeldRun | None = None
        """The same run with an older lease of this process. Its work must end first."""
        self.functions = RunningFunctions()
        self.probe = CrashProbe()
        self.is_read_only = False
        """Whether this is a replay of `Client.check`, which has no lease and begins no step."""
        self._lease = lease
        self._confirmed_at = requested_at

    @property
    def is_lease_fresh(self) -> bool:
        """Whether a response has confirmed the lease so recently that it cannot have expired."""
        return time.monotonic() - self._confirmed_at < self._lease / 3

    def confirm_lease(self, sent_at: float) -> None:
        """Records the success of an append or a renewal that was sent at a monotonic time."""
        self._confirmed_at = max(self._confirmed_at, sent_at)

    def extra_retry_time(self, sent_at: float) -> float:
        """Returns how much longer to retry an append that was first sent at a monotonic time.

        As long as renewals keep the run, a retry is better than giving up, because another host would only repeat the
        step. The limit is long enough to detect a firewall that blocks the append.
        """
        return min(max(self._confirmed_at - sent_at, 0.0), 2 * BLOCKED_TIME)

    @property
    def draining(self) -> bool:
        """Whether new steps must wait for the next host."""
        return self.drain_began.done()

    @property
    def has_stopped(self) -> bool:
        """Whether `stopped` has its reason."""
        return self.stopped.done()

    def raise_if_stopped(self) -> None:
        """Raises CancelledError if the work has stopped."""
        if self.has_stopped:
            raise asyncio.CancelledError

    def call_later(self, seconds: float, callback: Callable[..., object], *arguments: object) -> asyncio.TimerHandle:
        """Sets a timer with an empty context. asyncio keeps a cancelled timer until its time, and the caller's context
        would keep the run in memory.
        """
        return self.loop.call_later(seconds, callback, *arguments, context=Context())

    def drain(self) -> None:
        """Lets no new step begin."""
        if not self.draining:
            self.drain_began.set_result(None)

    def stop(self, reason: RunlogError) -> None:
        """Stops the work on the run. The first reason counts."""
        if not self.has_stopped:
            self.stopped.set_result(reason)

    def release(self, why: str = "the caller gave the run up") -> None:
        """Stops the work, so that another host continues it."""
        self.stop(RunlogError("released", why))

    def release_until(self, condition: JsonObject) -> None:
        """Stops the work, so that any host continues it after a time, a message or the end of a child."""
        if not self.has_stopped:
            self.waits_for = condition
            self.release("the run waits")

    def cancel(self) -> None:
        """Stops the work, because somebody has cancelled the run."""
        self.stop(RunlogError("cancelled", f"somebody has cancelled run {self.run_id}"))

    def stop_if_cancelled(self, response: AppendResult | Renewal) -> None:
        """Stops the work if the response to an append or a renewal says that somebody has cancelled the run."""
        if response.get("cancelRequested"):
            self.cancel()


class Leases:
    """Acquires runs, and renews their leases in a thread. So a blocked event loop does not lose a run."""

    def __init__(self, nodes: Nodes, lease: float, takeover: float, holder: str | None = None) -> None:
        self.lease, self.takeover = lease, takeover
        self.is_invocation = False
        """Whether these are the leases of one invocation of a handler."""
        self.last_requests = LastRequests()
        self._nodes, self._holder_name = nodes, holder
        self._acquiring: set[str] = set()  # the ids of the runs for which a request for a lease is in progress
        self._held_runs: dict[str, HeldRun] = {}  # by run id, each with its newest lease
        self._pending: set[asyncio.Event] = set()  # each is set when a run is dropped, or when a `serve` claims no more
        self._servings: set[asyncio.Event] = set()  # each is set when a `serve` has told the cluster that it leaves
        self._probing: asyncio.Task[None] | None = None  # during a drain
        self._releasing = False
        self._closed = threading.Event()
        self._renewer: threading.Thread | None = None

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
        deadline = time.monotonic() + wait
        while True:
            try:
                return await self._acquire_once(
                    run_id, thread_id, new_run_fields, agent, max(0.0, deadline - time.monotonic())
                )
            except RunlogError as error:
                if error.code in ("unavailable", "outcome_unknown"):
                    raise RunlogError("unreachable", error.detail, error.problem) from error
                # The problem has the field `wait` if the run is not ready yet.
                is_temporary = error.code in ("lease_held", "thread_busy") or "wait" in error.problem
                if not is_temporary or time.monotonic() >= deadline:
                    raise
            await asyncio.sleep(0.1)

    def works_on(self, run_id: str, epoch: int) -> bool:
        """Returns whether a lease is still renewed here, even if it has expired. Any thread may call this."""
        held_run = self._held_runs.get(run_id)
        return held_run is not None and held_run.epoch == epoch and not self._closed.is_set()

    def adopt(self, run: LeasedRun, requested_at: float, *, claimed: bool = False) -> HeldRun:
        """Begins to renew a new lease.

        If another host had the run meanwhile, this process can still have an older one.
        """
        if run.get("ended"):
            raise RunlogError("run_ended", f"run {run['runId']} has ended")
        held_run = HeldRun(run | {"holder": self._holder}, self.lease, requested_at, claimed=claimed)
        self._pending.add(held_run.dropped)
        # Of two leases for one run, the one with the higher epoch wins, and the work under the other one stops.
        other = self._held_runs.get(held_run.run_id)
        fenced = RunlogError("fenced", f"run {held_run.run_id} has a newer lease")
        if other and other.epoch >= held_run.epoch:
            held_run.stop(fenced)
            return held_run
        if other:
            other.stop(fenced)
        self._held_runs[held_run.run_id] = held_run
        held_run.replaced = other
        # The lease can arrive after a drain or a close has begun. Then it is treated like the runs before it.
        if self.stopping.done():
            held_run.drain()
        if self._releasing:
            held_run.release("the client was closed")
        self._cancels.watch(held_run)
        if self._renewer is None:
            self._renewer = threading.Thread(target=self._renew_forever, name="runlog-leases", daemon=True)
            self._renewer.start()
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
        self._stop("draining")
        self._probing = self._probing or asyncio.create_task(avoid_silent_nodes(self._nodes))
        if within < math.inf:
            asyncio.get_running_loop().call_later(within, self._end_drain)

    async def drain(self, within: float) -> None:
        """Begins a drain, and waits for its end. The drain goes on if the caller is cancelled."""
        self.begin_drain(within)
        await self._all_done()

    async def close(self) -> None:
        """Releases all runs, and ends the thread that renews the leases."""
        self._stop("closed")
        self._release_all()
        try:
            await self._all_done()
        finally:
            self._closed.set()
            await self._cancels.close()
        end = time.monotonic() + _RENEWER_END_TIME  # a renewal at a silent node ends later, by itself
        while self._renewer and self._renewer.is_alive() and time.monotonic() < end:
            # A join would need the loop's executor, and user code can occupy all its threads.
            await asyncio.sleep(0.002)

    async def _all_done(self) -> None:
        while events := self._pending or self._servings:
            await next(iter(events)).wait()
        if self._probing:
            self._probing.cancel()

    def _stop(self, state: str) -> None:
        if not self.stopping.done():
            self.stopping.set_result(state)
        for held_run in self._held_runs.values():
            held_run.drain()

    def _end_drain(self) -> None:
        """Releases the runs whose steps have not finished within the time of the drain."""
        for held_run in self._held_runs.values():
            held_run.cleanup_time = _CLEANUP_TIME_AFTER_DRAIN
            held_run.is_cut_off |= self.is_invocation and not held_run.has_stopped
        self._release_all()
        self.last_requests.abort_when_stalled(lambda: len(self._held_runs))

    def _release_all(self) -> None:
        self._releasing = True
        for held_run in self._held_runs.values():
            held_run.release("the client was closed")
            held_run.functions.abandon()

    async def _acquire_once(
        self, run_id: str | None, thread_id: str | None, new_run_fields: JsonObject, agent: str | None, wait: float
    ) -> HeldRun:
        if self.stopping.done():
            raise RunlogError("closed", "the client was drained or closed")
        requested_at = time.monotonic()
        if run_id is None:
            return self.adopt(await self._create(None, thread_id, new_run_fields, wait), requested_at)
        if run_id in self._held_runs or run_id in self._acquiring:  # the cluster would let a holder fence itself
            raise RunlogError("lease_held", f"this client already records run {run_id}")
        self._acquiring.add(run_id)
        try:
            # A ticket for one thread may acquire a run of it, but may not name a run when it creates one.
            run = await find_run(self._nodes, run_id, retry_timeout=_retry_timeout_for(wait))
            requested_at = time.monotonic()  # that read can have waited for a connection
            if run is None and agent is not None:
                raise RunlogError("run_not_found", f"run {run_id} does not exist. Only `ask` gives a run an agent")
            if run is None:
                return self.adopt(await self._create(run_id, thread_id, new_run_fields, wait), requested_at)
            if thread_id is not None and thread_id != run["threadId"]:
                raise RunlogError("run_exists", f"run {run_id} belongs to the thread {run['threadId']}")
            lease = await self._take_over(run_id, agent, wait)
            return self.adopt(cast(LeasedRun, run | lease), requested_at)
        finally:
            self._acquiring.remove(run_id)

    async def _create(
        self, run_id: str | None, thread_id: str | None, new_run_fields: JsonObject, wait: float
    ) -> LeasedRun:
        body = without_none({"runId": run_id, "threadId": thread_id, **new_run_fields})
        body |= {**self.lease_fields(), "takeoverMs": milliseconds(self.takeover), "retries": True}
        key = {"Idempotency-Key": uuid.uuid4()}
        run = await self._nodes.send(
            "POST", "/v1/runs", body, headers=key, retry_timeout=_retry_timeout_for(wait), urgent=True
        )
        return cast(LeasedRun, run)

    async def _take_over(self, run_id: str, agent: str | None, wait: float) -> JsonObject:
        poll_time = min(wait, _MAX_ACQUIRE_POLL_TIME)
        body = without_none(
            {**self.lease_fields(), "waitMs": math.ceil(poll_time * 1000), "retries": True, "agent": agent}
        )
        key = {"Idempotency-Key": uuid.uuid4()}
        path = run_path(run_id, "/lease")
        return await self._nodes.send(
            "POST", path, body, headers=key, retry_timeout=_retry_timeout_for(wait), wait=poll_time
        )

    def _renew_forever(self) -> None:
        with self._nodes.blocking_client() as http:
            while not self._closed.wait(self.lease / 4):
                held_runs = list(self._held_runs.copy().values())
                for first in range(0, len(held_runs), _RENEWALS_PER_REQUEST):
                    self._renew(http, held_runs[first : first + _RENEWALS_PER_REQUEST])

    def _renew(self, http: httpx.Client, held_runs: list[HeldRun]) -> None:
        """Tries each node once. Time alone never stops a run: it belongs to this process until another one takes it."""
        body = to_bytes(
            {"holder": self._holder, "runs": [{"runId": one.run_id, "epoch": one.epoch} for one in held_runs]}
        )
        for _ in range(max(self._nodes.count, 3)):  # the address of a proxy stands for several nodes
            if self._closed.is_set():
                return
            url, sent_at = self._nodes.current, time.monotonic()
            try:
                response = http.put(f"{url}/v1/leases", content=body, timeout=max(0.5, self.lease / 4))
                renewals = {renewal["runId"]: renewal for renewal in response.raise_for_status().json()["runs"]}
            except (httpx.HTTPError, ValueError, LookupError, TypeError):
                self._nodes.switch_from(url)
                continue
            self._nodes.record_success()
            for held_run in held_runs:
                if renewal := renewals.get(held_run.run_id):
                    with contextlib.suppress(RuntimeError):  # the event loop is closed
                        held_run.loop.call_soon_threadsafe(_apply_renewal, held_run, renewal, sent_at)
            return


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


def _apply_renewal(held_run: HeldRun, renewal: Renewal, sent_at: float) -> None:
    held_run.stop_if_cancelled(renewal)
    if renewal["ok"]:
        held_run.confirm_lease(sent_at)
    else:
        held_run.stop(RunlogError(renewal["code"], f"this process no longer has run {held_run.run_id}"))


def _retry_timeout_for(wait: float) -> float:
    """Returns the retry timeout of an acquisition.

    Even a caller that does not want to wait survives a broken connection.
    """
    return max(wait, 2.0)
