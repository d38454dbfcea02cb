"""Ends the waits of one run: for a time (sleep), for a message (inbox), or for a child run (call).

One task runs a *round* whenever something has changed. For example, an agent races a sleep of 5 s against a child:

1. The first round creates the child. Nothing is due, so the host either releases the run, or keeps it and polls the
   cluster. While it keeps the run, it gives up the run's concurrency slots, because the child may need them.
2. After 5 s, a round finds the sleep due. It takes the slots again, and asks the cluster whether the child has ended.
3. The child has ended after 4.9 s. So the round ends the child's wait first, and then the sleep.

A wait is *abandoned* if the code that began it has returned without awaiting it.

The `WaitPoller` updates the waits from the cluster. A wait `is_new` until the poller has created its child, or
has looked for a queued message. It `has_event` once its message has come or its child has ended. Its `end_time` is the
time of that event or its deadline `until`, whichever is earlier, in milliseconds on the run's clock.
"""

import asyncio
import math
import time

from .._errors import RunlogError, describe
from .._lease._drain_gate import DrainGate
from .._lease._held_run import HeldRun
from .._records._event_loop_turns import let_code_run
from .._runtime._own_tasks import start_task
from ._concurrency_slot import RunSlots
from ._idle_release import IdleRelease
from ._open_waits import OpenWaits
from ._step_activity import StepActivity
from ._wait import Abandoned, Ending, Wait
from ._wait_polling import WaitPoller
from ._wait_requests import WaitRequests
from ._wait_surroundings import Surroundings

_TEST_REACTION_TIME = 0.05  # the seconds that an agent gets to react to a result, before a test may skip time

# The longest pauses between two rounds, in seconds. Each bounds the delay for a change that sends no notification.
_LONGEST_PAUSE = 10.0  # always: the clock can jump, and a timeout of the agent can end without any step
_POLLING_PAUSE = 1.0  # during a long poll: the client can switch to another node
_UNAWAITED_PAUSE = 0.1  # while the agent does not await an open inbox: it can await that inbox again


