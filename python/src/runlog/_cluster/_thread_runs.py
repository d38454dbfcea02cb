"""Reads the list of a thread's runs, which comes in pages, the newest run first.

The runs are numbered from 0 in the order of their creation. A page with `before=3` has the runs 2, 1 and 0.
"""

from typing import cast

from .._api_types import JsonObject, ThreadPage
from ._api_paths import thread_path
from ._nodes import Nodes

_RUNS_PER_THREAD = 1 << 32  # the higher bits of a run's number in a cursor count other things, such as restores


async def read_thread_page(
    nodes: Nodes,
    thread_id: str,
    *,
    limit: int,
    before: int | str | None = None,
    retry_timeout: float = 30.0,
    token: str | None = None,
) -> ThreadPage:
    """Returns a thread without its messages, and with up to `limit` of its runs."""
    path = thread_path(thread_id)
    page = await nodes.read(
        path, messages="false", limit=limit, before=before, retry_timeout=retry_timeout, token=token, with_token=True
    )
    return cast(ThreadPage, page)


async def read_thread_interrupts(
    nodes: Nodes, thread_id: str, retry_timeout: float, token: str | None
) -> list[JsonObject]:
    """Returns the interrupts of a thread."""
    thread = await read_thread_page(nodes, thread_id, limit=1, retry_timeout=retry_timeout, token=token)
    return [*thread["interrupts"]]


async def read_first_run(nodes: Nodes, thread_id: str, retry_timeout: float) -> JsonObject | None:
    """Returns run number 0, or None if it is gone."""
    runs = (await read_thread_page(nodes, thread_id, limit=1, before=1, retry_timeout=retry_timeout))["runs"]
    return runs[0] if runs else None


async def has_deleted_runs(nodes: Nodes, thread_id: str, retry_timeout: float) -> bool:
    """Reports whether a run of a thread was deleted or purged. Only the runs before its oldest open run count.

    For example, the thread's cursor `c3.17` says that 3 runs were created before the open ones. Numbers are not used
    again. So if the list has only 2 runs before number 3, one is gone.
    """
    cursor = (await read_thread_page(nodes, thread_id, limit=1, retry_timeout=retry_timeout))["cursor"]
    created = int(cursor.removeprefix("c").partition(".")[0]) % _RUNS_PER_THREAD
    existing = 0
    before: int | str | None = created or None
    while before:
        page = await read_thread_page(nodes, thread_id, limit=1000, before=before, retry_timeout=retry_timeout)
        existing += len(page["runs"])
        before = page.get("nextCursor")
    return existing < created


async def read_newest_run(nodes: Nodes, thread_id: str) -> tuple[ThreadPage, str | None]:
    """Returns a thread without its messages, and the id of its newest run that is not queued or skipped."""
    thread = page = await read_thread_page(nodes, thread_id, limit=1)
    while True:
        started = (run for run in page["runs"] if not _is_queued_or_skipped(run))
        # If this page has only queued and skipped runs, the thread's `activeRun` saves reading further pages.
        if run := next(started, thread.get("activeRun")):
            return thread, run["runId"]
        if not page.get("nextCursor"):
            return thread, None
        page = await read_thread_page(nodes, thread_id, limit=100, before=page["nextCursor"], token=page["token"])
        thread["token"] = page["token"]


def _is_queued_or_skipped(run: JsonObject) -> bool:
    return bool(run.get("skipped")) or run.get("wait", {}).get("for") == "thread"
