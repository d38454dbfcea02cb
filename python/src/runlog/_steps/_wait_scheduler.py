"""Ends the waits of one run: for a time (sleep), for a message (inbox), or for a child run (call).

One task checks all waits whenever something has changed. It ends those that are over, in the order of their times. If
none is over, it either releases the run (`_idle_release.py`), or keeps it and polls the cluster (`_wait_polling.py`).

A wait is "abandoned" if the code that began it has returned without awaiting it. Its `until` is the time at which it
ends at the latest. Its `end_time` is earlier if the message or the end of the child (its "event") has come first. Both
are milliseconds on the run's clock. Its flag `is_checked` does not refer to the task's checks of all waits: it says
that the cluster was asked for this wait's message or child.

A run takes "slots" in the concurrency limits of its host and of the cluster. It gives them up while it only waits for
children, which may need the same slots.
"""

import asyncio
import math
import time

from .._errors import RunlogError, describe
from .._lease._drain_gate import DrainGate
from .._lease._held_run import HeldRun
from .._records._event_loop_turns import let_code_run
from ._concurrency_slot import RunSlots
from ._idle_release import IdleRelease
from ._step_activity import StepActivity
from ._wait import Abandoned, OpenWaits, Surroundings, Wait
from ._wait_polling import WaitPoller
from ._wait_requests import WaitRequests

_TEST_REACTION_TIME = 0.05  # the seconds that an agent gets to react to a result, before a test may skip time

# The longest pauses between two checks, in seconds. Each bounds the delay for a change that sends no notification.
_LONGEST_PAUSE = 10.0  # always: the clock can jump, and a timeout of the agent can end without any step
_POLLING_PAUSE = 1.0  # during a long poll: the client can switch to another node
_UNAWAITED_PAUSE = 0.1  # after an inbox has lost a race: the agent can await that inbox again


