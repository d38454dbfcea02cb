"""Learns of the messages and the children that a kept run waits for."""

import asyncio
import math
import time
from collections.abc import Callable, Collection

from .._clock import Clock
from .._cluster._nodes import POLL_TIME
from .._events import Json
from ._wait import Wait, conditions_of
from ._wait_requests import WaitRequests

_AFTER_NOTHING = 0.1  # a node that shuts down answers early


class Watching:
    """Notes in the waits of one run what has happened. It has at most one open request for that."""

    def __init__(self, requests: WaitRequests, clock: Clock, notify: Callable[[], None]) -> None:
        self._requests, self._clock, self._notify = requests, clock, notify
        self._task: asyncio.Task[None] | None = None
        self._watched: set[Wait] = set()
        self._node = ""  # that has got the open request
        self._known_until = -math.inf  # an answer has told everything that had happened by then

    async def check_new(self, waits: Collection[Wait]) -> None:
        """Creates the children of new calls, and looks into the inbox for new waits."""
        new, began = [wait for wait in waits if not wait.checked], self._clock.now()
        if calls := [wait.call for wait in new if wait.call]:
            self._note({"calls": await self._requests.create_children(calls)}, new)
        if any(wait.message for wait in new):
            self._note({"message": await self._requests.has_message()}, new)
        for wait in new:
            wait.checked = True
        if len(new) == len(waits):
            self._known_until = began

    async def check_before(self, moment: float, waits: Collection[Wait]) -> None:
        """Asks what has happened before a time that ends a wait. The open request can be at a node that is silent."""
        unknown = [wait for wait in waits if wait.checked and wait.happened == math.inf and (wait.message or wait.call)]
        if not unknown or moment <= self._known_until:
            return
        began = self._clock.now()
        if calls := [wait for wait in unknown if wait.call]:
            self._note(await self._requests.watch(conditions_of(calls), 0), calls)
        if any(wait.message for wait in unknown):
            self._note({"message": await self._requests.has_message()}, unknown, moment - 1)
        self._known_until = began

    def watch(self, waits: Collection[Wait]) -> bool:
        """Returns whether these waits need a request, and keeps one open at the node that the client uses now.

        It raises what the last request has raised.
        """
        wanted = {wait for wait in waits if wait.message or wait.call}
        if self._task and self._task.done():
            self._task.result()
        elif wanted and wanted <= self._watched and self._node == self._requests.node:
            return True
        self.stop()
        if wanted:
            self._task, self._watched, self._node = asyncio.create_task(self._ask(wanted)), wanted, self._requests.node
            self._task.add_done_callback(lambda _: self._notify())
        return bool(wanted)

    def stop(self) -> None:
        """Ends the open request."""
        if self._task:
            self._task.cancel()
        self._task, self._watched = None, set()

    async def _ask(self, waits: Collection[Wait]) -> None:
        began = time.monotonic()
        if not (conditions := conditions_of(waits)):  # an inbox has just lost its race
            return
        answer = await self._requests.watch(conditions, POLL_TIME)
        self._note(answer, waits)
        if not answer.get("message") and not answer.get("calls"):
            await asyncio.sleep(began + _AFTER_NOTHING - time.monotonic())

    def _note(self, answer: Json, waits: Collection[Wait], latest: float = math.inf) -> None:
        ended = {state["key"]: state for state in answer.get("calls") or () if state.get("ended")}
        now = self._clock.now()
        for wait in waits:
            if wait.call and (ending := ended.get(wait.call["key"])):
                wait.ending = ending
                wait.happened = ending["endedAt"] - self._clock.skew if ending.get("endedAt") else now
            elif wait.message and answer.get("message"):
                wait.happened = min(wait.happened, now, latest)
