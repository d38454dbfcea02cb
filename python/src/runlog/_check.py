"""`Client.check`: finds the open runs that new code cannot continue.

The new code replays the records of each run as its next host would, but without a lease and without writes.
"""

import asyncio
import contextlib
import dataclasses
import sys
import time
from collections import Counter
from dataclasses import dataclass
from typing import NamedTuple, cast

from ._api_types import AppendNumbers, AppendResult, JsonObject, LeasedRun
from ._cluster._append_batching import AppendBatcher
from ._cluster._nodes import logger
from ._cluster._paginated_lists import read_rows
from ._errors import RunlogError, describe
from ._hosting import Host, Hosting, Outcome
from ._lease._leases import HeldRun, Leases
from ._records._same_name_warning import REORDERED
from ._run import Agent, Run
from ._steps._execution import Execution

_MAX_PARALLEL_REPLAYS = 16
# A replay that needs longer probably waits for a missing call. It frees its slot, so that such waits overlap.
_SLOT_TIME = 0.1
_AGENT_TIMEOUT = 30.0  # for code outside steps before the end of the records
_GRAPH = "%graph#1"  # the name of the first step record of a LangGraph graph


@dataclass(frozen=True)
class Diverged:
    """An open run that the new code cannot continue."""

    run_id: str
    step: str
    """The first recorded step that the new code does not call."""
    message: str


@dataclass(frozen=True)
class Reordered:
    """An open run in which steps that share a name can get each other's results."""

    run_id: str
    step: str
    """The first such step that the new code calls earlier than its record says."""
    message: str


@dataclass(frozen=True)
class Checked:
    """The result of `Client.check`."""

    checked: int
    """The number of runs whose records were compared with the code."""
    diverged: list[Diverged]
    left_out: int = dataclasses.field(default=0, compare=False)
    """The number of open runs that `agent`, `prefix` and `max` do not select."""
    reordered: list[Reordered] = dataclasses.field(default_factory=list, compare=False)
    """The runs that a host would continue with a warning, and perhaps with swapped results."""
    skipped: int = dataclasses.field(default=0, compare=False)
    """The number of selected runs with nothing to compare, such as those without a step."""


class _Finding(NamedTuple):
    diverged: Diverged | None
    reordered: Reordered | None


async def check(host: Host, agent: Agent, name: str | None, tenant: str, prefix: str, limit: int | None) -> Checked:
    """Replays the selected runs. The ids of all runs or threads that the program can see begin with `tenant`."""
    slots = asyncio.Semaphore(_MAX_PARALLEL_REPLAYS)
    tasks: list[asyncio.Task[_Finding | None]] = []
    left_out = Counter[str | None]()  # by agent
    try:
        async for run in read_rows(host.nodes, "runs", {"status": "running", "order": "asc"}):
            if not _has_prefix(run, tenant):
                continue
            its_name = run.get("agent") or None
            is_selected = its_name == name and _has_prefix(run, prefix)
            if not is_selected or len(tasks) == limit:
                left_out[its_name] += 1
                continue
            await slots.acquire()
            replay = _Replay(host, run, agent)
            replay.slot_freed.add_done_callback(lambda _: slots.release())
            tasks.append(asyncio.create_task(replay.run()))
        # A check that selects nothing finds no fault, and could be mistaken for a success.
        if left_out and not tasks:
            warning = "check has left out all %d open runs. The oldest has agent=%r. `agent` and `prefix` select runs"
            logger.warning(warning, left_out.total(), next(iter(left_out)))
        # A skipped run has None instead of a finding.
        findings = [one for one in await asyncio.gather(*tasks) if one]
        diverged = [one.diverged for one in findings if one.diverged]
        reordered = [one.reordered for one in findings if one.reordered]
        return Checked(len(findings), diverged, left_out.total(), reordered, len(tasks) - len(findings))
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def _has_prefix(run: JsonObject, prefix: str) -> bool:
    """Matches the id of the run or of its thread, as `serve` does. The list of an older node cannot filter so."""
    return any(run[id].startswith(prefix) for id in ("runId", "threadId"))


class _NoLeases(Leases):
    async def release(self, held_run: HeldRun, *, end: bool) -> None:
        """The run belongs to another host."""