class WaitScheduler:
    """The waits of one run, and the task that runs the rounds.

    An agent can have thousands of running children. A round visits only `representatives()`: all open waits, except
    that one wait stands for the running children that the agent has called outside steps and frameworks.
    """

    def __init__(self, requests: WaitRequests, held_run: HeldRun, gate: DrainGate, *, replayed_steps: int) -> None:
        self._held_run = held_run
        self._changed = asyncio.Event()
        self._open = OpenWaits()
        self.activity = StepActivity(gate, self._changed.set)
        """Knows which steps are open, and which of them work instead of waiting."""
        self.slots = RunSlots(requests, held_run)
        self._poller = WaitPoller(requests, held_run.clock, self._open, self._changed.set)
        self._release = IdleRelease(held_run, gate, self._open, self._changed, replayed_steps)
        self._last_woken_inbox: str | None = None  # the name of that step
        self._has_agent_ended = False  # it has returned or raised
        self._has_agent_returned = False
        self._task: asyncio.Task[None] | None = None
        held_run.clock.on_skip = self._changed.set

    async def wait(self, wait: Wait) -> None:
        """Returns when a wait is over. If the host releases the run meanwhile, the caller is cancelled."""
        self._held_run.raise_if_stopped()
        self._open.add(wait)
        self.activity.begin_wait(wait.name)
        if self._task is None:
            self._task = start_task(self._run_rounds())
            self._held_run.drain_began.add_done_callback(lambda _: self._changed.set())
        try:
            if await wait.ended is Ending.ABANDONED:
                raise Abandoned
        finally:
            self._close(wait)

    def has_returned(self, surroundings: Surroundings) -> bool:
        """Returns whether the code that began a wait has returned or raised: the innermost step, or else the agent."""
        return surroundings.attempts[0].returned if surroundings.attempts else self._has_agent_ended

    def end_agent(self, *, returned: bool) -> None:
        """Abandons the waits outside steps."""
        self._has_agent_ended, self._has_agent_returned = True, returned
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

    async def _run_rounds(self) -> None:
        try:
            while not self._held_run.has_stopped:
                await let_code_run()
                self._changed.clear()
                timer = self._held_run.call_later(await self._run_round(), self._changed.set)
                try:
                    await self._changed.wait()
                finally:
                    timer.cancel()
        except Exception as error:  # the steps would wait for ever
            self._held_run.stop(RunlogError("unreachable", f"a node has given a wrong response: {describe(error)}"))

    async def _run_round(self) -> float:
        """Does what is due, and returns the seconds after which that is needed again."""
        await self._begin_new_waits()
        self._end_abandoned_waits()
        if self._due(self._held_run.clock.now()):
            await self._end_due_waits()
            return _LONGEST_PAUSE
        if self._changed.is_set():  # the agent's code runs first
            return 0.0
        return await self._release_or_keep()

    async def _begin_new_waits(self) -> None:
        """Asks the cluster about the waits that have just begun."""
        new = [wait for wait in self._open.representatives() if wait.is_new]
        if new:
            await self._poller.begin_new_waits()
        for wait in new:
            self._held_run.probe.reach("waits", wait.name)  # a crash point for tests

    def _end_abandoned_waits(self) -> None:
        # The end of the agent abandons each of its children's waits, and not only the one that stands for them.
        candidates = self._open.all() if self._has_agent_ended else self._open.representatives()
        for wait in candidates:
            if not wait.is_new and self._is_abandoned(wait):
                self._end(wait, Ending.ABANDONED)

    async def _end_due_waits(self) -> None:
        """Ends the waits that are over. The agent then continues, so the run first needs its slots again."""
        await self.slots.take()
        moment = self._held_run.clock.now()
        # A message or the end of a child before a deadline must win, even if the long poll has not reported it yet.
        expired_timers = [wait.end_time for wait in self._open.representatives() if _has_timed_out(wait, moment)]
        if expired_timers:
            await self._poller.fetch_events_until(max(expired_timers))
        self._wake_in_order(moment)

    def _wake_in_order(self, moment: float) -> None:
        """Ends the due waits in the order of their times.

        It stops after an inbox, which must first take its messages.
        """
        if self._last_woken_inbox and self.activity.is_working(self._last_woken_inbox):
            return  # it is still taking its messages
        if any(wait.is_new for wait in self._open.representatives()):
            return  # a new wait may turn out to have ended earlier than the others
        for wait in sorted(self._due(moment), key=lambda wait: wait.end_time):
            self._end(wait, Ending.ABANDONED if self._is_abandoned(wait) else Ending.OVER)
            if wait.takes_message:
                self._last_woken_inbox = wait.name
                return

    async def _release_or_keep(self) -> float:
        """When nothing is due, releases the run, or else keeps it and polls. Returns the seconds to the next round."""
        waits = self._open.representatives()
        seconds_left = self.seconds_left
        has_children = any(wait.child_request for wait in waits)
        # After a result, the host keeps the run for a moment, because the agent may be working outside steps.
        seconds_to_release = self._release.seconds_until_allowed(self.activity, has_children=has_children)
        only_waits = self.activity.only_waits(waits)
        if only_waits and await self._release.try_release(waits, seconds_left, has_reacted=seconds_to_release <= 0):
            return 0.0

        poll_pause = self._keep_polling(waits)
        if only_waits and has_children:
            await self.slots.give_up()
        else:
            await self.slots.take()
        return min(seconds_left, poll_pause, seconds_to_release if seconds_to_release > 0 else math.inf)

    def _keep_polling(self, waits: list[Wait]) -> float:
        """Starts, keeps or stops the long poll. Returns the longest pause before the next round."""
        is_polling = self._poller.watch()
        if any(wait.is_unawaited_inbox for wait in waits):
            return _UNAWAITED_PAUSE
        return _POLLING_PAUSE if is_polling else _LONGEST_PAUSE

    @property
    def is_idle(self) -> bool:
        """For tests that skip time: whether nothing happens before a time, a message or the end of a child."""
        waits = self._open.representatives()
        if self._changed.is_set() or time.monotonic() < self.activity.last_result_at + _TEST_REACTION_TIME:
            return False
        return (
            self.activity.only_waits(waits)
            and not any(wait.is_new for wait in waits)
            and not self._due(self._held_run.clock.now())
        )

    @property
    def seconds_left(self) -> float:
        """The time until the first wait is over, as far as this host knows."""
        first_end = min((wait.end_time for wait in self._open.representatives()), default=math.inf)
        return (first_end - self._held_run.clock.now()) / 1000

    async def refresh(self) -> None:
        """Asks the cluster for messages and ended children, without waiting for the long poll."""
        await self._poller.fetch_events_until(self._held_run.clock.now())

    def _due(self, moment: float) -> list[Wait]:
        """Returns the waits that are over. An ended child always counts, even if the log's clock is ahead of ours."""
        return [wait for wait in self._open.representatives() if wait.has_event or wait.end_time <= moment]

    def _is_abandoned(self, wait: Wait) -> bool:
        # A backoff is the pause before a step's next attempt.
        is_retry_of_agents_step = wait.is_backoff and not wait.surroundings.attempts
        if is_retry_of_agents_step and self._has_agent_returned:
            return False  # a run whose agent has returned still finishes its steps
        return self.has_returned(wait.surroundings)

    def _end(self, wait: Wait, ending: Ending) -> None:
        self._close(wait)
        wait.ended.set_result(ending)

    def _close(self, wait: Wait) -> None:
        self._open.remove(wait.name)
        self.activity.end_wait(wait.name)


def _has_timed_out(wait: Wait, moment: float) -> bool:
    """Returns whether the deadline of a wait has passed, and no earlier message or end of a child is known."""
    return wait.end_time == wait.until and wait.end_time <= moment
