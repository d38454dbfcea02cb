"""Limits how many agents one call of `serve` executes at once, which is its option `concurrency`."""

import asyncio
from collections import OrderedDict
from collections.abc import Callable


class ConcurrencySlots:
    """A run needs a slot to run its agent. It gives the slot up while it only waits for its children.

    Such a run can need a slot again while `serve` has an open claim (a long poll for new runs) for the free slots.
    `serve` then ends the claim. If the claim has got a new run by then, that run waits in the queue for a slot.
    """

    def __init__(self, count: int) -> None:
        self.watchers: set[asyncio.Event] = set()
        """They are set when the last free slot is taken. A waiting run adds one to learn that its host is full."""
        self._count = count
        self._holders: set[object] = set()
        self._queue: OrderedDict[object, asyncio.Event] = OrderedDict()
        self._changed = asyncio.Event()

    @property
    def free(self) -> int:
        """The number of runs that the host can claim."""
        return self._count - len(self._holders)

    def request(self, run: object, *, first: bool = False) -> None:
        """Gives a run a slot, or queues it for one. With `first`, it goes to the front of the queue."""
        if self.free:
            self._holders.add(run)
            self._changed.set()
        else:
            self._queue[run] = asyncio.Event()
            self._queue.move_to_end(run, last=not first)
        if not self.free:
            for watcher in self.watchers:
                watcher.set()

    async def granted(self, run: object) -> None:
        """Returns when a run has the slot that it has requested."""
        if run in self._queue:
            await self._queue[run].wait()

    def give_up(self, run: object) -> None:
        """Frees the slot of a run, or ends its request."""
        self._queue.pop(run, None)
        self._holders.discard(run)
        if self.free and self._queue:
            next_run, turn = self._queue.popitem(last=False)
            self._holders.add(next_run)
            turn.set()
        self._changed.set()

    async def until(self, condition: Callable[[int], bool]) -> None:
        """Returns as soon as the number of free slots meets a condition."""
        while not condition(self.free):
            self._changed.clear()
            await self._changed.wait()
