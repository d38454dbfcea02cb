"""`Client.check`: finds the open runs that new code cannot continue.

This module selects the runs and collects the results. `_read_only_replay.py` tries the new code on each run.
"""

import asyncio
import dataclasses
from collections import Counter
from dataclasses import dataclass

from ._api_types import JsonObject
from ._cluster._nodes import logger
from ._cluster._paginated_lists import read_rows
from ._cluster._tenant import Tenant
from ._hosted_run_state import Host
from ._read_only_replay import ReadOnlyReplay, ReplayResult
from ._run import Agent
from ._runtime._own_tasks import start_task

_MAX_PARALLEL_REPLAYS = 16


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
    """The runs that a host would continue, perhaps with swapped results."""
    skipped: int = dataclasses.field(default=0, compare=False)
    """The number of selected runs with nothing to compare, such as those without a step."""


async def check(host: Host, agent: Agent, name: str | None, prefix: str, limit: int | None) -> Checked:
    """Replays the oldest `limit` open runs of the host's tenant that have this agent `name` and this `prefix`."""
    slots = asyncio.Semaphore(_MAX_PARALLEL_REPLAYS)
    replays: list[asyncio.Task[ReplayResult | None]] = []
    left_out_by_agent = Counter[str | None]()
    try:
        async for run in read_rows(host.nodes, "runs", {"status": "running", "order": "asc"}):
            if not _has_prefix(run, host.tenant.prefix):
                continue
            agent_of_run = run.get("agent") or None
            is_selected = agent_of_run == name and _has_prefix(run, prefix)
            if is_selected and len(replays) != limit:  # no length equals a `limit` of None
                replays.append(await _start_replay(host, run, agent, slots))
            else:
                left_out_by_agent[agent_of_run] += 1
        if not replays:
            _warn_if_all_left_out(left_out_by_agent)
        return _result_of(await asyncio.gather(*replays), left_out_by_agent.total(), host.tenant)
    finally:
        for replay in replays:
            replay.cancel()
        await asyncio.gather(*replays, return_exceptions=True)


async def _start_replay(
    host: Host, run: JsonObject, agent: Agent, slots: asyncio.Semaphore
) -> asyncio.Task[ReplayResult | None]:
    """Starts a replay when one of the slots for parallel replays is free. The replay says when it frees that slot."""
    await slots.acquire()
    replay = ReadOnlyReplay(host, run, agent)
    replay.slot_freed.add_done_callback(lambda _: slots.release())
    return start_task(replay.run())


def _warn_if_all_left_out(left_out_by_agent: Counter[str | None]) -> None:
    """A check that selects nothing finds no fault, and could be mistaken for a success."""
    if left_out_by_agent:
        warning = "check has left out all %d open runs. The oldest has agent=%r. `agent` and `prefix` select runs"
        logger.warning(warning, left_out_by_agent.total(), next(iter(left_out_by_agent)))


def _result_of(results: list[ReplayResult | None], left_out: int, tenant: Tenant) -> Checked:
    """Sums up the replays. None stands for a skipped run."""
    compared = [result for result in results if result]
    diverged, reordered = [], []
    for result in compared:
        run_id = tenant.in_program(result.run_id)
        if result.divergence:
            diverged.append(Diverged(run_id, *result.divergence))
        if result.reordering:
            reordered.append(Reordered(run_id, *result.reordering))
    return Checked(len(compared), diverged, left_out, reordered, skipped=len(results) - len(compared))


def _has_prefix(run: JsonObject, prefix: str) -> bool:
    """Matches the id of the run or of its thread, as `serve` does."""
    return any(run[id].startswith(prefix) for id in ("runId", "threadId"))