class Waits:
    """The waits of one run, and the task that checks them."""

    def __init__(self, requests: WaitRequests, held_run: HeldRun, gate: DrainGate, *, replayed_steps: int) -> None:
        self._held_run = held_run
        self._changed = asyncio.Event()
        self._open = OpenWaits()
        self.activity = StepActivity(gate, self._changed.set)
        self.slots = RunSlots(requests, held_run)
        self._poller = WaitPoller(requests, held_run.clock, self._open, self._changed.set)
        self._release = IdleRelease(held_run, gate, self._open, self._changed, replayed_steps)
        self._last_woken_inbox: str | None = None  # the name of that step
        # The agent has "ended" if it has returned or raised. Only `_is_abandoned` tells the two apart.
        self._agent_ended = self._agent_returned = False
        self._task: asyncio.Task[None] | None = None
        held_run.clock.on_skip = self._changed.set

    async def wait(self, wait: Wait) -> None:
        """Returns when a wait is over. If the host releases the run meanwhile, the caller is cancelled."""
        self._held_run.raise_if_stopped()
        self._open.add(wait)
        self.activity.begin_wait(wait.name)
        if self._task is None:
            self._task = asyncio.create_task(self._check_until_stop())
            self._held_run.drain_began.add_done_callback(lambda _: self._changed.set())
        try:
            # The result is True if the wait is over, and False if it is abandoned.
            if not await wait.ended:
                raise Abandoned
        finally:
            self._close(wait)

    def has_returned(self, surroundings: Surroundings) -> bool:
        """Returns whether the code that began a wait has returned or raised. `surroundings` identifies that code."""
        # `attempts` has the steps around the wait, the innermost first. Without any, the agent itself has begun it.
        return surroundings.attempts[0].returned if surroundings.attempts else self._agent_ended

    def end_agent(self, *, returned: bool) -> None:
        """Abandons the waits outside steps."""
        self._agent_ended, self._agent_returned = True, returned
        self._changed.set()

    def recheck(self) -> None:
        """Abandons the waits inside the steps whose functions have returned."""
        self._changed.set()

    def close(self) -> None:
        """Ends the task and its requests."""
        self._poller.stop()
        self._release.close()
        if self._task:
            self._task.cancel()

    @property
    def is_idle(self) -> bool:
        """Whether nothing happens in the run before a time, a message or the end of a child."""
        waits = self._waits()
        if self._changed.is_set() or time.monotonic() < self.activity.last_result_at + _TEST_REACTION_TIME:
            return False
        return (
            self.activity.only_waits(waits)
            and all(wait.is_checked for wait in waits)
            and not self._due(self._held_run.clock.now())
        )

    @property
    def seconds_left(self) -> float:
        """The time until the first wait is over, as far as this host knows."""
        return (min((wait.end_time for wait in self._waits()), default=math.inf) - self._held_run.clock.now()) / 1000

    async def refresh(self) -> None:
        """Asks the cluster for messages and ended children, without waiting for the open request."""
        await self._poller.check_before(self._held_run.clock.now())

    async def _check_until_stop(self) -> None:
        try:
            while not self._held_run.has_stopped:
                await let_code_run()
                self._changed.clear()
                timer = self._held_run.call_later(await self._check(), self._changed.set)
                try:
                    await self._changed.wait()
                finally:
                    timer.cancel()
        except Exception as error:  # the steps would wait for ever
            self._held_run.stop(RunlogError("unreachable", f"a node has given a wrong response: {describe(error)}"))

    async def _check(self) -> float:
        """Does what is due, and returns the seconds after which that is needed again."""
        await self._check_new_waits()
        self._end_abandoned_waits()
        if self._due(self._held_run.clock.now()):
            await self._end_due_waits()
            return _LONGEST_PAUSE
        if self._changed.is_set():  # the agent's code runs first
            return 0.0
        return await self._release_or_keep()

    async def _check_new_waits(self) -> None:
        """Asks the cluster about the waits that have just begun."""
        new = [wait for wait in self._waits() if not wait.is_checked]
        if new:
            await self._poller.check_new()
        for wait in new:
            self._held_run.probe.reach("waits", wait.name)  # a crash point for tests

    def _end_abandoned_waits(self) -> None:
        # `_waits` lists only one of the running children that the agent has called outside steps. All of them are
        # abandoned when the agent ends, so the full list is needed then.
        candidates = self._open.all() if self._agent_ended else self._waits()
        for wait in candidates:
            if wait.is_checked and self._is_abandoned(wait):
                self._end(wait, over=False)

    async def _end_due_waits(self) -> None:
        """Ends the waits that are over. The agent then continues, so the run first needs its slots again."""
        await self.slots.take()
        moment = self._held_run.clock.now()
        # Before a wait ends at its `until`, ask the cluster for messages and ended children up to that time. They
        # have come earlier, so their waits must end first.
        expired_timers = [
            wait.end_time for wait in self._waits() if wait.end_time == wait.until and wait.end_time <= moment
        ]
        if expired_timers:
            await self._poller.check_before(max(expired_timers))
        self._wake_in_order(moment)

    def _wake_in_order(self, moment: float) -> None:
        """Ends the waits in the order of their times. An inbox needs a request first, so later waits wait for it."""
        if self._last_woken_inbox and self.activity.is_working(self._last_woken_inbox):
            return  # it is still taking its messages
        if not all(wait.is_checked for wait in self._waits()):
            return  # a new wait may turn out to have ended earlier than the others
        for wait in sorted(self._due(moment), key=lambda wait: wait.end_time):
            self._end(wait, over=not self._is_abandoned(wait))
            if wait.takes_message:
                self._last_woken_inbox = wait.name
                return

    async def _release_or_keep(self) -> float:
        """When nothing is due, releases the run, or else keeps it and polls. Returns the seconds to the next check."""
        waits = self._waits()
        seconds_left = self.seconds_left
        has_children = any(wait.child_request for wait in waits)
        # After a result, the host keeps the run for a moment, because the agent may be working outside steps.
        until_release = self._release.seconds_until_allowed(self.activity, has_children=has_children)
        only_waits = self.activity.only_waits(waits)
        if only_waits and await self._release.try_release(waits, seconds_left, has_reacted=until_release <= 0):
            return 0.0

        poll_pause = self._keep_polling(waits)
        if only_waits and has_children:
            await self.slots.give_up()
        else:
            await self.slots.take()
        return min(seconds_left, poll_pause, until_release if until_release > 0 else math.inf)

    def _keep_polling(self, waits: list[Wait]) -> float:
        """Starts, keeps or stops the long poll. Returns the longest pause before the next check."""
        is_polling = self._poller.watch()
        if any(wait.is_unawaited_inbox for wait in waits):
            return _UNAWAITED_PAUSE
        return _POLLING_PAUSE if is_polling else _LONGEST_PAUSE

    def _waits(self) -> list[Wait]:
        """Returns the open waits. Of the waits for "plain calls", it returns only one.

        A plain call is a running child that the agent has called itself, not from a step or from a framework's code. An
        agent can have thousands of these, and they are all alike for the decision to release the run.
        """
        return self._open.representatives()

    def _due(self, moment: float) -> list[Wait]:
        """Returns the waits that are over. An ended child always counts, even if the log's clock is ahead of ours."""
        return [wait for wait in self._waits() if wait.has_event or wait.end_time <= moment]

    def _is_abandoned(self, wait: Wait) -> bool:
        """Returns whether the code that began a wait has returned.

        The pause before a step's next attempt is an exception: a run whose agent has returned still finishes its steps.
        """
        if wait.is_backoff and not wait.surroundings.attempts and self._agent_returned:
            return False
        return self.has_returned(wait.surroundings)

    def _end(self, wait: Wait, *, over: bool) -> None:
        self._close(wait)
        wait.ended.set_result(over)

    def _close(self, wait: Wait) -> None:
        self._open.remove(wait.name)
        self.activity.end_wait(wait.name)
