"""Reads a run, its events and its step records, page by page. It also handles the responses of older nodes.

A step record is a hidden event in which a host stores the start or the outcome of a step. The tail of a run is the
offset of its next event, so a read is complete when it has reached the tail.
"""

import asyncio
import math
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import cast

from .._api_types import EventEnvelope, EventsPage, JsonObject, Query, RecordsPage, StepRecordRow, ThreadRecord
from .._errors import RunlogError
from .._events import UNSET, object_in
from ._history import read_thread_page
from ._nodes import POLL_TIME, Nodes, run_path, thread_path

_MIN_POLL_TIME = 0.2  # an old node does not wait for the end of a run
_LARGEST_PAGE = 10_000


async def find_run(nodes: Nodes, run_id: str, *, retry_timeout: float = 30.0) -> JsonObject | None:
    """Returns a run, or None if it never existed."""
    try:
        return await nodes.read(run_path(run_id), retry_timeout=retry_timeout)
    except RunlogError as error:
        if error.code == "run_not_found":
            return None
        raise


async def read_events(
    nodes: Nodes, run_id: str, offset: int, *, live: bool, retry_timeout: float = 30.0
) -> AsyncIterator[tuple[int, JsonObject]]:
    """Yields the events from an offset on: until the run ends, or if not live, until its tail."""
    retry_timeout, wait = (math.inf, POLL_TIME) if live else (retry_timeout, 0.0)
    while True:
        page = cast(
            EventsPage,
            await nodes.read(run_path(run_id, "/events"), from_=offset, retry_timeout=retry_timeout, wait=wait),
        )
        for stored in page["events"]:
            offset = stored["offset"] + 1
            yield stored["offset"], stored["event"]
        if offset >= page["tail"] and (page["ended"] or not live):
            return


async def read_other_events(nodes: Nodes, run_id: str) -> tuple[list[EventEnvelope], int]:
    """Returns a run's events without its step records, and its tail. Only an older node includes the step records."""
    found: list[EventEnvelope] = []
    offset = 0
    while True:
        page = cast(
            EventsPage,
            await nodes.read(run_path(run_id, "/events"), from_=offset, limit=_LARGEST_PAGE, records="false"),
        )
        found += page["events"]
        # A response without `next` comes from an older node. Then continue after the last event.
        offset = page.get("next", found[-1]["offset"] + 1 if found else 0)
        if offset >= page["tail"]:
            return found, offset


async def read_completed(nodes: Nodes, run_id: str, agent: str | None) -> JsonObject:
    """Waits for the end of a run, and returns the run if it has completed."""
    while True:
        began = time.monotonic()
        run = await nodes.read(run_path(run_id), retry_timeout=math.inf, wait=POLL_TIME)
        if agent not in (None, run.get("agent")):
            raise ValueError(f"run {run_id} belongs to the agent {run.get('agent')!r}, not to {agent!r}")
        if run["ended"]:
            break
        await asyncio.sleep(began + _MIN_POLL_TIME - time.monotonic())
    if run["status"] != "completed":
        raise RunlogError("not_completed", f"run {run_id} has ended with the status {run['status']}", run)
    return run


async def read_unset_of_result(nodes: Nodes, run: JsonObject) -> object:
    """Returns what the RUN_FINISHED of a run says about the fields of its result that were not set."""
    page = await nodes.read(run_path(run["runId"], "/events"), from_=run["terminalOffset"], limit=1)
    return object_in(page["events"][0]["event"], "metadata").get(UNSET)


async def read_input(nodes: Nodes, run_id: str) -> object:
    """Returns the input of a run that has started."""
    page = await nodes.read(run_path(run_id, "/events"), from_=0, limit=1)
    return page["events"][0]["event"].get("input")


async def read_first_input(nodes: Nodes, run_id: str) -> tuple[JsonObject | None, object]:
    """Returns the input with which the work of a run began, and its unset fields.

    Both are None if they cannot be read.
    """
    try:
        first = await nodes.send("GET", run_path(run_id, "/first-input"))
    except RunlogError as error:
        if error.code in ("not_found", "forbidden"):
            return None, None
        raise
    return first.get("input"), first.get("unset")


@dataclass
class StepRecords:
    """The step records of a run, and those of other runs whose work it continues."""

    rows: list[StepRecordRow] = field(default_factory=list)
    """The records of the run itself."""
    earlier: list[JsonObject] = field(default_factory=list)
    """The steps of earlier runs that have resumed the same interrupts."""
    retried: list[JsonObject] = field(default_factory=list)
    """The records of the failed runs before a retry."""
    retried_calls: list[str] = field(default_factory=list)
    """The tool calls that those failed runs have begun."""
    retried_results: set[str] = field(default_factory=set)
    """The tool calls that have got their results in those runs."""
    first_read_at: float = math.inf
    """The monotonic time at which the first records came. The time before says nothing about the size of the run."""


