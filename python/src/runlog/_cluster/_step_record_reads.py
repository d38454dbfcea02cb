"""Reads the step records of a run or of a thread, page by page.

A step record is a hidden event in which a host stores the start or the outcome of a step.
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
    tail: int = 0
    """The tail of the run when the last page was read."""
    first_read_at: float = math.inf
    """The monotonic time at which the first page came. The duration of a replay is measured from then."""

    def add_page(self, page: RecordsPage) -> None:
        """Adds the content of a node's response."""
        self.first_read_at = min(self.first_read_at, time.monotonic())
        # Any writer can append a record. A content that is no object has no meaning for this package.
        self.rows += [row if type(row[3]) is dict else (*row[:3], {}) for row in page["records"]]
        self.tail = page["tail"]
        self.earlier += page.get("earlier") or ()
        self.retried += page.get("retried") or ()
        self.retried_calls += page.get("retriedCalls") or ()
        self.retried_results.update(page.get("retriedResults") or ())


async def read_step_records(nodes: Nodes, run_id: str, *, retry_timeout: float = 30.0) -> StepRecords:
    """Returns the step records of a run."""
    found = StepRecords()
    offset = 0
    path = run_path(run_id, "/records")
    while True:
        wants_other_runs = None if offset else "true"  # only with the first page
        query: Query = {
            "from": offset,
            "limit": LARGEST_PAGE,
            "rows": "true",
            "earlier": wants_other_runs,
            "retried": wants_other_runs,
        }
        page = cast(RecordsPage, await nodes.read(path, query, retry_timeout=retry_timeout))
        found.add_page(page)
        offset = page["next"]
        if offset >= page["tail"]:
            return found


@dataclass
class ThreadStepRecords:
    """The step records of the runs of a thread."""

    records: list[ThreadRecord] = field(default_factory=list)
    overdue_runs: set[str] = field(default_factory=set)
    """The runs that retention keeps only while something needs them."""


async def read_thread_step_records(
    nodes: Nodes, thread_id: str, from_run: str | None, retry_timeout: float
) -> ThreadStepRecords:
    """Returns the step records of the runs of a thread, each with its `runId`. A run has all its records, or none.

    The runs that were created before `from_run` are left out, unless that run is gone.
    """
    while True:
        try:
            return await _read_thread_pages(nodes, thread_id, from_run, retry_timeout)
        except RunlogError as error:
            if error.code != "run_deleted":  # the next read skips that run
                raise


async def _read_thread_pages(
    nodes: Nodes, thread_id: str, from_run: str | None, retry_timeout: float
) -> ThreadStepRecords:
    """Raises `run_deleted` if a run is deleted between two pages with its records."""
    path = thread_path(thread_id, "/records")
    cursor = None
    found = ThreadStepRecords()
    while True:
        page = await nodes.read(path, fromRun=from_run, cursor=cursor, limit=LARGEST_PAGE, retry_timeout=retry_timeout)
        found.records += page["records"]
        found.overdue_runs.update(page.get("overdueRunIds", ()))
        if not (cursor := page.get("cursor")):
            return found


def record_content(stored: EventEnvelope) -> JsonObject:
    """Returns the content of a step record. It is empty if the record has a form that this package does not know."""
    return object_in(stored["event"], "event")
