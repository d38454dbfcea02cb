"""Follows a thread across its runs, with server-sent events."""

import asyncio
import json
import random
from collections.abc import AsyncIterator
from urllib.parse import urlencode

from .._events import Json
from ._http import Answer
from ._nodes import Nodes, Pages, logger, thread_path


async def follow_thread(nodes: Nodes, thread_id: str, cursor: str) -> AsyncIterator[tuple[str, Json]]:
    """Yields cursor and event for ever. After a failure, it continues on another node."""
    failures, pages = 0, Pages()
    while True:
        path = thread_path(thread_id, f"/events?{urlencode({'after': cursor})}")
        async with nodes.events(path) as answer:
            if answer is None:
                pages.note(None)
            elif not answer.has_events:
                failure = nodes.judge(answer, await answer.read(), pages)
                if failures % 30 == 7:
                    logger.warning("a request keeps failing and will be repeated: %s", failure)
            else:
                pages.note(None)
                async for id, event in _events_of(answer):
                    cursor, failures = id or cursor, 0
                    yield cursor, event
        failures += 1
        await asyncio.sleep(min(2.0, 0.02 * 2 ** min(failures, 7)) * random.uniform(0.5, 1))


async def _events_of(answer: Answer) -> AsyncIterator[tuple[str, Json]]:
    """Yields id and data of each whole event."""
    id, data = "", list[bytes]()
    async for line in answer.lines():
        name, _, value = line.partition(b":")
        if name == b"id":
            id = value.strip().decode()
        elif name == b"data":
            data.append(value)
        elif not name and not value and data:
            yield id, json.loads(b"\n".join(data))
            data = []
