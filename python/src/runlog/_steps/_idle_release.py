"""Decides whether the host releases a run whose steps only wait, and releases it.

Such a run needs no host: the cluster makes it ready again when a wait is over, and a host then replays its steps. But a
replay has a cost, and the agent may be working outside steps. So the host releases the run only for a long wait or
during a drain (a graceful shutdown), and only some time after the last result.
"""

import asyncio
import time

from .._api_types import JsonObject
from .._lease._drain_gate import DrainGate
from .._lease._held_run import HeldRun
from .._records._event_loop_turns import let_code_run
from .._runtime._asyncio_timeout_detection import has_timeout, hides_timers
from .._warnings import warn_once
from ._open_waits import OpenWaits
from ._step_activity import StepActivity
from ._wait import Wait
from ._wait_requests import conditions_of

SHORT_WAIT = 5.0
"""The host keeps a run whose next wait ends within this many seconds."""
REACTION_TIME = 1.0
"""For this many seconds after a result, the host keeps the run: the agent may be working outside steps."""

# After replaying more steps than this, a run that waits for children stays on its host for a while. Otherwise each
# child would cost such a replay.
_FEW_STEPS = 50


class IdleRelease:
    """The release of one run. `changed` is set whenever its waits need another check."""

    def __init__(
        self, held_run: HeldRun, gate: DrainGate, open_waits: OpenWaits, changed: asyncio.Event, replayed_steps: int
    ) -> None:
        self._held_run, self._gate, self._open_waits, self._changed = held_run, gate, open_waits, changed
        self._stay_for_children = held_run.stay_time if replayed_steps > _FEW_STEPS else 0.0  # seconds

    def seconds_until_allowed(self, activity: StepActivity, *, has_children: bool) -> float:
        """Returns for how long the host still keeps the run after its last activity. The result can be negative."""
        stay = self._stay_for_children if has_children and not self._held_run.draining else 0.0
        earliest = max(activity.last_result_at + REACTION_TIME, activity.last_step_end_at + stay)
        return earliest - time.monotonic()

    async def try_release(self, waits: list[Wait], seconds_left: float, *, has_reacted: bool) -> bool:
        """Releases a run that only waits, if that is useful and safe.

        `waits` are the run's open waits. The list can omit most of the waits for running children, which are all alike.
        `seconds_left` is the time until the first wait ends. `has_reacted` says that the agent has had its time to
        react to its last result (see `seconds_until_allowed`).

        It returns True if the caller must check again at once, because the run is released or something has changed.
        """
        held_run = self._held_run
        is_long = seconds_left > SHORT_WAIT
        # A crash test keeps the run even during a long wait.
        is_useful = held_run.draining or (is_long and not held_run.probe.is_crash_test)
        if not is_useful:
            return False
        is_inside_step = any(map(_is_inside_running_code, waits))
        # If nobody awaits any of the waits, the agent is busy with something that runlog does not see.
        is_agent_idle = has_reacted and not all(wait.is_unawaited_inbox for wait in waits)
        if is_agent_idle and not is_inside_step and self._can_wait_without_host():
            return await self._release_until_woken(waits)
        if held_run.draining:
            self._hand_to_other_host(waits, is_inside_step=is_inside_step, is_long=is_long)
        return held_run.has_stopped

    def close(self) -> None:
        """Stops watching the host's slots."""
        if self._held_run.slots:
            self._held_run.slots.watchers.discard(self._changed)

    def _can_wait_without_host(self) -> bool:
        """Returns whether the run can be released until a wait is over. That needs three things:

        - It is a run of `serve`, which has a claim. The cluster wakes no other run.
        - A drain holds no step back. Such a step needs the next host at once.
        - The agent has no pending timeout of asyncio, which would never expire without a host.
        """
        return bool(self._held_run.claim) and not self._gate.holds_back and not has_timeout(self._held_run)

    async def _release_until_woken(self, waits: list[Wait]) -> bool:
        held_run = self._held_run
        # A timeout of asyncio may have just expired. `has_timeout` then no longer finds it, but it has not cancelled
        # the wait yet. Let it do so, which sets `changed`.
        await let_code_run()
        if self._changed.is_set():
            return True
        # An event loop such as uvloop does not show its timers, so the agent may have a timeout after all.
        if hides_timers(held_run):
            if self._keep_while_host_has_room():
                return False
            warn_once(
                "run %s waits without a host. This event loop hides its timers, so a timeout of asyncio around "
                "that wait does not expire. Use the options `wait` and `timeout`",
                held_run.run_id,
            )
        held_run.release_until(self._wake_conditions(waits))
        return held_run.has_stopped

    def _keep_while_host_has_room(self) -> bool:
        """Returns whether the host keeps serving and has a free slot. If so, the loss of that slot sets `changed`."""
        held_run = self._held_run
        if held_run.has_lasting_host and held_run.slots and held_run.slots.free and not held_run.draining:
            held_run.slots.watchers.add(self._changed)
            return True
        return False

    def _hand_to_other_host(self, waits: list[Wait], *, is_inside_step: bool, is_long: bool) -> None:
        """During a drain, releases a run that cannot wait without a host.

        A step around the wait gets the time to finish, unless the wait is long and the step may run again.
        """
        can_repeat = all(attempt.repeat for wait in waits for attempt in wait.surroundings.attempts)
        if not is_inside_step or (is_long and can_repeat):
            self._held_run.release("the client drains")

    def _wake_conditions(self, waits: list[Wait]) -> JsonObject:
        """Returns the events after which the cluster must give a released run to a host again."""
        times = [wait.until for wait in waits if wait.until is not None]
        # Use all open waits, because `waits` omits most children, and one of them may have ended just now.
        keys = (wait.child_request["key"] for wait in self._open_waits.all() if wait.child_request)
        conditions = conditions_of(keys, message=any(wait.takes_message for wait in waits))
        if times:
            conditions["until"] = min(times)
        return conditions


def _is_inside_running_code(wait: Wait) -> bool:
    """Returns whether a release would lose the function of a step, or a framework's part that cannot run again."""
    return bool(wait.surroundings.attempts) or not wait.surroundings.can_release()
