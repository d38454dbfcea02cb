"""Reads of runs, their events and their step records."""

import asyncio
import math
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import Any

from .._errors import RunlogError
from .._events import UNSET, Json, object_in
from ._nodes import POLL_TIME, Nodes, run_path, thread_path

_AFTER_NOTHING = 0.2  # an old node does not wait for the end of a run
_LARGEST_PAGE = 10_000


async def find_run(nodes: Nodes, run_id: str, *, patience: float = 30.0) -> Json | None:
    """Returns a run, or None if it never existed."""
    try:
        return await nodes.read(run_path(run_id), patience=patience)
    except RunlogError as error:
        if error.code == "run_not_found":
            return None
        raise


async def read_events(
    nodes: Nodes, run_id: str, offset: int, *, live: bool, patience: float = 30.0
) -> AsyncIterator[tuple[int, Json]]:
    """Yields the events from an offset on: until the run ends, or if not live, until its tail."""
    patience, wait = (math.inf, POLL_TIME) if live else (patience, 0.0)
    while True:
        page = await nodes.read(run_path(run_id, "/events"), from_=offset, patience=patience, wait=wait)
        for stored in page["events"]:
            offset = stored["offset"] + 1
            yield stored["offset"], stored["event"]
        if offset >= page["tail"] and (page["ended"] or not live):
            return


async def read_other_events(nodes: Nodes, run_id: str) -> tuple[list[Json], int]:
    """Returns the envelopes of a run's events, and its tail. Only an older node includes those of step records."""
    found: list[Json] = []
    offset = 0
    while True:
        page = await nodes.read(run_path(run_id, "/events"), from_=offset, limit=_LARGEST_PAGE, records="false")
        found += page["events"]
        offset = page.get("next", found[-1]["offset"] + 1 if found else 0)
        if offset >= page["tail"]:
            return found, offset


async def read_completed(nodes: Nodes, run_id: str, agent: str | None) -> Json:
    """Waits for the end of a run, and returns the run if it has completed."""
    while True:
        began = time.monotonic()
        run = await nodes.read(run_path(run_id), patience=math.inf, wait=POLL_TIME)
        if agent not in (None, run.get("agent")):
            raise ValueError(f"run {run_id} belongs to the agent {run.get('agent')!r}, not to {agent!r}")
        if run["ended"]:
            break
        await asyncio.sleep(began + _AFTER_NOTHING - time.monotonic())
    if run["status"] != "completed":
        raise RunlogError("not_completed", f"run {run_id} has ended with the status {run['status']}", run)
    return run


async def read_unset_of_result(nodes: Nodes, run: Json) -> Any:
    """Returns what the RUN_FINISHED of a run says about the fields of its result that were not set."""
    page = await nodes.read(run_path(run["runId"], "/events"), from_=run["terminalOffset"], limit=1)
    return object_in(page["events"][0]["event"], "metadata").get(UNSET)


async def read_input(nodes: Nodes, run_id: str) -> Any:
    """Returns the input of a run that has started."""
    page = await nodes.read(run_path(run_id, "/events"), from_=0, limit=1)
    return page["events"][0]["event"].get("input")


async def read_first_input(nodes: Nodes, run_id: str) -> tuple[Json | None, Any]:
    """Returns the input of the run that began the work of a run and its unset fields, if the cluster gives them."""
    try:
        first = await nodes.send("GET", run_path(run_id, "/first-input"))
    except RunlogError as error:
        if error.code in ("not_found", "forbidden"):
            return None, None
        raise
    return first.get("input"), first.get("unset")


@dataclass
class StepRecords:
    """The step records of a run, and what it continues of other runs."""

    own: list[list[Any]] = field(default_factory=list)
    """Each has its offset, its epoch, its time and its content."""
    earlier: list[Json] = field(default_factory=list)
    """The steps of runs that have answered the same questions."""
    retried: list[Json] = field(default_factory=list)
    """The records of the failed runs before a retry."""
    retried_calls: list[str] = field(default_factory=list)
    retried_results: set[str] = field(default_factory=set)
    answered: float = math.inf
    """The monotonic time at which the first records came. The time before says nothing about the size of the run."""


async def read_step_records(
    nodes: Nodes, run_id: str, thread_id: str, *, answers: bool, patience: float = 30.0
) -> StepRecords:
    """Returns the step records of a run.

    It waits until all nodes have a version with step records. An older node would show their content to readers. If
    the run `answers` questions that an earlier run may have answered, it also waits for a node that reports its steps.
    """
    found, offset, path = StepRecords(), 0, run_path(run_id, "/records")

    async def read_page() -> Json:
        url, others = nodes.current, None if offset else "true"
        query = {"from": offset, "limit": _LARGEST_PAGE, "rows": "true", "earlier": others, "retried": others}
        page = await nodes.read(path, query, patience=patience)
        if answers and not offset and "earlier" not in page and not await _is_first_answer(nodes, run_id, thread_id):
            raise RunlogError("upgrade_pending", f"{url} does not report the steps of earlier runs")
        return page

    while True:
        page = await nodes.when_upgraded(read_page, f"run {run_id} waits until the nodes have a newer version")
        found.answered = min(found.answered, time.monotonic())
        found.own += [row if type(row) is list and type(row[3]) is dict else _row_of(row) for row in page["records"]]
        found.earlier += page.get("earlier") or ()
        found.retried += page.get("retried") or ()
        found.retried_calls += page.get("retriedCalls") or ()
        found.retried_results.update(page.get("retriedResults") or ())
        offset = page["next"]
        if offset >= page["tail"]:
            return found


def _row_of(stored: Json | list[Any]) -> list[Any]:
    """Converts a record from an older node, or one with a content that this package does not know."""
    if isinstance(stored, list):
        return [*stored[:3], {}]
    return [stored["offset"], stored["epoch"], stored["time"], members_of(stored)]


async def _is_first_answer(nodes: Nodes, run_id: str, thread_id: str) -> bool:
    """Returns whether a run directly follows the run that has asked its questions."""
    thread = await nodes.read(thread_path(thread_id), messages="false", limit=2)
    newest, *before = [run["runId"] for run in thread["runs"]]
    return newest == run_id and all(
        one["runId"] in before for one in thread["interrupts"] if one.get("byRunId") == run_id
    )


async def read_thread_step_records(nodes: Nodes, thread_id: str, patience: float) -> list[Json]:
    """Returns the step records of all runs of a thread, each with its `runId`. A run has all its records, or none."""
    while True:
        try:
            return await _read_thread_pages(nodes, thread_id, patience)
        except RunlogError as error:
            if error.code != "run_deleted":  # the next read passes over that run
                raise


async def _read_thread_pages(nodes: Nodes, thread_id: str, patience: float) -> list[Json]:
    """Raises `run_deleted` if a run is deleted between two pages with its records."""
    path, cursor, found = thread_path(thread_id, "/records"), None, list[Json]()
    while True:
        page = await nodes.read(path, cursor=cursor, limit=_LARGEST_PAGE, patience=patience)
        if found:  # an older node passes over the rest of a deleted run without an error
            last = found[-1]
            await nodes.read(run_path(last["runId"], "/records"), from_=last["offset"] + 1, limit=1, patience=patience)
        found += page["records"]
        if not (cursor := page.get("cursor")):
            return found


def members_of(stored: Json) -> Json:
    """Returns the content of a step record. It is empty if the record has a form that this package does not know."""
    return object_in(stored["event"], "event")