class _Replay(AppendBatcher):
    """The replay of one run. It stands in for the host's `AppendBatcher`, and drops all appends."""

    def __init__(self, host: Host, run: JsonObject, agent: Agent) -> None:
        super().__init__(host.nodes)
        leases = _NoLeases(host.nodes, host.leases.lease, host.leases.takeover)
        self._host = dataclasses.replace(host, appends=self, leases=leases, max_takeovers=sys.maxsize)
        as_next_host = {"holder": "check", "epoch": max(run["epoch"], 1) + 1}
        self._held_run = HeldRun(cast(LeasedRun, run | as_next_host), leases.lease, time.monotonic(), claimed=False)
        self._held_run.is_read_only = True
        self._agent = agent
        self._is_held = (run.get("lease") or {}).get("state") == "held"  # whether a real host has the run now
        self._execution: Execution | None = None
        self.slot_freed: asyncio.Future[None] = self._held_run.loop.create_future()
        """Is done when the replay no longer counts for `_MAX_PARALLEL_REPLAYS`."""

    async def send(self, run_id: str, numbers: AppendNumbers, events: bytes, **options: object) -> AppendResult:
        if self._is_complete():  # the agent must not continue as if an append beyond the records were stored
            raise _check_over_error()
        return {}

    async def run(self) -> _Finding | None:
        """Replays the run up to the end of its records. Returns None if the run is skipped."""
        hosting = asyncio.create_task(Hosting(self._host, self._held_run).run(self._call))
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
        if not (execution := self._execution):
            # The agent never began. A run that was deleted since it was listed is skipped.
            if error and getattr(error, "code", None) not in ("run_not_found", "run_deleted"):
                raise error
            return None
        diverged = self._divergence(execution, error)
        # There was nothing to compare if the run has no steps, or if the agent has not replayed its graph's records.
        if not diverged and (execution.has_unreplayed_graph or not _has_steps(execution)):
            return None
        return _Finding(diverged, self._reordering(execution))

    async def _wait_for_end_of_records(self, hosting: asyncio.Task[Outcome]) -> None:
        """Polls until the agent has repeated all records, has ended, or has used up `_AGENT_TIMEOUT`."""
        deadline = time.monotonic() + _AGENT_TIMEOUT
        pause = 0.005
        while not hosting.done() and not self._is_complete():
            if not self._execution:  # the host still reads the records, which does not count as the agent's time
                deadline = time.monotonic() + _AGENT_TIMEOUT
            elif time.monotonic() > deadline:
                break
            await asyncio.wait([hosting], timeout=pause)
            if self._execution:
                pause = min(2 * pause, 0.5)
            if pause > _SLOT_TIME:
                self.slot_freed.cancel()  # a cancelled future is done, too

    async def _call(self, run: Run) -> object:
        """Calls the agent, unless the run has no steps to compare."""
        self._execution = run._execution
        self._execution.fatal.has_short_grace = True  # wait only briefly for a recorded call that is missing
        if not _has_steps(self._execution):
            self._held_run.stop(_check_over_error())
            return None
        return await self._agent(run)

    def _is_complete(self) -> bool:
        """Returns whether the agent has reached the end of the records."""
        # The agent is `has_unreplayed_steps` while it has not repeated all recorded steps.
        if not (execution := self._execution) or execution.scopes.agent.has_unreplayed_steps:
            return False
        # The records of a LangGraph graph are replayed apart from the steps. The agent must have reached their end,
        # too, unless the check cannot compare that graph.
        return not execution.has_unreplayed_graph or execution.cannot_check_graph

    def _reordering(self, execution: Execution) -> Reordered | None:
        step = execution.scopes.agent.early_calls.reordered
        return Reordered(self._held_run.run_id, step, REORDERED % step) if step else None

    def _divergence(self, execution: Execution, error: BaseException | None) -> Diverged | None:
        """Returns how the agent differs from the records, if it does. `error` is what it has raised."""
        entry = execution.scopes.agent.missing  # the first recorded call or cancel that the agent has not repeated
        fatal_error = execution.fatal.error
        if entry and entry.kind == "cancel" and not fatal_error and not error:  # a long timeout may still cancel it
            return None
        # A tool without a result seems to be cut off. But if a host holds the run, the tool is still running there.
        if fatal_error and fatal_error.code == "context_lost" and self._is_held:
            return None
        has_failed_in_graph = execution.has_unreplayed_graph and (
            fatal_error or error
        )  # before the end of the graph's records
        if not entry and not has_failed_in_graph:
            return None
        step = entry.name if entry else _GRAPH
        if fatal_error:
            message = fatal_error.detail
        elif error:
            message = f"The agent throws before it calls the step {step}: {describe(error)}"
        else:
            message = f"The agent has not called the step {step} within {_AGENT_TIMEOUT:g} s."
        return Diverged(self._held_run.run_id, step, message)


def _has_steps(execution: Execution) -> bool:
    return bool(execution.journal.attempt_counts or execution.journal.finished)


def _check_over_error() -> RunlogError:
    """Returns the error that stops a replay. With the code `fenced`, a host leaves a run without any request."""
    return RunlogError("fenced", "the check is over")
