"""The history of a branch: the messages and the questions of a run, and of the runs that it follows."""

from typing import Any

from .._call_ids import as_sent, find_call
from .._errors import RunlogError
from .._events import Json
from ._nodes import Nodes, run_path, thread_path

_RUNS_PER_THREAD = 1 << 32  # the higher bits of a cursor's ordinal count other things, such as restores


async def read_history(nodes: Nodes, thread_id: str, turns: int | None, before: str | None) -> Json:
    """Returns the branch of the newest run that has had its turn."""
    thread, run_id = await _read_newest_run(nodes, thread_id)
    if run_id is None:
        return {"messages": [], "interrupts": []}
    branch = await nodes.read(run_path(run_id, "/transcript"), scope="branch", turns=turns, before=before)
    older = {"nextCursor": branch["nextCursor"]} if "nextCursor" in branch else {}
    questions = _asked_by(branch["runIds"], thread)
    if older or before:
        questions = _on_page(questions, branch["messages"], is_newest=not before)
    return {"messages": branch["messages"], "interrupts": questions, **older}


async def read_state(nodes: Nodes, thread_id: str) -> Any:
    """Returns AG-UI's shared state on the branch of `read_history`."""
    _, run_id = await _read_newest_run(nodes, thread_id)
    return {} if run_id is None else (await nodes.read(run_path(run_id, "/state"), scope="branch"))["state"]


async def read_branch(nodes: Nodes, run_id: str, **query: Any) -> Json:
    """Returns the transcript of a run's branch, up to the run's question."""
    return await nodes.read(run_path(run_id, "/transcript"), {"at": 1, "scope": "branch"}, **query)


async def read_questions(nodes: Nodes, thread_id: str, patience: float) -> list[Json]:
    """Returns the questions of a thread."""
    thread = await nodes.read(thread_path(thread_id), messages="false", limit=1, patience=patience)
    return [*thread["interrupts"]]


async def read_asked_call(nodes: Nodes, run_id: str, call_id: str, patience: float) -> Json | None:
    """Returns the `function` of a call as it was at the end of a run, unless that run is gone."""
    try:
        for scope in ("run", "branch"):
            transcript = await nodes.read(run_path(run_id, "/transcript"), scope=scope, patience=patience)
            if call := find_call(transcript["messages"], call_id):
                return call.get("function")
    except RunlogError as error:
        if error.code not in ("run_not_found", "run_deleted"):
            raise
    return None


async def read_first_messages(nodes: Nodes, thread_id: str, patience: float) -> list[Json]:
    """Returns the messages with which the first run of a thread has begun, or none if that run is gone."""
    runs = (await nodes.read(thread_path(thread_id), messages="false", limit=1, before=1, patience=patience))["runs"]
    if not runs or not runs[0]["tail"]:
        return []
    return [*(await read_branch(nodes, runs[0]["runId"], patience=patience))["messages"]]


async def has_deleted_runs(nodes: Nodes, thread_id: str, patience: float) -> bool:
    """Reports whether a run before the open runs of a thread was deleted or purged. Such a run keeps its ordinal."""
    path = thread_path(thread_id)
    cursor = (await nodes.read(path, messages="false", limit=1, patience=patience))["cursor"]
    created = int(cursor.removeprefix("c").partition(".")[0]) % _RUNS_PER_THREAD
    kept, before = 0, created or None
    while before:
        page = await nodes.read(path, messages="false", limit=1000, before=before, patience=patience)
        kept, before = kept + len(page["runs"]), page.get("nextCursor")
    return kept < created


async def _read_newest_run(nodes: Nodes, thread_id: str) -> tuple[Json, str | None]:
    """Returns a thread without its messages, and the id of the newest run that has had its turn."""
    thread = page = await nodes.read(thread_path(thread_id), messages="false", limit=1)
    while True:
        begun = (run for run in page["runs"] if not run.get("skipped") and run.get("wait", {}).get("for") != "thread")
        if run := next(begun, thread.get("activeRun")):
            return thread, run["runId"]
        if not page.get("nextCursor"):
            return thread, None
        page = await nodes.read(thread_path(thread_id), messages="false", limit=100, before=page["nextCursor"])


def _on_page(questions: list[Json], messages: list[Json], *, is_newest: bool) -> list[Json]:
    """Leaves out the questions about calls of other pages. The newest page has all open questions."""
    calls = {call["id"] for message in messages for call in message.get("toolCalls") or ()}

    def belongs(asked: Json) -> bool:
        call_id = (asked.get("interrupt") or {}).get("toolCallId")
        if not call_id or call_id in calls:
            return True
        # If only another branch has used an id before, the call has no suffix in these messages.
        return is_newest and (as_sent(call_id) in calls or asked["status"] in ("pending", "expired"))

    return [asked for asked in questions if belongs(asked)]


def _asked_by(run_ids: list[str], thread: Json) -> list[Json]:
    return [asked for asked in thread["interrupts"] if asked["runId"] in run_ids]
