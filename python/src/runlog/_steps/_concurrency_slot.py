"""Lets a run give up its concurrency slots while it only waits for its children, and take them back.

A run can have two slots: one in its host's `concurrency`, and one in the cluster's `limit`. Its children may need the
same slots. If the waiting run kept them, the children might never begin.
"""

import asyncio

from .._lease._held_run import HeldRun
from ._wait_requests import WaitRequests


class RunSlots:
    """The slots of one run."""

    def __init__(self, requests: WaitRequests, held_run: HeldRun) -> None:
        self._requests, self._held_run = requests, held_run
        self.are_held = asyncio.Event()
        """Is set while the run has its slots. Only then may a step begin."""
        self.are_held.set()

    async def give_up(self) -> None:
        """Gives up the run's slots, on this host and in the cluster's limit, so that its children can have them."""
        if self.are_held.is_set():
            self.are_held.clear()
            if self._held_run.slots:
                self._held_run.slots.give_up(self._held_run)
            if self._held_run.has_limit:
                await self._requests.give_up_limit_slot()

    async def take(self) -> None:
        """Takes the slots back, that of the cluster's limit first.

        A run with a slot in the limit can wait for a slot of the host. So the other order could deadlock two runs.
        """
        if not self.are_held.is_set():
            if self._held_run.has_limit:
                await self._requests.take_limit_slot()
            if self._held_run.slots:
                self._held_run.slots.request(self._held_run, first=True)  # ahead of the other runs that wait
                await self._held_run.slots.granted(self._held_run)
            self.are_held.set()
