"""The `concurrency` of one call of `serve`."""

import asyncio
from collections import OrderedDict
from collections.abc import Callable


class Slots:
    """A run needs a slot to run its agent. It gives the slot up while it only waits for its children.

    Such a run can come back while a claim for its slot is open. `serve` then ends that claim. If the claim has got a
    run by then, that run waits here.
    """

    def __init__(self, count: int) -> None:
        self.watchers: set[asyncio.Event] = set()
        """Each is set when the last slot is taken."""
        self._count = count
        self._holders: set[object] = set()
        self._line: OrderedDict[object, asyncio.Event] = OrderedDict()
        self._changed = asyncio.Event()

    @property
    def free(self) -> int:
        """The number of runs that the host can claim."""
        return self._count - len(self._holders)

    def request(self, run: object, *, first: bool = False) -> None:
        """Gives a run a slot, now or when it is its turn."""
        if self.free:
            self._holders.add(run)
            self._changed.set()
        else:
            self._line[run] = asyncio.Event()
            self._line.move_to_end(run, last=not first)
        if not self.free:
            for watcher in self.watchers:
                watcher.set()

    async def granted(self, run: object) -> None:
        """Returns when a run has the slot that it has requested."""
        if run in self._line:
            await self._line[run].wait()

    def give_up(self, run: object) -> None:
        """Frees the slot of a run, or ends its request."""
        self._line.pop(run, None)
        self._holders.discard(run)
        if self.free and self._line:
            successor, turn = self._line.popitem(last=False)
            self._holders.add(successor)
            turn.set()
        self._changed.set()

    async def until(self, condition: Callable[[int], bool]) -> None:
        """Returns as soon as the number of free slots meets a condition."""
        while not condition(self.free):
            self._changed.clear()
            await self._changed.wait()
