"""The leases of a client: how it acquires, renews and releases them."""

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
from typing import Any

import httpx

from .._clock import Clock
from .._cluster._nodes import BLOCKED_TIME, OLD_CLUSTER, Nodes, milliseconds, run_path
from .._cluster._run_reads import find_run
from .._errors import RunlogError
from .._events import Json, to_bytes, without_none
from ._cancel_watch import Cancels
from ._concurrency_slots import Slots
from ._crash_points import Probe
from ._drain import LastRequests, avoid_silent_nodes
from ._running_functions import Functions

_RENEWALS_PER_REQUEST = 1000
_CLEANUP_TIME, _CLEANUP_TIME_AFTER_DRAIN = 2.0, 0.5
_RENEWER_END_TIME = 0.5


class Hold:
    """A run whose lease this process has."""

    def __init__(self, run: Json, lease: float, asked: float, *, claimed: bool) -> None:
        """`asked` is the monotonic time at which the request for the lease was sent."""
        self.run = run
        self.run_id: str = run["runId"]
        self.thread_id: str = run["threadId"]
        self.epoch: int = run["epoch"]
        # How many leases the run has had. A cluster that forgets ids adds a multiple of a billion to its epochs.
        self.lease_number = self.epoch % 1_000_000_000
        self.holder: str = run["holder"]
        self.first_run_id: str = run.get("firstRunId") or self.run_id
        """A retry continues the work of this run, with its input and its keys."""
        self.is_retry = run.get("retryOf") is not None
        self.created_by: Json | None = run.get("createdBy")
        self.metadata: Json | None = run.get("metadata", None if claimed else {})
        """It is None if the answer to the claim has left it out."""
        self.claim = run if claimed else None
        """What the answer to a claim says about the run."""
        self.patience = math.inf if claimed else 30.0
        """For so long, the host repeats a request. An outage does not count for the lease, so `serve` outlasts it."""
        self.loop = asyncio.get_running_loop()
        self.pid = os.getpid()
        self.is_cut_off = False
        """Whether the end of a serverless invocation has stopped the work."""
        self.has_limit = bool(run.get("limit"))
        self.clock = Clock(run, asked)
        self.cleanup_time = _CLEANUP_TIME
        """For so long, the host waits for user code that it has cancelled."""
        self.slots: Slots | None = None
        """Those of the `serve` that has claimed the run."""
        self.has_lasting_host = False
        """Whether that `serve` goes on when it has no work."""
        self.context = Context()
        """That in which the agent was called."""
        self.hook: Callable[[Any, bool], object] | None = None
        """Takes an attempt or None, and whether the caller is a thread. It returns what the option `around` does."""
        self.has_global_hooks = True
        """Whether the package finds the tasks and threads that the agent starts."""
        self.is_named = False
        """Whether the program has bound something to the run, and has made no unbound call in it since."""
        self.stay = 0.0
        """For so many seconds, the host may keep the run while it only waits for children."""
        self.waits_for: Json | None = None
        """What must happen before the next host gets the run."""
        self.drain_began: asyncio.Future[None] = self.loop.create_future()
        self.stopped: asyncio.Future[RunlogError] = self.loop.create_future()
        """Has the reason as soon as the work on the run must stop."""
        self.dropped = asyncio.Event()
        """Is set when this process is done with the run."""
        self.replaced: Hold | None = None
        """An older hold of this process on the same run. Its work must end first."""
        self.functions = Functions()
        self.probe = Probe()
        self.only_reads = False
        """Whether this is a check, which has no lease and begins no step."""
        self._lease, self._confirmed = lease, asked

    @property
    def is_certain(self) -> bool:
        """Whether an answer has confirmed the lease so recently that it cannot have expired."""
        return time.monotonic() - self._confirmed < self._lease / 3

    def confirm(self, sent: float) -> None:
        """Notes the success of an append or a renewal that was sent at a monotonic time."""
        self._confirmed = max(self._confirmed, sent)

    def extra_time(self, sent: float) -> float:
        """Returns how much longer to try an append from a monotonic time, because renewals have kept the run since.

        It is enough for the verdict about a firewall. Another host would only repeat the step.
        """
        return min(max(self._confirmed - sent, 0.0), 2 * BLOCKED_TIME)

    @property
    def draining(self) -> bool:
        """Whether new steps must wait for the next host."""
        return self.drain_began.done()

    @property
    def has_stopped(self) -> bool:
        """Whether `stopped` has its reason."""
        return self.stopped.done()

    def check(self) -> None:
        """Cancels the caller if the work has stopped."""
        if self.has_stopped:
            raise asyncio.CancelledError

    def later(self, seconds: float, callback: Callable[..., object], *arguments: object) -> asyncio.TimerHandle:
        """Sets a timer. asyncio keeps the context of a cancelled one until its time, so that must not have the run."""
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

    def release_until(self, what: Json) -> None:
        """Stops the work, so that any host continues it after a time, a message or the end of a child."""
        if not self.has_stopped:
            self.waits_for = what
            self.release("the run waits")

    def cancel(self) -> None:
        """Stops the work, because somebody has cancelled the run."""
        self.stop(RunlogError("cancelled", f"somebody has cancelled run {self.run_id}"))

    def stop_if_cancelled(self, answer: Json) -> None:
        """Stops the work if the answer to an append or a renewal says that somebody has cancelled the run."""
        if answer.get("cancelRequested"):
            self.cancel()


