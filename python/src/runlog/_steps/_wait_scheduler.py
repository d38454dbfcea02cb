"""Ends the waits of one run, and decides whether the host keeps the run meanwhile.

If all open steps wait, and for long, the host releases the run. The cluster makes it ready again when a wait is over,
and a host replays it. During a short wait, the host keeps the run and polls.

A wait is for a time, a message (an inbox) or a child run (a call). A run that keeps its host while it waits for
children gives up its concurrency slots, so that the children can run. A wait is "abandoned" if the code that began it
has returned without awaiting it. A "part" is a unit of a framework that runs like a step, such as a graph node.

`gate` tracks the running work for a graceful shutdown (a drain). `gate.steps` has the running attempts and parts, and
`gate.holds_back` says that a new step is being left to the next host. A wait is `checked` when the cluster has been
asked about it once. `held_run.probe` does nothing, except in a crash test, where it can end the host.
"""

import asyncio
import math
import time

from .._api_types import JsonObject
from .._errors import RunlogError, describe
from .._lease._drain_gate import DrainGate
from .._lease._leases import HeldRun
from .._records._replay_order import let_code_run
from .._runtime._asyncio_timeouts import has_timeout, hides_timers
from .._step import Attempt
from .._warnings import warn_once
from ._wait import Abandoned, OpenWaits, Surroundings, Wait, conditions_of
from ._wait_polling import WaitPoller
from ._wait_requests import WaitRequests

SHORT_WAIT = 5.0
"""The host keeps a run whose next wait ends within this many seconds."""
REACTION_TIME = 1.0
"""For this many seconds after a result, the host keeps the run: the agent may be working outside steps."""

# After replaying more steps than this, a run that waits for children stays on its host for a while. Otherwise each
# child would cost such a replay.
_FEW_STEPS = 50
_TEST_REACTION_TIME = 0.05  # like REACTION_TIME, but before a test may skip time

# The longest pauses between two checks, in seconds. Each bounds the delay for a change that sends no notification.
_LONGEST_PAUSE = 10.0  # always: the clock can jump, and a timeout of the agent can end without any step
_POLLING_PAUSE = 1.0  # during a long poll: the client can switch to another node
_UNAWAITED_PAUSE = 0.1  # while nobody awaits an inbox: the agent can await it again


