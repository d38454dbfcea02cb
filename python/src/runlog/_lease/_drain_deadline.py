"""Lets a drain end on time, even if a node hangs.

A drain is the graceful stop of a host: it lets running steps finish, and releases its runs. Meanwhile the host probes
its current node with cheap requests, and leaves a node that does not respond. It also limits how long it waits for its
last requests, such as the releases.
"""

import asyncio
import time
from collections.abc import Callable, Coroutine
from typing import Any

from .._cluster._nodes import Nodes
from .._runtime._own_tasks import start_task

_LAST_REQUEST_TIME = 10.0
# After the deadline of a drain, its last requests are cancelled once no run has been released for this many seconds.
_OVERDUE_TIME = 2.0
_BETWEEN_PROBES = 0.25
# The timeout of the first probe. It grows after each timeout, or a slow cluster would never finish a request.
_FIRST_PROBE_TIME = 0.5
_TIMED_OUT_SHARE = 0.9  # a probe counts as timed out if it has taken this share of its timeout
# The factors by which the timeout grows. A probe of a single address, which may be a proxy, sends several requests. If
# some of them get a response, the timeout grows more slowly.
_GROWTH_WITHOUT_RESPONSE, _GROWTH_WITH_RESPONSE = 2, 1.25


async def avoid_silent_nodes(nodes: Nodes) -> None:
    """Probes the current node until the task is cancelled. All requests move away from a node that does not respond."""
    probe_timeout = _FIRST_PROBE_TIME
    while True:
        await asyncio.sleep(_BETWEEN_PROBES)
        began = time.monotonic()
        has_no_response = await nodes.probe(probe_timeout)
        if time.monotonic() - began > _TIMED_OUT_SHARE * probe_timeout:
            probe_timeout *= _GROWTH_WITHOUT_RESPONSE if has_no_response else _GROWTH_WITH_RESPONSE


class DrainDeadline:
    """Limits the time of the requests that follow the work on a run, such as its release.

    If they fail, the runs are not released, and other hosts get them when their leases expire.
    """

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[Any]] = set()
        self._is_overdue = False

    async def send[T](self, requests: Coroutine[Any, Any, T], within: float = _LAST_REQUEST_TIME) -> T:
        """Returns the result of the requests.

        It raises TimeoutError after `within`, or when a drain is overdue.
        """
        task = start_task(requests)
        self._tasks.add(task)
        # This retrieves a late exception, which asyncio would log otherwise.
        task.add_done_callback(lambda _: task.cancelled() or task.exception())
        try:
            await asyncio.wait([task], timeout=0 if self._is_overdue else within)
        finally:
            self._tasks.remove(task)
            task.cancel()
        if not task.done() or task.cancelled():
            raise TimeoutError
        return task.result()

    def abort_when_stalled(self, unreleased: Callable[[], int], earlier_count: int | None = None) -> None:
        """Cancels all requests as soon as the number of unreleased runs has stopped going down.

        It is called when the time of a drain is over, and then calls itself with a timer, and with the last count.
        """
        if earlier_count is None or unreleased() < earlier_count:
            asyncio.get_running_loop().call_later(_OVERDUE_TIME, self.abort_when_stalled, unreleased, unreleased())
            return
        self._is_overdue = True
        for task in self._tasks:
            task.cancel()
