"""Stops one run between its steps when its host drains.

Running steps may finish, and new steps are held back for the next host.
"""

import asyncio
import contextlib
from collections.abc import Callable, Iterator
from typing import NoReturn

from ._held_run import HeldRun


class DrainGate:
    """Tracks the running steps of a run. It releases the run when a step is held back and no step runs any more."""

    def __init__(self, held_run: HeldRun) -> None:
        self._held_run = held_run
        self.steps: set[object] = set()
        self.holds_back = False
        """Whether a step waits for the next host."""
        self.on_change: Callable[[object], None] = lambda _: None
        """Gets each step that begins or ends."""

    def begin(self, step: object) -> None:
        """Makes a drain wait for a step, or for the part of a framework that is stored like one."""
        self.steps.add(step)
        self.on_change(step)

    def end(self, step: object) -> None:
        """Records that the outcome of a step is stored, or that it gets none."""
        if step in self.steps:
            self.steps.remove(step)
            self.on_change(step)
        if self.holds_back:
            # Not at once, because a cancelled step has yet to add its record.
            self._held_run.loop.call_soon(self._release_if_idle)

    @contextlib.contextmanager
    def running(self, step: object) -> Iterator[None]:
        """Calls `begin` and `end` around a block."""
        self.begin(step)
        try:
            yield
        finally:
            self.end(step)

    async def hold_back(self) -> NoReturn:
        """Waits until this host has given the run up.

        The agent cannot cancel this wait. Otherwise the drain could cause a timeout, and the timeout a failure.
        """
        self.holds_back = True
        self._release_if_idle()
        while not self._held_run.has_stopped:
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.wait([self._held_run.stopped])
        # The agent can have an `asyncio.timeout` around this wait, which has expired meanwhile. It would turn the
        # CancelledError into a TimeoutError, unless the task has had a further cancel. So the task cancels itself.
        if task := asyncio.current_task():
            task.cancel()
            await asyncio.sleep(0)
        raise asyncio.CancelledError

    def _release_if_idle(self) -> None:
        if not self.steps:
            self._held_run.release("the client drains")