class Waits:
    """One task checks all waits of the run whenever something has changed."""

    def __init__(self, requests: WaitRequests, held_run: HeldRun, gate: DrainGate, *, replayed_steps: int) -> None:
        self._requests, self._held_run, self._gate = requests, held_run, gate
        self._changed = asyncio.Event()
        self._open = OpenWaits()
        self._poller = WaitPoller(requests, held_run.clock, self._open, self._changed.set)
        self._stay = held_run.stay_time if replayed_steps > _FEW_STEPS else 0.0  # seconds
        self._steps: set[str] = set()  # all steps between their call and their result
        self._working: set[str] = set()  # those of them that do not wait
        self._inbox: str | None = None  # the name of the inbox step that was woken last
        # When the agent got its last result. It is -inf if the agent has called another step since then.
        self._last_result = -math.inf
        self._last_progress = time.monotonic()  # when a step has last ended
        self._agent_ended = self._agent_returned = False
        self.has_slots = asyncio.Event()
        """Is set while the run has its slots in `concurrency` and `limit`. Only then may a step begin."""
        self.has_slots.set()
        self._task: asyncio.Task[None] | None = None
        gate.on_change = self._on_gate_change
        held_run.clock.on_skip = self._changed.set

    @property
    def is_idle(self) -> bool:
        """Whether nothing happens in the run before a time, a message or the end of a child."""
        waits = self._waits()
        if self._changed.is_set() or time.monotonic() < self._last_result + _TEST_REACTION_TIME:
            return False
        return (
            self._only_waits(waits)
            and all(wait.checked for wait in waits)
            and not self._due(self._held_run.clock.now())
        )

    @property
    def seconds_left(self) -> float:
        """The time until the first wait is over, as far as this host knows."""
        return (min((wait.time for wait in self._waits()), default=math.inf) - self._held_run.clock.now()) / 1000

    async def refresh(self) -> None:
        """Asks the cluster for messages and ended children, without waiting for the open request."""
        await self._poller.check_before(self._held_run.clock.now())

    def begin_step(self, name: str, *, of_agent: bool) -> None:
        """Records that a step is in progress. The host releases the run only if all such steps wait."""
        self._steps.add(name)
        self._working.add(name)
        if of_agent:
            self._last_result = -math.inf
        self._changed.set()

    def end_step(self, name: str, *, of_agent: bool) -> None:
        """Records that a step is no longer in progress."""
        self._steps.discard(name)
        self._working.discard(name)
        self._last_progress = time.monotonic()
        if of_agent:
            self._last_result = self._last_progress
        self._changed.set()

    def has_steps_inside(self, name: str) -> bool:
        """Returns whether a step inside another one is in progress."""
        return any(step.startswith(f"{name}/") for step in self._steps)

    async def wait(self, wait: Wait) -> None:
        """Returns when a wait is over. If the host releases the run meanwhile, the caller is cancelled."""
        self._held_run.raise_if_stopped()
        self._open.add(wait)
        self._working.discard(wait.name)
        self._changed.set()
        if self._task is None:
            self._task = asyncio.create_task(self._check_until_stop())
            self._held_run.drain_began.add_done_callback(lambda _: self._changed.set())
        try:
            if not await wait.over:
                raise Abandoned
        finally:
            self._close(wait)

    def has_returned(self, around: Surroundings) -> bool:
        """Returns whether the code that has begun a wait has returned or raised."""
        return around.attempts[0].returned if around.attempts else self._agent_ended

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
        if self._held_run.slots:
            self._held_run.slots.watchers.discard(self._changed)
        if self._task:
            self._task.cancel()

    def _on_gate_change(self, part: object) -> None:
        """Treats the begin and the end of a framework's part like those of a step of the agent."""
        if not isinstance(part, Attempt):
            self._last_result = -math.inf if part in self._gate.steps else time.monotonic()
        self._changed.set()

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
        # Ask the cluster about the waits that have just begun.
        if new := [wait for wait in self._waits() if not wait.checked]:
            await self._poller.check_new()
            for wait in new:
                self._held_run.probe.reach("waits", wait.name)

        # End the abandoned waits. `_waits` omits most children outside steps, which are abandoned when the agent ends.
        candidates = self._open.all() if self._agent_ended else self._waits()
        for wait in candidates:
            if wait.checked and self._is_abandoned(wait):
                self._end(wait, over=False)

        if self._due(self._held_run.clock.now()):
            await self._end_due_waits()
            return _LONGEST_PAUSE
        if self._changed.is_set():  # the agent's code runs first
            return 0.0
        return await self._release_or_poll()

    async def _end_due_waits(self) -> None:
        """Ends the waits that are over. The agent then continues, so the run first needs its slots again."""
        await self._take_slots()
        moment = self._held_run.clock.now()
        # A message or a child that came before an expired timer must end its wait first.
        expired_timers = [wait.time for wait in self._waits() if wait.time == wait.until and wait.time <= moment]
        if expired_timers:
            await self._poller.check_before(max(expired_timers))
        self._wake(moment)

    async def _release_or_poll(self) -> float:
        """When nothing is due, releases the run, or else keeps it and polls. Returns the seconds to the next check."""
        waits = self._waits()
        pause = self.seconds_left
        has_children = any(wait.call for wait in waits)
        stay = self._stay if has_children and not self._held_run.draining else 0.0
        earliest_release = max(self._last_result + REACTION_TIME, self._last_progress + stay)
        until_release = earliest_release - time.monotonic()
        only_waits = self._only_waits(waits)
        if only_waits and await self._release(waits, is_long=pause > SHORT_WAIT, has_reacted=until_release <= 0):
            return 0.0

        # The host keeps the run.
        if self._poller.watch():
            pause = min(pause, _POLLING_PAUSE)
        if any(wait.is_unawaited for wait in waits):
            pause = min(pause, _UNAWAITED_PAUSE)
        if only_waits and has_children:
            await self._give_up_slots()
        else:
            await self._take_slots()
        return min(pause, until_release if until_release > 0 else math.inf, _LONGEST_PAUSE)

    def _waits(self) -> list[Wait]:
        return self._open.distinct()

    def _due(self, moment: float) -> list[Wait]:
        """Returns the waits that are over. An ended child always counts, even if the log's clock is ahead of ours."""
        return [wait for wait in self._waits() if wait.happened < math.inf or wait.time <= moment]

    def _is_abandoned(self, wait: Wait) -> bool:
        """Returns whether the code that began a wait has returned.

        The pause before a step's next attempt is an exception: a run whose agent has returned still finishes its steps.
        """
        if wait.is_retry and not wait.around.attempts and self._agent_returned:
            return False
        return self.has_returned(wait.around)

    def _end(self, wait: Wait, *, over: bool) -> None:
        self._close(wait)
        wait.over.set_result(over)

    def _close(self, wait: Wait) -> None:
        self._open.remove(wait.name)
        if wait.name in self._steps:
            self._working.add(wait.name)
        self._changed.set()

    def _wake(self, moment: float) -> None:
        """Ends the waits in the order of their times. An inbox needs a request first, so later waits wait for it."""
        if self._inbox in self._working:
            return  # the inbox that was woken last is still taking its messages
        if not all(wait.checked for wait in self._waits()):
            return  # a new wait may turn out to have ended earlier than the others
        for wait in sorted(self._due(moment), key=lambda wait: wait.time):
            self._end(wait, over=not self._is_abandoned(wait))
            if wait.message:
                self._inbox = wait.name
                return

    def _only_waits(self, waits: list[Wait]) -> bool:
        """Returns whether each step and each part of a framework waits, or has a wait inside it."""
        attempts = {attempt for wait in waits for attempt in wait.around.attempts}
        parts = {part for wait in waits for part in wait.around.parts}
        if not waits or not self._gate.steps <= attempts | parts:
            return False
        return self._gate.holds_back or self._working <= {attempt.name for attempt in attempts}

    async def _release(self, waits: list[Wait], *, is_long: bool, has_reacted: bool) -> bool:
        """Releases a run that only waits, if the wait is long or the host shuts down (drains).

        `has_reacted` says that the agent has had its time to react to the last result. It returns True if the caller
        must check again at once, because the run is released or something has changed.
        """
        held_run = self._held_run
        wants_release = held_run.draining or (is_long and not held_run.probe.is_test)
        if not wants_release:
            return False
        is_inside_step = any(wait.around.attempts or not wait.around.can_release() for wait in waits)
        # If nobody awaits any of the waits, the agent is busy with something that runlog does not see.
        has_reacted = has_reacted and not all(wait.is_unawaited for wait in waits)
        # Releasing would lose a running function, and a pending asyncio timeout would never expire. The cluster wakes
        # only a run that a `claim` of `serve` has assigned.
        if (
            held_run.claim
            and has_reacted
            and not is_inside_step
            and not self._gate.holds_back
            and not has_timeout(held_run)
        ):
            await let_code_run()  # a timeout that has just expired is no longer pending, and has not cancelled yet
            if self._changed.is_set():
                return True
            # This event loop may have a timeout that we cannot see. So keep the run while the host has a free slot.
            if hides_timers(held_run):
                # A "lasting" host keeps serving when it has no work. `watchers` are set when its last free slot is
                # taken.
                if held_run.has_lasting_host and held_run.slots and held_run.slots.free and not held_run.draining:
                    held_run.slots.watchers.add(self._changed)
                    return False
                warn_once(
                    "run %s waits without a host. This event loop hides its timers, so a timeout of asyncio around "
                    "that wait does not expire. Use the options `wait` and `timeout`",
                    held_run.run_id,
                )
            held_run.release_until(self._wake_conditions(waits))
        elif held_run.draining:  # the run cannot wait without a host, so another host must take it over
            can_repeat = all(attempt.repeat for wait in waits for attempt in wait.around.attempts)
            if not is_inside_step or (is_long and can_repeat):  # other steps get the time to finish
                held_run.release("the client drains")
        return held_run.has_stopped

    def _wake_conditions(self, waits: list[Wait]) -> JsonObject:
        """Returns the events after which the cluster must give a released run to a host again."""
        times = [wait.until for wait in waits if wait.until is not None]
        # Use all open waits, because `waits` omits most children, and one of them may have ended just now.
        keys = (wait.call["key"] for wait in self._open.all() if wait.call)
        conditions = conditions_of(keys, message=any(wait.message for wait in waits))
        if times:
            conditions["until"] = min(times)
        return conditions

    async def _give_up_slots(self) -> None:
        """Gives up the run's slots, on this host and in the cluster's limit, so that its children can have them."""
        if self.has_slots.is_set():
            self.has_slots.clear()
            if self._held_run.slots:
                self._held_run.slots.give_up(self._held_run)
            if self._held_run.has_limit:
                await self._requests.give_up_limit_slot()

    async def _take_slots(self) -> None:
        """Takes the slots back, that of the cluster's limit first.

        A run with a slot in the limit can wait for a slot of the host. So the other order could deadlock two runs.
        """
        if not self.has_slots.is_set():
            if self._held_run.has_limit:
                await self._requests.take_limit_slot()
            if self._held_run.slots:
                self._held_run.slots.request(self._held_run, first=True)
                await self._held_run.slots.granted(self._held_run)
            self.has_slots.set()
