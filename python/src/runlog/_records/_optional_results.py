"""Orders the optional results of a retry.

A retry inherits the results of the failed run. Some are optional: the agent need not call their steps again.
"""

import asyncio
import heapq
from collections.abc import Callable


class OptionalResults:
    """They have no position in the replay order. But they keep their own order, so a race keeps its winner."""

    def __init__(self, after_reactions: Callable[[Callable[[], None]], None]) -> None:
        self._after_reactions = after_reactions
        self._waiting: list[tuple[float, int, asyncio.Future[None]]] = []
        self._is_busy = False

    async def wait(self, turn: float) -> None:
        """Returns when the code has reacted to each result with an earlier turn whose step it has called."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        heapq.heappush(self._waiting, (turn, id(future), future))
        if not self._is_busy:
            self._is_busy = True
            self._after_reactions(self._hand_over)
        await future

    def _hand_over(self) -> None:
        self._is_busy = bool(self._waiting)
        if self._waiting:
            _turn, _id, future = heapq.heappop(self._waiting)
            if not future.done():
                future.set_result(None)
            self._after_reactions(self._hand_over)
