"""Polls the cluster for the messages and child runs that a run waits for, while its host keeps the run.

The poller only records what it learns, in `Wait.happened`. `_wait_scheduler.py` then ends the waits. One long poll (the
"open request") serves all waits of the run. It is replaced when a new wait begins, or when the client changes its node.

In this file, a call is the step that waits for a child run, and an inbox is the step that waits for a message.
"""

import asyncio
import math
import time
from collections.abc import Callable, Collection, Iterable, Mapping

from .._api_types import JsonObject
from .._clock import Clock
from .._cluster._nodes import POLL_TIME
from ._wait import OpenWaits, Wait, conditions_of, warn_of_held_message
from ._wait_requests import WaitRequests

_EMPTY_POLL_PAUSE = 0.1  # seconds between empty polls. A node that shuts down responds early


class WaitPoller:
    """Records in the waits of one run what has happened. It has at most one open request for that."""

    def __init__(self, requests: WaitRequests, clock: Clock, waits: OpenWaits, notify: Callable[[], None]) -> None:
        self._requests, self._clock, self._waits, self._notify = requests, clock, waits, notify
        self._task: asyncio.Task[None] | None = None
        self._inboxes: set[Wait] = set()  # the inboxes that the open request serves
        self._lacks_calls = False  # whether a child was created after the open request began
        self._node = ""  # the node that has the open request
        self._known_until = -math.inf  # everything that happened up to this time is recorded in the waits

    async def check_new(self) -> None:
        """Creates the children of new calls, and checks the inbox for new waits."""
        # `distinct` lists the open waits, but only one of the running children outside steps and frameworks.
        waits = self._waits.distinct()
        began = self._clock.now()
        new = [wait for wait in waits if not wait.checked]
        if calls := {wait.call["key"]: wait for wait in new if wait.call}:
            states = await self._requests.create_children([wait.call for wait in new if wait.call])
            self._record_ended_calls(states, calls)
        # `is_watched` is true for an inbox that needs to learn of a message.
        if any(wait.is_watched for wait in new) and await self._requests.has_message():
            self._record_message(new)
        for wait in new:
            wait.checked = True
            self._waits.update_child(wait)
        self._lacks_calls |= bool(calls)
        if len(new) == len(waits):  # these requests have covered all waits
            self._known_until = began

    async def check_before(self, moment: float) -> None:
        """Fetches the messages and ended children up to `moment`, so that they can win against a timer due then.

        It does not rely on the open request, whose node may have stopped responding.
        """
        running = self._waits.running
        # The inboxes that still wait for a message. `happened` is infinite until one is noticed.
        inboxes = [one for one in self._waits.distinct() if one.checked and one.happened == math.inf and one.message]
        if not (running or inboxes) or moment <= self._known_until:
            return
        began = self._clock.now()
        if running:
            response = await self._requests.watch(conditions_of(running, message=False), 0)
            self._record_ended_calls(response.get("calls") or (), running)
        if any(wait.message for wait in inboxes) and await self._requests.has_message():
            self._record_message(inboxes, latest=moment - 1)  # so that the message sorts before the timer
        self._known_until = began

    def watch(self) -> bool:
        """Starts, keeps or stops the open request, as the waits require. It returns whether a request is open.

        It raises what the last request has raised.
        """
        inboxes = {wait for wait in self._waits.distinct() if wait.is_watched}
        is_needed = bool(inboxes or self._waits.running)
        if self._task and self._task.done():
            self._task.result()  # raises if the request has failed
        elif self._task and is_needed and self._covers(inboxes):
            return True
        self.stop()
        if is_needed:
            self._inboxes = inboxes
            self._lacks_calls = False
            self._node = self._requests.nodes.current
            self._task = asyncio.create_task(self._poll(inboxes))
            self._task.add_done_callback(lambda _: self._notify())
        return is_needed

    def stop(self) -> None:
        """Ends the open request."""
        if self._task:
            self._task.cancel()
        self._task, self._inboxes = None, set()

    def _covers(self, inboxes: set[Wait]) -> bool:
        """Returns whether the open request still serves all waits, at the node that the client uses now."""
        return inboxes <= self._inboxes and not self._lacks_calls and self._node == self._requests.nodes.current

    async def _poll(self, inboxes: Collection[Wait]) -> None:
        began = time.monotonic()
        conditions = conditions_of(self._waits.running, message=any(wait.is_watched for wait in inboxes))
        if not conditions:
            return  # an inbox has just lost its race
        response = await self._requests.watch(conditions, POLL_TIME)
        self._record_ended_calls(response.get("calls") or (), self._waits.running)
        if response.get("message"):
            self._record_message(inboxes)
        elif not response.get("calls"):
            await asyncio.sleep(began + _EMPTY_POLL_PAUSE - time.monotonic())

    def _record_ended_calls(self, states: Iterable[JsonObject], calls: Mapping[str, Wait]) -> None:
        now = self._clock.now()
        for state in states:
            if state.get("ended") and (wait := calls.get(state["key"])):
                wait.ending = state
                # `endedAt` is a time of the cluster's clock. Without the skew, it is a time of this host.
                wait.happened = state["endedAt"] - self._clock.skew if state.get("endedAt") else now
                self._waits.update_child(wait)

    def _record_message(self, waits: Collection[Wait], latest: float = math.inf) -> None:
        """Records in the inboxes that a message has arrived, now or at `latest` if that is earlier."""
        now = self._clock.now()
        for wait in waits:
            # `wait.message` says that the wait is an inbox that the agent still awaits.
            if wait.message:
                wait.happened = min(wait.happened, now, latest)
            elif wait.is_unawaited:  # this inbox takes nothing, so warn unless another inbox takes the message
                wait.has_missed = True
                if not any(other.message for other in self._waits.distinct()):
                    warn_of_held_message(wait.name)
