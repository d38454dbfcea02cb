"""Reads the history of a branch: the messages and the interrupts of a run, and of the runs that it follows.

It also reads a branch's shared state, its tool calls, and the first messages of a thread.
"""

from typing import Any

from .._api_types import JsonObject, Query
from .._errors import RunlogError
from .._tool_call_ids import find_call, without_suffix
from ._api_paths import run_path
from ._nodes import Nodes
from ._thread_runs import read_first_run, read_newest_run


async def read_history(nodes: Nodes, thread_id: str, turns: int | None, before: str | None) -> JsonObject:
    """Returns the messages and interrupts on the branch of the newest run that is not queued or skipped.

    `turns` limits the result to a page. `before` is the `nextCursor` of the previous page of messages.
    """
    thread, run_id = await read_newest_run(nodes, thread_id)
    if run_id is None:
        return {"messages": [], "interrupts": []}
    branch = await nodes.read(
        run_path(run_id, "/transcript"), scope="branch", turns=turns, before=before, token=thread["token"]
    )
    run_ids = branch["runIds"]
    next_page = {"nextCursor": branch["nextCursor"]} if "nextCursor" in branch else {}
    interrupts = [entry for entry in thread["interrupts"] if entry["runId"] in run_ids]
    if next_page or before:
        interrupts = _interrupts_on_page(interrupts, branch["messages"], is_newest=not before)
    return {"messages": branch["messages"], "interrupts": interrupts, **next_page}


async def read_state(nodes: Nodes, thread_id: str) -> object:
    """Returns AG-UI's shared state on the branch of `read_history`."""
    thread, run_id = await read_newest_run(nodes, thread_id)
    if run_id is None:
        return {}
    return (await nodes.read(run_path(run_id, "/state"), scope="branch", token=thread["token"]))["state"]


async def read_branch(nodes: Nodes, run_id: str, **query: Any) -> JsonObject:
    """Returns a branch as its last run began: with that run's first event (`at=1`), which has the user's message."""
    return await nodes.read(run_path(run_id, "/transcript"), {"at": 1, "scope": "branch"}, **query)


async def read_call_outcomes(nodes: Nodes, run_id: str, retry_timeout: float) -> dict[str, str]:
    """Returns the outcome of each tool call in `read_branch`, by its id."""
    query: Query = {"at": 1, "scope": "branch", "brief": True}
    tools = await nodes.read(run_path(run_id, "/tools"), query, retry_timeout=retry_timeout)
    return {call["toolCallId"]: call["outcome"] for call in tools["toolCalls"]}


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
    run = await read_first_run(nodes, thread_id, retry_timeout)
    if run is None or not run["tail"]:  # `tail` is the number of its events
        return []
    return [*(await read_branch(nodes, run["runId"], retry_timeout=retry_timeout))["messages"]]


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
