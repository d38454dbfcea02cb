"""Warns if a run completes although its last model call has failed.

Some libraries return the error of a model call as an event or a text, and do not raise it. The run would then complete
without a reply. A program can also handle such an error on purpose, so the run does not fail.
"""

from typing import NamedTuple

from .._records._dropped_model_calls import is_model_call
from .._steps._execution import Execution
from .._warnings import warn_once
from ._run_completion import completes


class CallOutcome(NamedTuple):
    """How the step of a model call has ended."""

    step: str
    has_failed: bool
    status: int | None = None


class LastModelCall:
    """Tracks the model call of a run that has ended last."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self.outcome: CallOutcome | None = None  # `_model_call.py` sets it for each request that this host has sent
        execution.final_checks.append(self._check)

    def _check(self) -> None:
        outcome = self.outcome or self._last_recorded()
        if not outcome or not outcome.has_failed or not completes(self._execution):
            return
        # The text of the error stays out, because a provider can quote the prompt in it.
        failure = f"has failed with the status {outcome.status}" if outcome.status else "has failed"
        warn_once(
            "run %s has completed, but its last model call %s %s. If the agent has not handled that, its library has "
            "hidden the error. Raise it, so that the run fails",
            self._execution.held_run.run_id,
            outcome.step,
            failure,
            about=failure,
        )

    def _last_recorded(self) -> CallOutcome | None:
        """Returns the last outcome that an earlier host has stored. It can be inside a step that this host skips."""
        for step, record in reversed(self._execution.journal.finished.items()):
            if is_model_call(step) and not record.get("retried"):
                return CallOutcome(step, "error" in record, (record.get("cause") or {}).get("status"))
        return None
