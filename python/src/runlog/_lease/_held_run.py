"""A held run is a run whose lease this process has. A lease is the right to write to a run.

It is the host's handle on the run, and tells all parts of the host when their work must end. That has three stages:

1. `drain_began`: no new step may begin. This stage comes only if the host shuts down.
2. `stopped`: all work must stop. Its result is the reason, such as a cancel, a release or a lost lease.
3. `dropped`: this process is done with the run, and no longer renews its lease.
"""

import asyncio
import math
import os
import time
from collections.abc import Callable
from contextvars import Context
from typing import Any

from .._api_types import AppendResult, JsonObject, LeasedRun, Renewal
from .._clock import Clock
from .._cluster._proxy_rejection_detection import BLOCKED_TIME
from .._errors import RunlogError
from ._concurrency_slots import ConcurrencySlots
from ._crash_points import CrashProbe
from ._running_functions import RunningFunctions

_CLAIM_TOKEN_TIME = 1.0
"""The claim's token serves the reads at the start of a run. A later read must see what was deleted since."""

_CLEANUP_TIME = 2.0
_EPOCHS_PER_CYCLE = 1_000_000_000


class HeldRun:
    """A run whose lease this process has."""

    # Settings that other parts of the host store here, for the code that executes the run.
    slots: ConcurrencySlots | None = None
    """The concurrency slots of the `serve` that has claimed the run."""
    has_lasting_host = False
    """Whether that `serve` keeps running when it has no work. A serverless host, for example, ends instead."""
    around_hook: Callable[[Any, bool], object] | None = None
    """Calls the user's hook `around`, which returns a context manager that encloses the agent or a step.

    It takes the step's attempt, or None for the agent, and whether that code runs in a thread.
    """
    has_global_hooks = True
    """Whether the package finds the tasks and threads that the agent starts."""
    stay_time = 0.0
    """How many seconds the host may keep the run while it only waits for children."""
    is_read_only = False
    """Whether this is a replay of `Client.check`, which has no lease and begins no step."""

    def __init__(self, run: LeasedRun, lease: float, requested_at: float, *, claimed: bool) -> None:
        """`run` is the cluster's response. `requested_at` is the monotonic time at which its request was sent."""
        self.run = run
        self.run_id: str = run["runId"]
        self.thread_id: str = run["threadId"]
        self.epoch: int = run["epoch"]
        self.lease_number = lease_number_of(self.epoch)
        self.holder: str = run["holder"]
        self.first_run_id: str = run.get("firstRunId") or self.run_id
        """In a retry, the run whose work it continues, with that run's input and keys. Otherwise `run_id`."""
        self.is_retry = run.get("retryOf") is not None
        self.created_by: JsonObject | None = run.get("createdBy")
        self.metadata: JsonObject | None = run.get("metadata", None if claimed else {})
        """It is None if the response to the claim has left it out."""
        self.claim = run if claimed else None
        """The same object as `run` if a claim has assigned the run to this host. Otherwise it is None."""
        self._claim_token, self._claim_token_expires_at = run.get("token"), time.monotonic() + _CLAIM_TOKEN_TIME
        self.retry_timeout = math.inf if claimed else 30.0
        """For how many seconds a request is retried. A claimed run retries for ever, to outlast a cluster's outage."""
        self.has_limit = bool(run.get("limit"))
        """Whether the run has a concurrency limit."""
        self._lease = lease  # its duration, in seconds
        self._confirmed_at = requested_at

        # The work on the run in this process.
        self.loop = asyncio.get_running_loop()
        self.pid = os.getpid()
        self.clock = Clock(run, requested_at)
        self.context = Context()
        """The context in which the agent was called."""
        self.functions = RunningFunctions()
        """The calls of user code that still run. They can have effects even after a timeout or a cancel."""
        self.probe = CrashProbe()  # hooks that do nothing, unless a crash test replaces them
        self.replaced: HeldRun | None = None
        """The same run with an older lease of this process. Its work must end first."""

        # The end of the work.
        self.drain_began: asyncio.Future[None] = self.loop.create_future()
        self.stopped: asyncio.Future[RunlogError] = self.loop.create_future()
        self.dropped = asyncio.Event()
        """Set once this process is done with the run."""
        self.cleanup_time = _CLEANUP_TIME
        """How long the host waits for user code that it has cancelled."""
        self.waits_for: JsonObject | None = None
        """If the run is released to wait: what must happen before the next host gets it."""
        self.is_cut_off = False
        """Whether the end of a serverless invocation has stopped the work."""

    @property
    def claim_token(self) -> str | None:
        """A read with it sees all that was written before the claim, such as the run's history."""
        return self._claim_token if time.monotonic() < self._claim_token_expires_at else None

    @property
    def is_lease_fresh(self) -> bool:
        """Whether less than a third of the lease has passed since its last confirmation. It cannot have expired."""
        return time.monotonic() - self._confirmed_at < self._lease / 3

    def confirm_lease(self, sent_at: float) -> None:
        """Records the success of an append or a renewal that was sent at a monotonic time."""
        self._confirmed_at = max(self._confirmed_at, sent_at)

    def extra_retry_time(self, sent_at: float) -> float:
        """Returns how much longer to retry an append that was first sent at a monotonic time.

        For example, an append has failed for 30 s, but a renewal has succeeded after 25 s. So the host still has the
        run, and retries 25 s longer: another host would only repeat the step.
        """
        lease_confirmed_for = max(self._confirmed_at - sent_at, 0.0)
        limit = 2 * BLOCKED_TIME  # long enough to detect a firewall that blocks the append
        return min(lease_confirmed_for, limit)

    @property
    def draining(self) -> bool:
        """Whether new steps must wait for the next host."""
        return self.drain_began.done()

    @property
    def has_stopped(self) -> bool:
        """Whether `stopped` has its reason."""
        return self.stopped.done()

    @property
    def is_cancelled(self) -> bool:
        """Whether the work has stopped because somebody has cancelled the run."""
        return self.has_stopped and self.stopped.result().code == "cancelled"

    def raise_if_stopped(self) -> None:
        """Raises CancelledError if the work has stopped."""
        if self.has_stopped:
            raise asyncio.CancelledError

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

    def call_later(self, seconds: float, callback: Callable[..., object], *arguments: object) -> asyncio.TimerHandle:
        """Sets a timer with an empty context. asyncio keeps a cancelled timer until its time, and the caller's context
        would keep the run in memory.
        """
        return self.loop.call_later(seconds, callback, *arguments, context=Context())


def lease_number_of(epoch: int) -> int:
    """Returns how many leases a run has had.

    Epoch 2 is the second lease, and so is 1_000_000_002. The cluster adds billions after a restore, or to tell the run
    from a deleted one with the same id.
    """
    return epoch % _EPOCHS_PER_CYCLE
