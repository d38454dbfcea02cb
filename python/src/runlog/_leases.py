"""The leases of a client: how it acquires, renews and releases them."""

import asyncio
import contextlib
import math
import threading
import time
import uuid

import httpx

from ._errors import RunlogError
from ._events import Json, to_bytes
from ._nodes import Nodes, json_of, milliseconds, run_path
from ._reading import find_run

_RENEWALS_PER_REQUEST = 1000


class Hold:
    """A run whose lease this process has."""

    def __init__(self, run_id: str, thread_id: str, epoch: int) -> None:
        self.run_id, self.thread_id, self.epoch = run_id, thread_id, epoch
        self.loop = asyncio.get_running_loop()
        self.stopped: asyncio.Future[RunlogError] = self.loop.create_future()
        """Has the reason as soon as the work on the run must stop."""
        self.dropped = asyncio.Event()
        """Is set when this process is done with the run."""

    def stop(self, reason: RunlogError) -> None:
        """Stops the work on the run. The first reason counts."""
        if not self.stopped.done():
            self.stopped.set_result(reason)

    def stop_if_cancelled(self, answer: Json) -> None:
        """Stops the work if the answer to an append or a renewal says that somebody has cancelled the run."""
        if answer.get("cancelRequested"):
            self.stop(RunlogError("cancelled", f"somebody has cancelled run {self.run_id}"))


class Leases:
    """Acquires runs, and renews their leases in a thread. So a blocked event loop does not lose a run."""

    def __init__(self, nodes: Nodes, lease: float, takeover: float) -> None:
        self.lease, self.takeover = lease, takeover
        self._nodes = nodes
        self._holder = f"python-{uuid.uuid4()}"
        self._acquiring: set[str] = set()
        self._holds: dict[str, Hold] = {}
        self._closing = False
        self._closed = threading.Event()
        self._renewer: threading.Thread | None = None

    async def acquire(self, run_id: str | None, thread_id: str | None, input: Json | None, wait: float) -> Hold:
        """Creates a run, or takes it over. It waits for a run that has another host, and for a busy thread."""
        deadline = time.monotonic() + wait
        while True:
            try:
                return await self._acquire_once(run_id, thread_id, input, max(0.0, deadline - time.monotonic()))
            except RunlogError as error:
                if error.code in ("unavailable", "outcome_unknown"):
                    raise RunlogError("unreachable", error.detail, error.problem) from error
                if error.code not in ("lease_held", "thread_busy") or time.monotonic() >= deadline:
                    raise
            await asyncio.sleep(0.1)

    async def release(self, hold: Hold, *, end: bool) -> None:
        """Gives a run up. With `end`, the cluster ends the run and does not wait for another host."""
        path = run_path(hold.run_id, "/lease?takeoverMs=0" if end else "/lease")
        await self._nodes.send("DELETE", path, headers={"Run-Epoch": hold.epoch})

    def drop(self, hold: Hold) -> None:
        """Stops renewing a lease."""
        del self._holds[hold.run_id]
        hold.dropped.set()

    async def close(self) -> None:
        """Makes the hosts of all runs release them, and ends the thread."""
        self._closing = True
        while holds := list(self._holds.values()):
            for hold in holds:
                hold.stop(RunlogError("released", "the client was closed"))
            for hold in holds:
                await hold.dropped.wait()
        self._closed.set()
        if self._renewer:
            await asyncio.to_thread(self._renewer.join)

    async def _acquire_once(self, run_id: str | None, thread_id: str | None, input: Json | None, wait: float) -> Hold:
        if self._closing:  # `serve` would take the runs again that this client has just released
            raise RunlogError("closed", "the client was closed")
        if run_id is None:
            return self._keep(await self._create(None, thread_id, input, wait))
        if run_id in self._holds or run_id in self._acquiring:  # the cluster would let a holder fence itself
            raise RunlogError("lease_held", f"this client already records run {run_id}")
        self._acquiring.add(run_id)
        try:
            # A ticket for one thread may acquire a run of it, but may not name a run when it creates one.
            run = await find_run(self._nodes, run_id, patience=_patience(wait))
            if run is None:
                return self._keep(await self._create(run_id, thread_id, input, wait))
            if thread_id is not None and thread_id != run["threadId"]:
                raise RunlogError("run_exists", f"run {run_id} belongs to the thread {run['threadId']}")
            return self._keep({**run, **await self._take(run_id, wait)})
        finally:
            self._acquiring.remove(run_id)

    async def _create(self, run_id: str | None, thread_id: str | None, input: Json | None, wait: float) -> Json:
        named = {"runId": run_id, "threadId": thread_id, "input": input}
        body: Json = {name: value for name, value in named.items() if value is not None}
        body |= {**self._terms(), "takeoverMs": milliseconds(self.takeover), "onBusy": "reject"}
        key = {"Idempotency-Key": uuid.uuid4()}
        return await self._nodes.send("POST", "/v1/runs", body, headers=key, patience=_patience(wait))

    async def _take(self, run_id: str, wait: float) -> Json:
        held = min(wait, 10.0)
        body = {**self._terms(), "waitMs": math.ceil(held * 1000)}
        key = {"Idempotency-Key": uuid.uuid4()}
        path = run_path(run_id, "/lease")
        return await self._nodes.send("POST", path, body, headers=key, patience=_patience(wait), wait=held)

    def _terms(self) -> Json:
        return {"holder": self._holder, "leaseMs": milliseconds(self.lease)}

    def _keep(self, run: Json) -> Hold:
        if run.get("ended"):
            raise RunlogError("run_ended", f"run {run['runId']} has ended")
        hold = self._holds[run["runId"]] = Hold(run["runId"], run["threadId"], run["epoch"])
        if self._renewer is None:
            self._renewer = threading.Thread(target=self._renew_forever, name="runlog-leases", daemon=True)
            self._renewer.start()
        return hold

    def _renew_forever(self) -> None:
        with self._nodes.blocking_client() as http:
            while not self._closed.wait(self.lease / 4):
                holds = list(self._holds.copy().values())
                for first in range(0, len(holds), _RENEWALS_PER_REQUEST):
                    self._renew(http, holds[first : first + _RENEWALS_PER_REQUEST])

    def _renew(self, http: httpx.Client, holds: list[Hold]) -> None:
        """Tries each node once. Time alone never stops a run: it belongs to this process until another one takes it."""
        body = to_bytes({"holder": self._holder, "runs": [{"runId": h.run_id, "epoch": h.epoch} for h in holds]})
        for _ in range(self._nodes.count):
            url = self._nodes.current
            try:
                answer = json_of(http.put(f"{url}/v1/leases", content=body, timeout=max(0.5, self.lease / 4)))
            except (httpx.RequestError, RunlogError):
                self._nodes.leave(url)
                continue
            renewals = {renewal["runId"]: renewal for renewal in answer["runs"]}
            for hold in holds:
                if renewal := renewals.get(hold.run_id):
                    with contextlib.suppress(RuntimeError):  # the event loop is closed
                        hold.loop.call_soon_threadsafe(_follow_renewal, hold, renewal)
            return


def _follow_renewal(hold: Hold, renewal: Json) -> None:
    hold.stop_if_cancelled(renewal)
    if not renewal["ok"]:
        hold.stop(RunlogError(renewal["code"], f"this process no longer has run {hold.run_id}"))


def _patience(wait: float) -> float:
    """Even a caller that does not want to wait gets over a broken connection."""
    return max(wait, 2.0)
