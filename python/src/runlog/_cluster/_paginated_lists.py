"""Reads the lists of runs, threads and interrupts page by page."""

from collections.abc import AsyncIterator

from .._api_types import JsonObject, Query
from ._nodes import Nodes


async def read_rows(nodes: Nodes, name: str, query: Query, retry_timeout: float = 30.0) -> AsyncIterator[JsonObject]:
    """Yields the rows of all pages of /v1/`name`."""
    cursor = None
    while True:
        page = await nodes.read(f"/v1/{name}", query, cursor=cursor, retry_timeout=retry_timeout)
        for row in page[name]:
            yield row
        if not (cursor := page.get("nextCursor")):
            return