async def read_step_records(
    nodes: Nodes, run_id: str, thread_id: str, *, resumes: bool, retry_timeout: float = 30.0
) -> StepRecords:
    """Returns the step records of a run.

    It waits until all nodes have a version with step records. An older node would show their content to readers. If
    the run `resumes` interrupts, an earlier run may have resumed them, too. Then it also waits for a node that reports
    the steps of that run.
    """
    found = StepRecords()
    offset = 0
    path = run_path(run_id, "/records")

    async def read_page() -> RecordsPage:
        url = nodes.current
        wants_other_runs = None if offset else "true"  # only with the first page
        query: Query = {
            "from": offset,
            "limit": _LARGEST_PAGE,
            "rows": "true",
            "earlier": wants_other_runs,
            "retried": wants_other_runs,
        }
        page = cast(RecordsPage, await nodes.read(path, query, retry_timeout=retry_timeout))
        # An older node does not report earlier runs. That is harmless only if no earlier run has resumed the
        # interrupts.
        lacks_earlier_runs = resumes and not offset and "earlier" not in page
        if lacks_earlier_runs and not await _is_first_resume(nodes, run_id, thread_id):
            raise RunlogError("upgrade_pending", f"{url} does not report the steps of earlier runs")
        return page

    while True:
        page = await nodes.when_upgraded(read_page, f"run {run_id} waits until the nodes have a newer version")
        found.first_read_at = min(found.first_read_at, time.monotonic())
        # A row is `[offset, epoch, time, content]`. Usually the node sends it so, and only other forms are converted.
        rows = [row if type(row) is list and type(row[3]) is dict else _row_of(row) for row in page["records"]]
        found.rows += cast(list[StepRecordRow], rows)
        found.earlier += page.get("earlier") or ()
        found.retried += page.get("retried") or ()
        found.retried_calls += page.get("retriedCalls") or ()
        found.retried_results.update(page.get("retriedResults") or ())
        offset = page["next"]
        if offset >= page["tail"]:
            return found


def _row_of(stored: EventEnvelope | list[object]) -> list[object]:
    """Converts a record from an older node, or one with a content that this package does not know."""
    if isinstance(stored, list):
        return [*stored[:3], {}]
    return [stored["offset"], stored["epoch"], stored["time"], record_content(stored)]


async def _is_first_resume(nodes: Nodes, run_id: str, thread_id: str) -> bool:
    """Returns whether a run directly follows the run whose interrupts it resumes."""
    thread = await read_thread_page(nodes, thread_id, limit=2)
    newest, *before = [run["runId"] for run in thread["runs"]]
    if newest != run_id:
        return False
    resumed_interrupts = (one for one in thread["interrupts"] if one.get("byRunId") == run_id)
    return all(interrupt["runId"] in before for interrupt in resumed_interrupts)


async def read_thread_step_records(nodes: Nodes, thread_id: str, retry_timeout: float) -> list[ThreadRecord]:
    """Returns the step records of all runs of a thread, each with its `runId`. A run has all its records, or none."""
    while True:
        try:
            return await _read_thread_pages(nodes, thread_id, retry_timeout)
        except RunlogError as error:
            if error.code != "run_deleted":  # the next read skips that run
                raise


async def _read_thread_pages(nodes: Nodes, thread_id: str, retry_timeout: float) -> list[ThreadRecord]:
    """Raises `run_deleted` if a run is deleted between two pages with its records."""
    path = thread_path(thread_id, "/records")
    cursor = None
    found: list[ThreadRecord] = []
    while True:
        page = await nodes.read(path, cursor=cursor, limit=_LARGEST_PAGE, retry_timeout=retry_timeout)
        if found:  # an older node skips the rest of a deleted run without an error, so this read checks the run
            last = found[-1]
            await nodes.read(
                run_path(last["runId"], "/records"), from_=last["offset"] + 1, limit=1, retry_timeout=retry_timeout
            )
        found += page["records"]
        if not (cursor := page.get("cursor")):
            return found


def record_content(stored: EventEnvelope) -> JsonObject:
    """Returns the content of a step record. It is empty if the record has a form that this package does not know."""
    return object_in(stored["event"], "event")