class Leases:
    """Acquires runs, and renews their leases in a thread. So a blocked event loop does not lose a run."""

    def __init__(self, nodes: Nodes, lease: float, takeover: float, holder: str | None = None) -> None:
        self.lease, self.takeover = lease, takeover
        self.is_invocation = False
        """Whether these are the leases of one invocation of a handler."""
        self.last_requests = LastRequests()
        self._nodes, self._named = nodes, holder
        self._acquiring: set[str] = set()
        self._holds: dict[str, Hold] = {}  # the newest hold of each run
        self._pending: set[asyncio.Event] = set()  # is set when a hold is dropped, or `serve` claims no more
        self._servings: set[asyncio.Event] = set()  # is set when a `serve` has said that it leaves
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
        """It is made at its first use, so that the copies of a snapshot get different ones."""
        return self._named or f"python-{uuid.uuid4()}"

    @functools.cached_property
    def _cancels(self) -> Cancels:
        return Cancels(self._nodes, self._holder, self._holds)

    def terms(self) -> Json:
        """Returns the members of each request for a lease."""
        return {"holder": self._holder, "leaseMs": milliseconds(self.lease)}

    async def acquire(
        self, run_id: str | None, thread_id: str | None, new: Json, agent: str | None, wait: float
    ) -> Hold:
        """Creates a run, or takes it over. It waits while the run has a host or is not ready, or its thread is busy.

        `new` has the members that only a new run gets.
        """
        deadline = time.monotonic() + wait
        while True:
            try:
                return await self._acquire_once(run_id, thread_id, new, agent, max(0.0, deadline - time.monotonic()))
            except RunlogError as error:
                if error.code in ("unavailable", "outcome_unknown"):
                    raise RunlogError("unreachable", error.detail, error.problem) from error
                can_pass = error.code in ("lease_held", "thread_busy") or "wait" in error.problem
                if not can_pass or time.monotonic() >= deadline:
                    raise
            await asyncio.sleep(0.1)

    def works_on(self, run_id: str, epoch: int) -> bool:
        """Returns whether a lease is still renewed here, even if it has expired. Any thread may ask."""
        hold = self._holds.get(run_id)
        return hold is not None and hold.epoch == epoch and not self._closed.is_set()

    def keep(self, run: Json, asked: float, *, claimed: bool = False) -> Hold:
        """Begins to renew a new lease. If another host had the run meanwhile, an older hold can still exist."""
        if run.get("ended"):
            raise RunlogError("run_ended", f"run {run['runId']} has ended")
        hold = Hold(run | {"holder": self._holder}, self.lease, asked, claimed=claimed)
        self._pending.add(hold.dropped)
        other, fenced = self._holds.get(hold.run_id), RunlogError("fenced", f"run {hold.run_id} has a newer lease")
        if other and other.epoch >= hold.epoch:
            hold.stop(fenced)
            return hold
        if other:
            other.stop(fenced)
        self._holds[hold.run_id], hold.replaced = hold, other
        if self.stopping.done():
            hold.drain()
        if self._releasing:
            hold.release("the client was closed")
        self._cancels.watch(hold)
        if self._renewer is None:
            self._renewer = threading.Thread(target=self._renew_forever, name="runlog-leases", daemon=True)
            self._renewer.start()
        return hold

    async def release(self, hold: Hold, *, end: bool) -> None:
        """Gives a run up. With `end`, the cluster ends the run and does not wait for another host."""
        path = run_path(hold.run_id, "/lease?takeoverMs=0" if end else "/lease")
        await self._nodes.send("DELETE", path, headers={"Run-Epoch": hold.epoch})

    async def give_back(self, hold: Hold, why: str) -> bool:
        """Leaves a claimed run to other hosts. It returns False if the node is too old for that."""
        assert hold.claim is not None
        path = run_path(hold.run_id, "/give-back")
        body = {"instance": hold.claim["instance"], "message": why}
        try:
            await self._nodes.send("POST", path, body, headers={"Run-Epoch": hold.epoch}, final=OLD_CLUSTER)
        except RunlogError as error:
            if error.code in OLD_CLUSTER:
                return False
            raise
        return True

    def drop(self, hold: Hold) -> None:
        """Stops renewing a lease."""
        if self._holds.get(hold.run_id) is hold:
            del self._holds[hold.run_id]
        self._pending.discard(hold.dropped)
        hold.dropped.set()

    def claiming(self) -> contextlib.AbstractContextManager[None]:
        """Makes `all_dropped` wait for a caller that may still get leases."""
        return _listed(self._pending)

    def serving(self) -> contextlib.AbstractContextManager[None]:
        """Makes `drain` and `close` wait for a caller that has more to tell the cluster."""
        return _listed(self._servings)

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
        """Makes the hosts of all runs release them, and ends the thread."""
        self._stop("closed")
        self._release_all()
        try:
            await self._all_done()
        finally:
            self._closed.set()
            await self._cancels.close()
        end = time.monotonic() + _RENEWER_END_TIME  # a renewal at a silent node ends later, by itself
        while self._renewer and self._renewer.is_alive() and time.monotonic() < end:
            await asyncio.sleep(0.002)  # user code can occupy all threads of the loop's executor

    async def _all_done(self) -> None:
        while events := self._pending or self._servings:
            await next(iter(events)).wait()
        if self._probing:
            self._probing.cancel()

    def _stop(self, state: str) -> None:
        if not self.stopping.done():
            self.stopping.set_result(state)
        for hold in self._holds.values():
            hold.drain()

    def _end_drain(self) -> None:
        for hold in self._holds.values():
            hold.cleanup_time = _CLEANUP_TIME_AFTER_DRAIN
            hold.is_cut_off |= self.is_invocation and not hold.has_stopped
        self._release_all()
        self.last_requests.limit(lambda: len(self._holds))

    def _release_all(self) -> None:
        self._releasing = True
        for hold in self._holds.values():
            hold.release("the client was closed")
            hold.functions.abandon()

    async def _acquire_once(
        self, run_id: str | None, thread_id: str | None, new: Json, agent: str | None, wait: float
    ) -> Hold:
        if self.stopping.done():
            raise RunlogError("closed", "the client was drained or closed")
        asked = time.monotonic()
        if run_id is None:
            return self.keep(await self._create(None, thread_id, new, wait), asked)
        if run_id in self._holds or run_id in self._acquiring:  # the cluster would let a holder fence itself
            raise RunlogError("lease_held", f"this client already records run {run_id}")
        self._acquiring.add(run_id)
        try:
            # A ticket for one thread may acquire a run of it, but may not name a run when it creates one.
            run = await find_run(self._nodes, run_id, patience=_patience(wait))
            asked = time.monotonic()  # that read can have waited for a connection
            if run is None and agent is not None:
                raise RunlogError("run_not_found", f"run {run_id} does not exist. Only `ask` gives a run an agent")
            if run is None:
                return self.keep(await self._create(run_id, thread_id, new, wait), asked)
            if thread_id is not None and thread_id != run["threadId"]:
                raise RunlogError("run_exists", f"run {run_id} belongs to the thread {run['threadId']}")
            return self.keep({**run, **await self._take(run_id, agent, wait)}, asked)
        finally:
            self._acquiring.remove(run_id)

    async def _create(self, run_id: str | None, thread_id: str | None, new: Json, wait: float) -> Json:
        body = without_none({"runId": run_id, "threadId": thread_id, **new})
        body |= {**self.terms(), "takeoverMs": milliseconds(self.takeover), "retries": True}
        key = {"Idempotency-Key": uuid.uuid4()}
        return await self._nodes.send("POST", "/v1/runs", body, headers=key, patience=_patience(wait), urgent=True)

    async def _take(self, run_id: str, agent: str | None, wait: float) -> Json:
        held = min(wait, 10.0)
        body = without_none({**self.terms(), "waitMs": math.ceil(held * 1000), "retries": True, "agent": agent})
        key = {"Idempotency-Key": uuid.uuid4()}
        path = run_path(run_id, "/lease")
        return await self._nodes.send("POST", path, body, headers=key, patience=_patience(wait), wait=held)

    def _renew_forever(self) -> None:
        with self._nodes.blocking_client() as http:
            while not self._closed.wait(self.lease / 4):
                holds = list(self._holds.copy().values())
                for first in range(0, len(holds), _RENEWALS_PER_REQUEST):
                    self._renew(http, holds[first : first + _RENEWALS_PER_REQUEST])

    def _renew(self, http: httpx.Client, holds: list[Hold]) -> None:
        """Tries each node once. Time alone never stops a run: it belongs to this process until another one takes it."""
        body = to_bytes({"holder": self._holder, "runs": [{"runId": h.run_id, "epoch": h.epoch} for h in holds]})
        for _ in range(max(self._nodes.count, 3)):  # the address of a proxy stands for several nodes
            if self._closed.is_set():
                return
            url, sent = self._nodes.current, time.monotonic()
            try:
                answer = http.put(f"{url}/v1/leases", content=body, timeout=max(0.5, self.lease / 4))
                renewals = {renewal["runId"]: renewal for renewal in answer.raise_for_status().json()["runs"]}
            except (httpx.HTTPError, ValueError, LookupError, TypeError):
                self._nodes.leave(url)
                continue
            self._nodes.note_success()
            for hold in holds:
                if renewal := renewals.get(hold.run_id):
                    with contextlib.suppress(RuntimeError):  # the event loop is closed
                        hold.loop.call_soon_threadsafe(_follow_renewal, hold, renewal, sent)
            return


@contextlib.contextmanager
def _listed(events: set[asyncio.Event]) -> Iterator[None]:
    events.add(over := asyncio.Event())
    try:
        yield
    finally:
        events.remove(over)
        over.set()


def _follow_renewal(hold: Hold, renewal: Json, sent: float) -> None:
    hold.stop_if_cancelled(renewal)
    if renewal["ok"]:
        hold.confirm(sent)
    else:
        hold.stop(RunlogError(renewal["code"], f"this process no longer has run {hold.run_id}"))


def _patience(wait: float) -> float:
    """Even a caller that does not want to wait gets over a broken connection."""
    return max(wait, 2.0)
