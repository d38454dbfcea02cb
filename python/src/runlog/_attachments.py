"""A provider can reject an attachment. The conversation keeps it, and the runs after it must not fail, too."""

import itertools
from collections.abc import Collection
from typing import Any

from ._cluster._nodes import Nodes, run_path
from ._cluster._reading import members_of
from ._conversation import LEFT_OUT
from ._errors import RunlogError
from ._events import Json
from ._steps._execution import Execution

_REJECTIONS = (400, 404, 413, 415, 422)  # after another failure or a cancel, the model must still get the attachment
_LAST_EVENTS = 8  # so many events of a failed run include the failures of its model call and of its agent


def attachments_of(message: Json) -> list[Json]:
    """Returns those of a user's message."""
    content = message.get("content")
    return [*filter(_is_attachment, content)] if message["role"] == "user" and isinstance(content, list) else []


async def read_rejected(execution: Execution, messages: list[Json]) -> set[str]:
    """Returns the ids of earlier messages with attachments that a provider has rejected, and no model has answered."""
    # For each message of the user that another one follows: those that were new to the model if a prompt ended there.
    unanswered: dict[str, list[str]] = {}
    new: list[str] = []
    for message, following in itertools.pairwise(one for one in messages if one["role"] in ("user", "assistant")):
        if message["role"] != "user" or following["role"] != "user":
            new = []
        elif new := [*new, message["id"]] if attachments_of(message) else new:
            unanswered[message["id"]] = new
    if not unanswered:
        return set()

    nodes, rejected = execution.nodes, set[str]()
    for run in await _read(nodes, "/v1/runs", "runs", threadId=execution.hold.thread_id, status="failed"):
        run_id, start = run["runId"], max(run["tail"] - _LAST_EVENTS, 0)
        records = map(members_of, await _read(nodes, run_path(run_id, "/records"), "records", from_=start))
        if any(_is_rejection(record.get(name)) for record in records for name in ("cause", "failure")):
            path = run_path(run_id, "/transcript")
            for question in await _read(nodes, path, "messages", scope="branch", at=1, messages=1):
                rejected.update(unanswered.get(question["id"], ()))
    return rejected


def without_attachments(messages: list[Json], ids: Collection[str]) -> list[Json]:
    """Returns a conversation in which some messages have notes in the place of their attachments."""
    return [
        one | {"content": [LEFT_OUT if _is_attachment(part) else part for part in one["content"]]}
        if one["id"] in ids
        else one
        for one in messages
    ]


def _is_attachment(part: object) -> bool:
    return isinstance(part, dict) and part.get("type") != "text"


def _is_rejection(cause: object) -> bool:
    return isinstance(cause, dict) and cause.get("status") in _REJECTIONS


async def _read(nodes: Nodes, path: str, member: str, **query: Any) -> list[Json]:
    """Returns a list in an answer. It is empty if this host may not read it, or if the run is gone."""
    try:
        return [*(await nodes.read(path, **query))[member]]
    except RunlogError as error:
        if error.code in ("forbidden", "run_not_found", "run_deleted"):
            return []
        raise
