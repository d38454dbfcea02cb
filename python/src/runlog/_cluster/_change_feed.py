"""Follows the change feed (GET /v1/changes), which reports each change of a run.

`sync_runs` first lists the runs, so that a program can keep a complete copy of them.
"""

import asyncio
import math
from collections.abc import AsyncIterator
from typing import cast

from .._api_types import ChangesPage, JsonObject, Query
from .._errors import RunlogError
from ._nodes import POLL_TIME, Nodes
from ._paginated_lists import read_rows

EDITS = frozenset({"deleted", "purged", "updated", "threadUpdated"})
"""The kinds of changes that say nothing about the work on a run."""


async def follow_changes(nodes: Nodes, selection: Query, after: int | None) -> AsyncIterator[JsonObject]:
    """Yields the changes after an offset, or from now on, for ever."""
    offset = (await nodes.read("/v1/changes", from_="tail"))["tail"] if after is None else after + 1
    while True:
        changes, offset = await _poll(nodes, selection, offset)
        for change in changes:
            yield change


async def sync_runs(nodes: Nodes, selection: Query, offset: int | None) -> AsyncIterator[JsonObject]:
    """Lists the runs, and then follows their changes without a gap. It lists again if the cluster lacks the offset."""
    while True:
        if offset is None:
            # The tail is read before the list, so that no change falls between the two.
            offset = int((await nodes.read("/v1/changes", from_="tail", retry_timeout=math.inf))["tail"])
            yield {"change": "reset"}
            async for run in read_rows(nodes, "runs", selection | {"order": "asc", "limit": 1000}, math.inf):
                yield run | {"change": "listed"}
            yield {"change": "synced", "next": offset}
        try:
            changes, next_offset = await _poll(nodes, selection, offset)
        except RunlogError as error:
            if error.code not in ("changes_gone", "offset_out_of_range"):
                raise
            offset = None
            continue
        if not changes and next_offset > offset:
            # The feed has advanced, but only by changes that this reader does not get. It can still store the offset.
            offset = next_offset
            yield {"change": "progress", "next": offset}
        for change in changes:
            offset = change["offset"] + 1
            yield change | {"next": offset}


async def _poll(nodes: Nodes, selection: Query, offset: int) -> tuple[list[JsonObject], int]:
    """Returns the changes from an offset on, and the offset at which to continue."""
    # With `partial`, the node responds after `wait`, even if it is still passing over changes that it leaves out.
    response = await nodes.read(
        "/v1/changes", selection, from_=offset, partial=True, retry_timeout=math.inf, wait=POLL_TIME
    )
    page = cast(ChangesPage, response)
    if page["next"] == offset:
        await asyncio.sleep(0.05)  # a node that shuts down responds at once
    return page["changes"], page["next"]
