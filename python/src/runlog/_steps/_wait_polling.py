"""Polls the cluster for the messages and child runs that a run waits for, while its host keeps the run.

For example, an agent begins an inbox, which waits for a message, and a *call*, which waits for a child run:

1. `begin_new_waits` creates the child, and looks once for a queued message.
2. `watch` opens one long poll for both waits.
3. The child ends, and the poll returns. The poller sets the call's `event_time`, and notifies the scheduler.
4. The scheduler ends that wait, and calls `watch` again, which now polls only for the message.
"""

import asyncio
import math
import time
from collections.abc import Callable, Collection, Iterable, Mapping

from .._api_types import JsonObject
from .._clock import Clock
from .._cluster._nodes import POLL_TIME
from .._runtime._own_tasks import start_task
from ._open_waits import OpenWaits
from ._wait import Wait, warn_of_held_message
from ._wait_requests import WaitRequests, conditions_of

_EMPTY_POLL_PAUSE = 0.1  # seconds between empty polls. A node that shuts down responds early


class WaitPoller:
    """Records in the waits of one run what has happened. It has at most one long poll open."""

    def __init__(self, requests: WaitRequests, clock: Clock, waits: OpenWaits, notify: Callable[[], None]) -> None:
        self._requests, self._clock, self._waits, self._notify = requests, clock, waits, notify
        self._poll_task: asyncio.Task[None] | None = None
        self._polled_inboxes: set[Wait] = set()
        self._has_unpolled_children = False  # created after the long poll began
        self._polled_node = ""
        self._known_until = -math.inf  # everything that happened up to this time is recorded in the waits

    async def begin_new_waits(self) -> None:
        """Creates the children of new calls, and checks the inbox for new waits."""
        waits = self._waits.representatives()  # all waits, except most of the calls whose children already run
        began = self._clock.now()
        new = [wait for wait in waits if wait.is_new]
        has_new_children = await self._create_children(new)
        # An inbox needs the poll if the agent awaits it, or else once, to warn of a missed message.
        if any(wait.needs_message_poll for wait in new) and await self._requests.has_message():
            self._record_message(new)
        for wait in new:
            wait.is_new = False
            # This lists a call in `running_children` until its child has ended.
            self._waits.update_child(wait)
        self._has_unpolled_children |= has_new_children
        if len(new) == len(waits):  # these requests have covered all waits
            self._known_until = began

    def watch(self) -> bool:
        """Starts, keeps or stops the long poll, as the waits require. It returns whether one is open.

        It raises what the last long poll has raised.
        """
        inboxes = {wait for wait in self._waits.representatives() if wait.needs_message_poll}
        is_needed = bool(inboxes or self._waits.running_children)
        if self._poll_task and self._poll_task.done():
            self._poll_task.result()  # raises if the request has failed
        elif self._poll_task and is_needed and self._covers(inboxes):
            return True
        self.stop()
        if is_needed:
            self._polled_inboxes = inboxes
            self._has_unpolled_children = False
            self._polled_node = self._requests.nodes.current
            self._poll_task = start_task(self._poll(inboxes))
            self._poll_task.add_done_callback(lambda _: self._notify())
        return is_needed

    async def fetch_events_until(self, moment: float) -> None:
        """Fetches the messages and ended children up to `moment`, so that they can win against a timer due then.

        It does not rely on the long poll, whose node may have stopped responding.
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

    def stop(self) -> None:
        """Ends the long poll."""
        if self._poll_task:
            self._poll_task.cancel()
        self._poll_task, self._polled_inboxes = None, set()

    async def _create_children(self, waits: list[Wait]) -> bool:
        """Creates the children of the calls among some waits. Returns whether there were any."""
        calls = {wait.child_request["key"]: wait for wait in waits if wait.child_request}
        if calls:
            states = await self._requests.create_children([wait.child_request for wait in waits if wait.child_request])
            self._record_ended_calls(states, calls)
        return bool(calls)

    def _covers(self, inboxes: set[Wait]) -> bool:
        """Returns whether the long poll still serves all waits, at the node that the client uses now."""
        return (
            inboxes <= self._polled_inboxes
            and not self._has_unpolled_children
            and self._polled_node == self._requests.nodes.current
        )

    async def _poll(self, inboxes: Collection[Wait]) -> None:
        began = time.monotonic()
        conditions = conditions_of(
            self._waits.running_children, message=any(wait.needs_message_poll for wait in inboxes)
        )
        if not conditions:
            return  # the agent has just stopped awaiting the inboxes, and no child is running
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
            elif wait.is_unawaited_inbox:
                # The agent has stopped awaiting this inbox, so it leaves the message in the queue. Warn of that, unless
                # another inbox takes the message.
                wait.has_missed_message = True
                if not any(other.takes_message for other in self._waits.representatives()):
                    warn_of_held_message(wait.name)


def _still_lacks_message(wait: Wait) -> bool:
    return not wait.is_new and not wait.has_event and wait.takes_message
