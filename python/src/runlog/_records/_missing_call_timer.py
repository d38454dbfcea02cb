"""Fails a run whose code does not repeat a recorded call or cancel in time.

For example, an earlier host has called the steps `a` and `b`, and a deploy has removed `b`. The new host calls `a`,
which is blocked until the code calls `b`. That never happens, so the timer ends the run with `steps_diverged`.
"""

import asyncio
from collections.abc import Sized

from .._errors import RunlogError
from ._dropped_model_calls import RecordedModelCalls, is_model_call
from ._event_loop_turns import after_turns
from ._fatal_state import FatalState
from ._remaining_history import RemainingHistory
from ._scope_history import HistoryEntry, scope_of
from ._step_callers import SHARED_NAME_ADVICE, StepCallers


class MissingCallTimer:
    """Limits how long the replay of one scope waits for the next entry of its history."""

    def __init__(
        self,
        history: RemainingHistory,
        replies: RecordedModelCalls,
        callers: StepCallers,
        fatal: FatalState,
        blocked_steps: Sized,
    ) -> None:
        self._history = history
        self._replies = replies
        self._callers = callers
        self._fatal = fatal
        self._blocked_steps = blocked_steps  # the replay keeps this collection up to date
        self._timer: asyncio.TimerHandle | None = None

    @property
    def is_running(self) -> bool:
        """Whether it was started, and not stopped since."""
        return self._timer is not None

    def start(self, entry: HistoryEntry, seconds: float) -> None:
        """Gives the code some time to repeat an entry."""
        self._timer = asyncio.get_running_loop().call_later(seconds, self._expire, entry)

    def stop(self) -> None:
        """Ends the wait without a failure."""
        if self._timer:
            self._timer.cancel()
            self._timer = None

    def _expire(self, entry: HistoryEntry) -> None:
        # Something may have blocked the event loop, and with it the call. So let the code run once more.
        after_turns(lambda: self._fail_if_missing(entry))

    def _fail_if_missing(self, entry: HistoryEntry) -> None:
        if self._blocked_steps and self._history.is_unreplayed(entry):
            done = "cancelled" if entry.kind == "cancel" else "called"
            detail = f"An earlier host has {done} the step {entry.name}, and this host does not."
            self._fatal.fail(RunlogError("steps_diverged", f"{detail} {self._advice_for(entry.name)}"))

    def _advice_for(self, missing: str) -> str:
        """Returns the advice for a divergence. It blames the prompt if a new model request replaces a recorded one."""
        if not (self._replies.has_new_request and any(map(is_model_call, self._history.calls))):
            advice = "If the code has changed, use run.changed."
            second_use = f"{missing.rpartition('#')[0]}#2"
            return f"{advice} {SHARED_NAME_ADVICE}" if self._callers.of(second_use) else advice
        why = "a later step may have used the old reply" if scope_of(missing) else "the request is not inside a step"
        return f"The prompt has changed, and {why}. Keep the old prompt for open runs with run.changed."
