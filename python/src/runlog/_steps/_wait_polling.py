"""Polls the cluster for the messages and child runs that a run waits for, while its host keeps the run.

The poller only records what it learns, in `Wait.event_time`. `_wait_scheduler.py` then ends the waits. One long poll
(the "open request") serves all waits of the run. It is replaced when a new wait begins, or when the client changes its
node.

Terms:
- A *call* is the step that waits for a child run, and an *inbox* is the step that waits for a message.
- An inbox *takes* a message only while the agent awaits it. If the agent stops that, for example because another wait
  has won a race, the inbox is *unawaited*. The poller then looks for one more message, only to warn that it is missed.
- A run can have thousands of calls whose children are running. `running_children` has them all. `representatives()`
  returns the open waits, but omits most of these calls. `update_child` keeps both up to date.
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
        waits = self._waits.representatives()
        began = self._clock.now()
        new = [wait for wait in waits if not wait.is_checked]
        has_new_children = await self._create_children(new)
        if any(wait.needs_message_poll for wait in new) and await self._requests.has_message():
            self._record_message(new)
        for wait in new:
            wait.is_checked = True
            self._waits.update_child(wait)
        self._lacks_calls |= has_new_children
        if len(new) == len(waits):  # these requests have covered all waits
            self._known_until = began

    async def check_before(self, moment: float) -> None:
        """Fetches the messages and ended children up to `moment`, so that they can win against a timer due then.

        It does not rely on the open request, whose node may have stopped responding.
        """
        running = self._waits.running_children
        inboxes = [*filter(_still_lacks_message, self._waits.representatives())]
        if not (running or inboxes) or moment <= self._known_until:
            return
        began = self._clock.now()
        if running:
            response = await self._requests.watch(conditions_of(running, message=False), 0)
            self._record_ended_calls(response.get("calls") or (), running)
        if any(wait.takes_message for wait in inboxes) and await self._requests.has_message():
            self._record_message(inboxes, latest=moment - 1)  # so that the message sorts before the timer
        self._known_until = began

    def watch(self) -> bool:
        """Starts, keeps or stops the open request, as the waits require. It returns whether a request is open.

        It raises what the last request has raised.
        """
        inboxes = {wait for wait in self._waits.representatives() if wait.needs_message_poll}
        is_needed = bool(inboxes or self._waits.running_children)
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

    async def _create_children(self, waits: list[Wait]) -> bool:
        """Creates the children of the calls among some waits. Returns whether there were any."""
        calls = {wait.child_request["key"]: wait for wait in waits if wait.child_request}
        if calls:
            states = await self._requests.create_children([wait.child_request for wait in waits if wait.child_request])
            self._record_ended_calls(states, calls)
        return bool(calls)

    def _covers(self, inboxes: set[Wait]) -> bool:
        """Returns whether the open request still serves all waits, at the node that the client uses now."""
        return inboxes <= self._inboxes and not self._lacks_calls and self._node == self._requests.nodes.current

    async def _poll(self, inboxes: Collection[Wait]) -> None:
        began = time.monotonic()
        conditions = conditions_of(
            self._waits.running_children, message=any(wait.needs_message_poll for wait in inboxes)
        )
        if not conditions:
            return  # the inboxes have just become unawaited, and no child is running
        response = await self._requests.watch(conditions, POLL_TIME)
        self._record_ended_calls(response.get("calls") or (), self._waits.running_children)
        if response.get("message"):
            self._record_message(inboxes)
        elif not response.get("calls"):
            await asyncio.sleep(began + _EMPTY_POLL_PAUSE - time.monotonic())

    def _record_ended_calls(self, states: Iterable[JsonObject], calls: Mapping[str, Wait]) -> None:
        now = self._clock.now()
        for state in states:
            wait = calls.get(state["key"]) if state.get("ended") else None
            if wait:
                wait.child_state = state
                # `endedAt` is a time of the cluster's clock. Without the skew, it is a time of this host.
                wait.event_time = state["endedAt"] - self._clock.skew if state.get("endedAt") else now
                self._waits.update_child(wait)

    def _record_message(self, waits: Collection[Wait], latest: float = math.inf) -> None:
        """Records in the inboxes that a message has arrived, now or at `latest` if that is earlier."""
        now = self._clock.now()
        for wait in waits:
            if wait.takes_message:
                wait.event_time = min(wait.event_time, now, latest)
            elif wait.is_unawaited_inbox:  # this inbox takes nothing, so warn unless another inbox takes the message
                wait.has_missed_message = True
                if not any(other.takes_message for other in self._waits.representatives()):
                    warn_of_held_message(wait.name)


def _still_lacks_message(wait: Wait) -> bool:
    return wait.is_checked and not wait.has_event and wait.takes_message
