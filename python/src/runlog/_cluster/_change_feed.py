"""The changes of runs, alone or after a list."""

import asyncio
import math
from collections.abc import AsyncIterator

from .._errors import RunlogError
from .._events import Json
from ._lists import read_rows
from ._nodes import POLL_TIME, Nodes

EDITS = frozenset({"deleted", "purged", "updated", "threadUpdated"})
"""The changes that say nothing about the work on a run."""


async def follow_changes(nodes: Nodes, selection: Json, after: int | None) -> AsyncIterator[Json]:
    """Yields the changes behind an offset, or from now on, for ever."""
    offset = (await nodes.read("/v1/changes", from_="tail"))["tail"] if after is None else after + 1
    while True:
        changes, offset = await _poll(nodes, selection, offset)
        for change in changes:
            yield change


async def sync_runs(nodes: Nodes, selection: Json, offset: int | None) -> AsyncIterator[Json]:
    """Lists the runs, and then follows their changes without a gap. It lists again if the cluster lacks the offset."""
    while True:
        if offset is None:
            offset = int((await nodes.read("/v1/changes", from_="tail", patience=math.inf))["tail"])
            yield {"change": "reset"}
            async for run in read_rows(nodes, "runs", selection | {"order": "asc", "limit": 1000}, math.inf):
                yield run | {"change": "listed"}
            yield {"change": "synced", "next": offset}
        try:
            changes, reached = await _poll(nodes, selection, offset)
        except RunlogError as error:
            if error.code not in ("changes_gone", "offset_out_of_range"):
                raise
            offset = None
            continue
        if not changes and reached > offset:
            offset = reached
            yield {"change": "progress", "next": offset}
        for change in changes:
            offset = change["offset"] + 1
            yield change | {"next": offset}


async def _poll(nodes: Nodes, selection: Json, offset: int) -> tuple[list[Json], int]:
    """Returns the changes from an offset on, and where to continue."""
    page = await nodes.read("/v1/changes", selection, from_=offset, partial=True, patience=math.inf, wait=POLL_TIME)
    changes = page["changes"]
    if "next" not in page:  # an older node
        page["next"] = changes[-1]["offset"] + 1 if changes else max(offset, page["tail"])
    if page["next"] == offset:
        await asyncio.sleep(0.05)  # a node that stops answers at once
    return changes, page["next"]
