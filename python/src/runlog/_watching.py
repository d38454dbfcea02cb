"""Learns of the messages and the children that a kept run waits for."""

import asyncio
import time
from collections.abc import Callable, Collection

from ._events import Json
from ._nodes import POLL_TIME
from ._times import now
from ._wait import Wait, conditions_of
from ._wait_requests import WaitRequests

_AFTER_NOTHING = 0.1  # a node that shuts down answers early


class Watching:
    """Notes in the waits of one run what has happened. It has at most one open request for that."""

    def __init__(self, requests: WaitRequests, notify: Callable[[], None]) -> None:
        self._requests, self._notify = requests, notify
        self._task: asyncio.Task[None] | None = None
        self._watched: set[Wait] = set()

    async def check_new(self, waits: Collection[Wait]) -> None:
        """Creates the children of new calls, and looks into the inbox for new waits."""
        new = [wait for wait in waits if not wait.checked]
        if calls := [wait.call for wait in new if wait.call]:
            _note({"calls": await self._requests.create_children(calls)}, new)
        if any(wait.message for wait in new):
            _note({"message": await self._requests.has_message()}, new)
        for wait in new:
            wait.checked = True

    def watch(self, waits: Collection[Wait]) -> None:
        """Makes sure that a request is open for these waits. It raises what the last request has raised."""
        wanted = {wait for wait in waits if wait.message or wait.call}
        if self._task and self._task.done():
            self._task.result()
        elif wanted and wanted <= self._watched:
            return
        self.stop()
        if wanted:
            self._task, self._watched = asyncio.create_task(self._ask(wanted)), wanted
            self._task.add_done_callback(lambda _: self._notify())

    def stop(self) -> None:
        """Ends the open request."""
        if self._task:
            self._task.cancel()
        self._task, self._watched = None, set()

    async def _ask(self, waits: Collection[Wait]) -> None:
        began = time.monotonic()
        answer = await self._requests.watch(conditions_of(waits), POLL_TIME)
        _note(answer, waits)
        if not answer.get("message") and not answer.get("calls"):
            await asyncio.sleep(began + _AFTER_NOTHING - time.monotonic())


def _note(answer: Json, waits: Collection[Wait]) -> None:
    ended = {state["key"]: state for state in answer.get("calls") or () if state.get("ended")}
    for wait in waits:
        if wait.call and (ending := ended.get(wait.call["key"])):
            wait.ending, wait.happened = ending, ending.get("endedAt") or now()
        elif wait.message and answer.get("message"):
            wait.happened = now()
