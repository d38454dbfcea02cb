"""Lets a drain end on time, even if nodes do not respond. A drain is the graceful stop of a host."""

import asyncio
import time
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from .._cluster._nodes import Nodes

T = TypeVar("T")

_LAST_REQUEST_TIME = 10.0
_OVERDUE_TIME = 2.0  # after the time of a drain, the last requests end when no run has been released for so long
_BETWEEN_PROBES = 0.25
_FIRST_PROBE_TIME = 0.5  # it grows with each failure, so that a slow cluster still gets the requests


async def avoid_silent_nodes(nodes: Nodes) -> None:
    """Probes the current node until the task is cancelled. All requests move away from a node that does not respond."""
    probe_timeout = _FIRST_PROBE_TIME
    while True:
        await asyncio.sleep(_BETWEEN_PROBES)
        began = time.monotonic()
        is_all_silent = await nodes.probe(probe_timeout)
        # The probe has timed out, or nearly.
        if time.monotonic() - began > 0.9 * probe_timeout:
            probe_timeout *= 2 if is_all_silent else 1.25


class LastRequests:
    """Limits the time of the requests that follow the work on a run, such as its release.

    If they fail, the leases expire.
    """

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[Any]] = set()
        self._is_overdue = False

    async def send(self, requests: Coroutine[Any, Any, T], within: float = _LAST_REQUEST_TIME) -> T:
        """Returns the result of the requests.

        It raises asyncio.TimeoutError after `within`, or when a drain is overdue.
        """
        task = asyncio.create_task(requests)
        self._tasks.add(task)
        # This retrieves a late exception, which asyncio would log otherwise.
        task.add_done_callback(lambda _: task.cancelled() or task.exception())
        try:
            await asyncio.wait([task], timeout=0 if self._is_overdue else within)
        finally:
            self._tasks.remove(task)
            task.cancel()
        if not task.done() or task.cancelled():
            raise asyncio.TimeoutError
        return task.result()

    def abort_when_stalled(self, unreleased: Callable[[], int], earlier_count: int | None = None) -> None:
        """Cancels all requests as soon as the number of unreleased runs has stopped going down."""
        if earlier_count is None or unreleased() < earlier_count:
            asyncio.get_running_loop().call_later(_OVERDUE_TIME, self.abort_when_stalled, unreleased, unreleased())
            return
        self._is_overdue = True
        for task in self._tasks:
            task.cancel()
