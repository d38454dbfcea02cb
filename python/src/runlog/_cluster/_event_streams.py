"""Follows the events of a thread or a run, with server-sent events.

The id of an event is a cursor, which is a position in the stream. If a connection fails, the next one begins after
the last cursor, so that no event is lost or repeated.
"""

import asyncio
import json
import random
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from urllib.parse import urlencode

from .._api_types import JsonObject
from ._api_paths import thread_path
from ._http import Response
from ._nodes import Nodes, logger
from ._proxy_rejection_detection import ProxyResponseStreak

_MIN_PAUSE, _MAX_PAUSE, _MAX_DOUBLINGS = 0.02, 2.0, 7  # of the backoff between two connections
# With that backoff, the first warning comes after a few seconds, and then about one a minute.
_FAILURES_BEFORE_WARNING, _FAILURES_BETWEEN_WARNINGS = 7, 30


def follow_thread(nodes: Nodes, thread_id: str, cursor: str) -> AsyncIterator[tuple[str, JsonObject]]:
    """Follows a thread across its runs."""
    return follow(nodes, lambda after: thread_path(thread_id, f"/events?{urlencode({'after': after})}"), cursor)


async def follow(nodes: Nodes, path_after: Callable[[str], str], cursor: str) -> AsyncGenerator[tuple[str, JsonObject]]:
    """Yields cursor and event for ever. After a failure, it continues on another node."""
    # The streak counts the responses in a row that come from a proxy, and not from runlog.
    failures, proxy_responses = 0, ProxyResponseStreak()
    while True:
        async with nodes.event_stream(path_after(cursor)) as response:
            if response is None:  # the node has not responded
                proxy_responses.reset()
            elif not response.has_events:
                # `error_of` raises the error if a retry is useless, as after a long streak at a wrong address.
                failure = nodes.rejection_detector.error_of(response, await response.read(), proxy_responses)
                if failures % _FAILURES_BETWEEN_WARNINGS == _FAILURES_BEFORE_WARNING:
                    logger.warning("a request keeps failing and will be repeated: %s", failure)
            else:
                proxy_responses.reset()
                async for id, event in _events_of(response):
                    cursor, failures = id or cursor, 0
                    yield cursor, event
        failures += 1
        backoff = min(_MAX_PAUSE, _MIN_PAUSE * 2 ** min(failures, _MAX_DOUBLINGS))
        await asyncio.sleep(backoff * random.uniform(0.5, 1))


async def _events_of(response: Response) -> AsyncIterator[tuple[str, JsonObject]]:
    """Yields id and data of each whole event."""
    id, data = "", list[bytes]()
    async for line in response.lines():
        name, _, value = line.partition(b":")
        if name == b"id":
            id = value.strip().decode()
        elif name == b"data":
            data.append(value)
        elif not name and not value and data:  # an empty line ends an event
            yield id, json.loads(b"\n".join(data))
            data = []
