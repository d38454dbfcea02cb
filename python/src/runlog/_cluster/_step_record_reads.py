"""Reads the step records of a run or of a thread, page by page.

A step record is a hidden event in which a host stores the start or the outcome of a step. During an upgrade, a page
can come from an older node, which sends another form or lacks some fields.
"""

import math
import time
from dataclasses import dataclass, field
from typing import cast

from .._api_types import EventEnvelope, JsonObject, Query, RecordsPage, StepRecordRow, ThreadRecord
from .._errors import RunlogError
from .._events import object_in
from ._api_paths import run_path, thread_path
from ._nodes import Nodes
from ._run_reads import LARGEST_PAGE
from ._thread_runs import read_thread_page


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
    """The monotonic time at which the first page came. The duration of a replay is measured from then."""

    def add_page(self, page: RecordsPage) -> None:
        """Adds the content of a node's response."""
        self.first_read_at = min(self.first_read_at, time.monotonic())
        # A row is `[offset, epoch, time, content]`. Usually the node sends it so, and only other forms are converted.
        rows = [row if type(row) is list and type(row[3]) is dict else _row_of(row) for row in page["records"]]
        self.rows += cast(list[StepRecordRow], rows)
        self.earlier += page.get("earlier") or ()
        self.retried += page.get("retried") or ()
        self.retried_calls += page.get("retriedCalls") or ()
        self.retried_results.update(page.get("retriedResults") or ())


async def read_step_records(
    nodes: Nodes, run_id: str, thread_id: str, *, resumes_interrupts: bool, retry_timeout: float = 30.0
) -> StepRecords:
    """Returns the step records of a run.

    It waits until all nodes have a version with step records. An older node would show their content to readers.

    If the run resumes interrupts, an earlier run may have resumed the same ones, and this run needs
    its steps. Older nodes do not report those, so this then also waits for a node that does.
    """
    found = StepRecords()
    offset = 0
    path = run_path(run_id, "/records")

    async def read_page() -> RecordsPage:
        url = nodes.current
        wants_other_runs = None if offset else "true"  # only with the first page
        query: Query = {
            "from": offset,
            "limit": LARGEST_PAGE,
            "rows": "true",
            "earlier": wants_other_runs,
            "retried": wants_other_runs,
        }
        page = cast(RecordsPage, await nodes.read(path, query, retry_timeout=retry_timeout))
        # An older node does not report earlier runs. That is harmless only if no earlier run has resumed the
        # interrupts.
        lacks_earlier_runs = resumes_interrupts and not offset and "earlier" not in page
        if lacks_earlier_runs and not await _is_first_resume(nodes, run_id, thread_id):
            raise RunlogError("upgrade_pending", f"{url} does not report the steps of earlier runs")
        return page

    while True:
        page = await nodes.when_upgraded(read_page, f"run {run_id} waits until the nodes have a newer version")
        found.add_page(page)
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
    resumed_interrupts = (interrupt for interrupt in thread["interrupts"] if interrupt.get("byRunId") == run_id)
    return all(interrupt["runId"] in before for interrupt in resumed_interrupts)


async def read_thread_step_records(
    nodes: Nodes, thread_id: str, from_run: str | None, retry_timeout: float
) -> list[ThreadRecord]:
    """Returns the step records of the runs of a thread, each with its `runId`. A run has all its records, or none.

    The runs that were created before `from_run` are left out, unless the node is older or that run is gone.
    """
    while True:
        try:
            return await _read_thread_pages(nodes, thread_id, from_run, retry_timeout)
        except RunlogError as error:
            if error.code != "run_deleted":  # the next read skips that run
                raise


async def _read_thread_pages(
    nodes: Nodes, thread_id: str, from_run: str | None, retry_timeout: float
) -> list[ThreadRecord]:
    """Raises `run_deleted` if a run is deleted between two pages with its records."""
    path = thread_path(thread_id, "/records")
    cursor = None
    found: list[ThreadRecord] = []
    while True:
        page = await nodes.read(path, fromRun=from_run, cursor=cursor, limit=LARGEST_PAGE, retry_timeout=retry_timeout)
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
