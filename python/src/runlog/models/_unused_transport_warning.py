"""Warns if a run has created a durable transport, but no model request has gone through it.

Some libraries ignore the HTTP client that they are given. The run would then complete, with no reply stored.
"""

import re

from .._steps._execution import Execution
from .._warnings import warn_once
from ._run_completion import completes

# The name of a step in which a transport or a framework adapter has called a model. It is like `model#1` or
# `chat#1/model:0a1b2c3d:4e5f6a7b:8c9d0e1f#1`, or like `%graph#1` for LangGraph.
_MODEL_STEP = re.compile(r"(^|/)(model(:[0-9a-f]{8})*#|%graph)")


class TransportUse:
    """Tracks whether any transport of a run was used. One is enough, because a run may not need all of them."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self.has_request = False  # `_calling_run.py` sets it at a model request
        execution.final_checks.append(self._check)

    def _check(self) -> None:
        execution, held_run = self._execution, self._execution.held_run
        if self.has_request or not completes(execution):
            return
        is_continued = held_run.lease_number > 1 or held_run.is_retry  # so it may have skipped all requests
        recorded_steps = [*execution.journal.attempt_counts, *execution.journal.finished] if is_continued else []
        if any(map(_MODEL_STEP.search, recorded_steps)):
            return
        warn_once(
            "run %s has ended, and transport_for has had no model request. If the run has called a model, its "
            "library has ignored the client, so the reply is neither stored nor in the chat",
            held_run.run_id,
        )
