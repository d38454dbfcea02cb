"""Warns if a library has ignored the client with the transport. The run would complete without its replies."""

import re

from .._steps._execution import Execution
from .._warnings import warn_once

_MODEL_STEP = re.compile(r"(^|/)(model(:[0-9a-f]{8})*#|%graph)")  # of a transport, or of an adapter above one


class TransportUse:
    """Whether any transport of a run was used. A program can have more of them than each run needs."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self.has_request = False
        execution.last_checks.append(self._check)

    def _check(self) -> None:
        execution, held_run = self._execution, self._execution.held_run
        pauses = any("interrupt" in note for note in execution.notes)
        if self.has_request or pauses or held_run.is_read_only or execution.fatal.error:
            return
        is_continued = held_run.lease_number > 1 or held_run.is_retry  # then this host can have skipped all requests
        if is_continued and any(map(_MODEL_STEP.search, [*execution.journal.begun, *execution.journal.finished])):
            return
        warn_once(
            "run %s has ended, and transport_for has had no model request. If the run has called a model, its "
            "library has ignored the client, so the reply is neither stored nor in the chat",
            held_run.run_id,
        )
