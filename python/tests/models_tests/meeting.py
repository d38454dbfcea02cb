"""A barrier for tasks. Python 3.10 has no asyncio.Barrier."""

import asyncio


class Meeting:
    def __init__(self, size: int) -> None:
        self._size, self._arrived, self._complete = size, 0, asyncio.Event()

    async def wait(self) -> int:
        """Waits for all tasks of this round, and returns how many arrived before the caller."""
        before, complete = self._arrived, self._complete
        self._arrived += 1
        if self._arrived == self._size:
            self._arrived, self._complete = 0, asyncio.Event()
            complete.set()
        await complete.wait()
        return before
