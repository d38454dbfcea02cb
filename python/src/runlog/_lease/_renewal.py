"""Renews the leases of a client's runs, all with one request, four times in each lease time.

It works in a thread, so that a blocked event loop does not lose a run. A failed renewal never stops a run: the run
belongs to this process until a node says that another one has taken it.
"""

import asyncio
import contextlib
import threading
import time

import httpx

from .._api_types import Renewal
from .._cluster._nodes import Nodes
from .._errors import RunlogError
from .._events import to_bytes
from ._held_run import HeldRun

_RENEWALS_PER_REQUEST = 1000
_MIN_ATTEMPTS = 3  # the address of a proxy stands for several nodes
_THREAD_END_TIME = 0.5


class Renewer:
    """Renews each lease for as long as its run is in `held_runs`."""

    def __init__(self, nodes: Nodes, lease_seconds: float, held_runs: dict[str, HeldRun]) -> None:
        self._nodes = nodes
        self._interval = lease_seconds / 4
        self._held_runs = held_runs
        self._stopped = threading.Event()
        self._thread: threading.Thread | None = None
        self._http: httpx.Client | None = None

    @property
    def is_stopped(self) -> bool:
        """Whether `stop` was called."""
        return self._stopped.is_set()

    def prepare(self) -> httpx.Client:
        """Makes the thread's HTTP client. That imports libraries, so it can raise."""
        self._http = self._http or self._nodes.blocking_client()
        return self._http

    def start(self, holder: str) -> None:
        """Starts the thread, unless that was done before."""
        if self._thread is None:
            self._thread = threading.Thread(
                target=self._renew_forever, args=[holder], name="runlog-leases", daemon=True
            )
            self._thread.start()

    def stop(self) -> None:
        """Lets no more renewals begin."""
        self._stopped.set()

    async def wait_for_thread(self) -> None:
        """Waits a moment for the end of the thread. A renewal at a silent node ends later, by itself."""
        deadline = time.monotonic() + _THREAD_END_TIME
        while self._thread and self._thread.is_alive() and time.monotonic() < deadline:
            # A join would need the loop's executor, and user code can occupy all its threads.
            await asyncio.sleep(0.002)

    def _renew_forever(self, holder: str) -> None:
        with self.prepare() as http:
            while not self._stopped.wait(self._interval):
                held_runs = list(self._held_runs.copy().values())
                for first in range(0, len(held_runs), _RENEWALS_PER_REQUEST):
                    self._renew(http, holder, held_runs[first : first + _RENEWALS_PER_REQUEST])

    def _renew(self, http: httpx.Client, holder: str, held_runs: list[HeldRun]) -> None:
        """Renews some leases with one request. After a failure, it tries the next node."""
        leases = [{"runId": held_run.run_id, "epoch": held_run.epoch} for held_run in held_runs]
        body = to_bytes({"holder": holder, "runs": leases})
        for _ in range(max(self._nodes.count, _MIN_ATTEMPTS)):
            if self.is_stopped:
                return
            url, sent_at = self._nodes.current, time.monotonic()
            try:
                response = http.put(f"{url}/v1/leases", content=body, timeout=max(0.5, self._interval))
                renewals = {renewal["runId"]: renewal for renewal in response.raise_for_status().json()["runs"]}
            except (httpx.HTTPError, ValueError, LookupError, TypeError):
                self._nodes.switch_from(url)
                continue
            # The detector judges the failures of the client's other requests by whether any request succeeds.
            self._nodes.rejection_detector.record_success()
            _pass_to_event_loops(held_runs, renewals, sent_at)
            return


def _pass_to_event_loops(held_runs: list[HeldRun], renewals: dict[str, Renewal], sent_at: float) -> None:
    for held_run in held_runs:
        if renewal := renewals.get(held_run.run_id):
            with contextlib.suppress(RuntimeError):  # the event loop is closed
                held_run.loop.call_soon_threadsafe(_apply_renewal, held_run, renewal, sent_at)


def _apply_renewal(held_run: HeldRun, renewal: Renewal, sent_at: float) -> None:
    held_run.stop_if_cancelled(renewal)
    if renewal["ok"]:
        held_run.confirm_lease(sent_at)
    else:
        held_run.stop(RunlogError(renewal["code"], f"this process no longer has run {held_run.run_id}"))
