"""Reads the history of a branch: the messages and the interrupts of a run, and of the runs that it follows.

The runs of a thread are numbered from 0 in the order of their creation. This number is a run's "ordinal". A page of a
thread lists runs from the newest to the oldest, and its parameter `before` is an ordinal.
"""

from typing import Any, cast

from .._api_types import JsonObject, ThreadPage
from .._errors import RunlogError
from .._tool_call_ids import find_call, without_suffix
from ._api_paths import run_path, thread_path
from ._nodes import Nodes

_RUNS_PER_THREAD = 1 << 32  # the higher bits of a cursor's ordinal count other things, such as restores


async def read_history(nodes: Nodes, thread_id: str, turns: int | None, before: str | None) -> JsonObject:
    """Returns the messages and interrupts on the branch of the newest run that is not queued or skipped.

    `turns` limits the result to a page. Here, `before` is the `nextCursor` of the previous page of messages.
    """
    thread, run_id = await _read_newest_run(nodes, thread_id)
    if run_id is None:
        return {"messages": [], "interrupts": []}
    branch = await nodes.read(run_path(run_id, "/transcript"), scope="branch", turns=turns, before=before)
    next_page = {"nextCursor": branch["nextCursor"]} if "nextCursor" in branch else {}
    interrupts = _interrupts_of(branch["runIds"], thread)
    if next_page or before:
        interrupts = _interrupts_on_page(interrupts, branch["messages"], is_newest=not before)
    return {"messages": branch["messages"], "interrupts": interrupts, **next_page}


async def read_state(nodes: Nodes, thread_id: str) -> object:
    """Returns AG-UI's shared state on the branch of `read_history`."""
    _, run_id = await _read_newest_run(nodes, thread_id)
    return {} if run_id is None else (await nodes.read(run_path(run_id, "/state"), scope="branch"))["state"]


async def read_branch(nodes: Nodes, run_id: str, **query: Any) -> JsonObject:
    """Returns the transcript of a run's branch up to the run's first event (`at=1`), which has its user message."""
    return await nodes.read(run_path(run_id, "/transcript"), {"at": 1, "scope": "branch"}, **query)


async def read_thread_page(
    nodes: Nodes, thread_id: str, *, limit: int, before: int | str | None = None, retry_timeout: float = 30.0
) -> ThreadPage:
    """Returns a thread without its messages, and with up to `limit` of its runs."""
    path = thread_path(thread_id)
    page = await nodes.read(path, messages="false", limit=limit, before=before, retry_timeout=retry_timeout)
    return cast(ThreadPage, page)


async def read_thread_interrupts(nodes: Nodes, thread_id: str, retry_timeout: float) -> list[JsonObject]:
    """Returns the interrupts of a thread."""
    thread = await read_thread_page(nodes, thread_id, limit=1, retry_timeout=retry_timeout)
    return [*thread["interrupts"]]


async def read_interrupted_call(nodes: Nodes, run_id: str, call_id: str, retry_timeout: float) -> JsonObject | None:
    """Returns the `function` of a tool call as it was at the end of a run, or None if that run is gone."""
    try:
        # Usually the run itself has made the call, and its own transcript is the smaller read.
        for scope in ("run", "branch"):
            transcript = await nodes.read(run_path(run_id, "/transcript"), scope=scope, retry_timeout=retry_timeout)
            if call := find_call(transcript["messages"], call_id):
                return call.get("function")
    except RunlogError as error:
        if error.code not in ("run_not_found", "run_deleted"):
            raise
    return None


async def read_first_messages(nodes: Nodes, thread_id: str, retry_timeout: float) -> list[JsonObject]:
    """Returns the messages with which the first run of a thread has begun, or none if that run is gone."""
    # Only the first run has an ordinal below 1. Its `tail` is the number of its events.
    runs = (await read_thread_page(nodes, thread_id, limit=1, before=1, retry_timeout=retry_timeout))["runs"]
    if not runs or not runs[0]["tail"]:
        return []
    return [*(await read_branch(nodes, runs[0]["runId"], retry_timeout=retry_timeout))["messages"]]


async def has_deleted_runs(nodes: Nodes, thread_id: str, retry_timeout: float) -> bool:
    """Reports whether a run of a thread was deleted or purged. Only the runs before its oldest open run count.

    The ordinal of such a run is not used again. So this compares how many runs were created with how many are listed.
    """
    cursor = (await read_thread_page(nodes, thread_id, limit=1, retry_timeout=retry_timeout))["cursor"]
    # A cursor is `c<ordinal>.<offset>`, and its ordinal is the number of runs before the open ones.
    created = int(cursor.removeprefix("c").partition(".")[0]) % _RUNS_PER_THREAD
    existing = 0
    before: int | str | None = created or None
    while before:
        page = await read_thread_page(nodes, thread_id, limit=1000, before=before, retry_timeout=retry_timeout)
        existing += len(page["runs"])
        before = page.get("nextCursor")
    return existing < created


async def _read_newest_run(nodes: Nodes, thread_id: str) -> tuple[ThreadPage, str | None]:
    """Returns a thread without its messages, and the id of its newest run that is not queued or skipped."""
    thread = page = await read_thread_page(nodes, thread_id, limit=1)
    while True:
        started = (run for run in page["runs"] if not _is_queued_or_skipped(run))
        # If this page has only queued and skipped runs, the thread's active run saves reading further pages.
        if run := next(started, thread.get("activeRun")):
            return thread, run["runId"]
        if not page.get("nextCursor"):
            return thread, None
        page = await read_thread_page(nodes, thread_id, limit=100, before=page["nextCursor"])


def _is_queued_or_skipped(run: JsonObject) -> bool:
    return bool(run.get("skipped")) or run.get("wait", {}).get("for") == "thread"


def _interrupts_on_page(
    interrupts: list[JsonObject], messages: list[JsonObject], *, is_newest: bool
) -> list[JsonObject]:
    """Leaves out the interrupts about tool calls of other pages of messages. The newest page keeps all open ones."""
    calls = {call["id"] for message in messages for call in message.get("toolCalls") or ()}

    def belongs(entry: JsonObject) -> bool:
        call_id = (entry.get("interrupt") or {}).get("toolCallId")
        if not call_id or call_id in calls:
            return True
        # A thread's transcript adds a suffix to a call id that was used before. If only another branch has used the id,
        # the call has no suffix in these messages.
        return is_newest and (without_suffix(call_id) in calls or entry["status"] in ("pending", "expired"))

    return [entry for entry in interrupts if belongs(entry)]


def _interrupts_of(run_ids: list[str], thread: ThreadPage) -> list[JsonObject]:
    return [entry for entry in thread["interrupts"] if entry["runId"] in run_ids]
