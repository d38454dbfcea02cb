"""Replays one open run with new code, for `Client.check`, and reports where the code no longer fits its records.

For example, the run has recorded the steps `plan` and `pay`. If the new code calls both, it fits. If it calls `plan`
and then `charge`, it has diverged at `pay`.

The agent runs in an ordinary `Hosting`, as it would on the run's next host. But that host has no lease, its appends are
dropped, and no new step begins. The replay is stopped when the agent has reached the end of the records.
"""

import asyncio
import contextlib
import dataclasses
import sys
import time
from typing import NamedTuple, cast

from ._api_types import AppendNumbers, AppendResult, JsonObject, LeasedRun
from ._cluster._append_batching import AppendBatcher
from ._errors import RunlogError, describe
from ._hosted_run_state import Host
from ._hosting import Hosting, Outcome
from ._lease._held_run import HeldRun
from ._lease._leases import Leases
from ._records._early_calls import REORDERED
from ._run import Agent, Run
from ._runtime._own_tasks import start_task
from ._steps._execution import Execution

# A replay is slow when the pause between two polls for its end has grown beyond so many seconds.
_SLOW_PAUSE = 0.1
_AGENT_TIMEOUT = 30.0  # for code outside steps before the end of the records
_GRAPH = "%graph#1"  # the name of the first step record of a LangGraph graph


class Problem(NamedTuple):
    """A step at which the code does not fit the records."""

    step: str
    message: str


class ReplayResult(NamedTuple):
    """The result of a replay that had records to compare."""

    run_id: str
    divergence: Problem | None
    """The first recorded step that the code does not call."""
    reordering: Problem | None
    """The first step that may get the result of another step with the same name."""


class ReadOnlyReplay(AppendBatcher):
    """The replay of one run. It stands in for the host's `AppendBatcher`, and drops all appends."""

    def __init__(self, host: Host, run: JsonObject, agent: Agent) -> None:
        super().__init__(host.nodes)
        leases = _NoLeases(host.nodes, host.leases.lease, host.leases.takeover)
        self._host = dataclasses.replace(host, appends=self, leases=leases, max_takeovers=sys.maxsize)
        as_next_host = {"holder": "check", "epoch": max(run["epoch"], 1) + 1}
        self._held_run = HeldRun(cast(LeasedRun, run | as_next_host), leases.lease, time.monotonic(), claimed=False)
        self._held_run.is_read_only = True
        self._agent = agent
        self._has_real_host = (run.get("lease") or {}).get("state") == "held"
        self._execution: Execution | None = None
        """None until the host has read the run's records and has reached `_call`."""
        self.slot_freed: asyncio.Future[None] = self._held_run.loop.create_future()
        """Only a few replays run at once. This is done when the next may begin: this one has ended, or is slow."""

    async def run(self) -> ReplayResult | None:
        """Replays the run up to the end of its records. Returns None if the run is skipped."""
        hosting = start_task(Hosting(self._host, self._held_run).run(self._call))
        try:
            await self._wait_for_end_of_records(hosting)
        finally:
            self.slot_freed.cancel()
            self._held_run.stop(_check_over_error())
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.wait([hosting])
        outcome = hosting.result()
        # `fenced` is how the check itself stops a replay, so it is no error of the agent.
        error = None if outcome.status == "fenced" else outcome.error
        execution = self._execution
        if not execution:
            # The agent never began. A run that was deleted since it was listed is skipped.
            if error and getattr(error, "code", None) not in ("run_not_found", "run_deleted"):
                raise error
            return None
        divergence = self._divergence(execution, error)
        # There was nothing to compare if the run has no steps, or if the agent has not replayed its graph's records.
        if not divergence and (execution.has_unreplayed_graph or not _has_steps(execution)):
            return None
        return ReplayResult(self._held_run.run_id, divergence, _reordering(execution))

    async def _wait_for_end_of_records(self, hosting: asyncio.Task[Outcome]) -> None:
        """Polls until the agent has repeated all records, has ended, or has used up `_AGENT_TIMEOUT`."""
        deadline = time.monotonic() + _AGENT_TIMEOUT
        pause = 0.005
        while not hosting.done() and not self._is_at_end_of_records():
            if not self._execution:  # the host still reads the records, which does not count as the agent's time
                deadline = time.monotonic() + _AGENT_TIMEOUT
            elif time.monotonic() > deadline:
                break
            await asyncio.wait([hosting], timeout=pause)
            if self._execution:
                pause = min(2 * pause, 0.5)
            # A slow replay probably waits for a step that the agent never calls. Such waits should overlap.
            if pause > _SLOW_PAUSE:
                self.slot_freed.cancel()  # a cancelled future is done, too

    async def _call(self, run: Run) -> object:
        """Calls the agent, unless the run has no steps to compare."""
        self._execution = run._execution
        self._execution.fatal.has_short_grace = True  # wait only briefly for a recorded call that is missing
        if not _has_steps(self._execution):
            self._held_run.stop(_check_over_error())
            return None
        return await self._agent(run)

    async def send(self, run_id: str, numbers: AppendNumbers, events: bytes, **options: object) -> AppendResult:
        """Drops an append. The agent must not continue as if one beyond the records were stored."""
        if self._is_at_end_of_records():
            raise _check_over_error()
        return {}

    def _is_at_end_of_records(self) -> bool:
        execution = self._execution
        if not execution or execution.scopes.agent.has_unreplayed_steps:
            return False
        # The records of a LangGraph graph are replayed apart from the steps. The agent must have reached their end,
        # too, unless the check cannot compare that graph.
        return not execution.has_unreplayed_graph or execution.cannot_check_graph

    def _divergence(self, execution: Execution, error: BaseException | None) -> Problem | None:
        """Returns how the agent differs from the records, if it does. `error` is what it has raised."""
        missing = execution.scopes.agent.missing  # the first recorded call or cancel that the agent has not repeated
        # A fatal error is one with which the run must fail, even if the agent catches it.
        fatal_error = execution.fatal.error
        failure = fatal_error or error
        # Parallel tools can change one context object. If one of them has no result, the replay takes it as cut off,
        # and cannot restore the changes (`context_lost`). But if a host holds the run, that tool is still running.
        if fatal_error and fatal_error.code == "context_lost" and self._has_real_host:
            return None
        if not missing:
            has_failed_in_graph = execution.has_unreplayed_graph and failure
            return _not_reached(_GRAPH, fatal_error, error) if has_failed_in_graph else None
        if missing.kind == "cancel" and not failure:  # a long timeout may still cancel the step
            return None
        return _not_reached(missing.name, fatal_error, error)


class _NoLeases(Leases):
    async def release(self, held_run: HeldRun, *, end: bool) -> None:
        """The run belongs to another host."""


def _not_reached(step: str, fatal_error: RunlogError | None, error: BaseException | None) -> Problem:
    """Explains why the agent has not called a recorded step."""
    if fatal_error:
        return Problem(step, fatal_error.detail)
    if error:
        return Problem(step, f"The agent throws before it calls the step {step}: {describe(error)}")
    return Problem(step, f"The agent has not called the step {step} within {_AGENT_TIMEOUT:g} s.")


def _reordering(execution: Execution) -> Problem | None:
    step = execution.scopes.agent.early_calls.reordered
    return Problem(step, REORDERED % step) if step else None


def _has_steps(execution: Execution) -> bool:
    return bool(execution.journal.attempt_counts or execution.journal.finished)


def _check_over_error() -> RunlogError:
    """Returns the error that stops a replay. With the code `fenced`, a host leaves a run without any request."""
    return RunlogError("fenced", "the check is over")
