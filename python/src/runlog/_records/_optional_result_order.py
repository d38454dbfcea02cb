"""Returns the optional results of a retried run in their original order.

A retry of a run inherits the step results of the failed run. Some are optional, such as those of steps in an `except`
block that ran after the failure. The agent need not call these steps again, so the normal replay order does not wait
for them. But if the agent races two such steps, the same step must win as before. So the runlog node numbers these
results (their `turn`), and this queue releases them by that number.

Before each release, `after_reactions` lets the event loop run, so that the agent can react to the previous result.
"""

import asyncio
import heapq

from ._event_loop_turns import after_reactions


class OptionalResultOrder:
    """A priority queue of the steps that wait to return an optional result."""

    def __init__(self) -> None:
        self._waiting: list[tuple[float, int, asyncio.Future[None]]] = []  # a heap of (turn, tiebreaker, future)
        self._is_release_scheduled = False

    async def wait(self, turn: float) -> None:
        """Returns when the agent's code has reacted to all waiting results with a lower `turn`."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        heapq.heappush(self._waiting, (turn, id(future), future))
        if not self._is_release_scheduled:
            self._is_release_scheduled = True
            after_reactions(self._release_next)
        await future

    def _release_next(self) -> None:
        """Releases the waiting step with the lowest `turn`, and schedules the next release."""
        self._is_release_scheduled = bool(self._waiting)
        if self._waiting:
            _turn, _id, future = heapq.heappop(self._waiting)
            if not future.done():
                future.set_result(None)
            after_reactions(self._release_next)
