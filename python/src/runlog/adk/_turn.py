"""What the steps of one call of `invoke` share."""

from collections.abc import Awaitable
from dataclasses import dataclass, field
from typing import Any

import runlog

from ._history import History
from ._no_repeat import NoRepeat
from ._reader_events import ReaderEvents
from ._shared_state import SharedState

ID_PREFIX = "adk-step-"
"""Of a call's id that is the same on each host. ADK hides an id that begins with `adk-` from Gemini."""


@dataclass
class Turn:
    """One call of `invoke`."""

    run: runlog.Run[Any]
    history: History
    readers: ReaderEvents
    no_repeat: NoRepeat
    shared: SharedState
    decisions: dict[str, runlog.Approval] = field(default_factory=dict)
    """By the id of the call in the session."""
    outer_step: runlog.Step | None = field(default_factory=runlog.current_step)

    @property
    def is_caller_in_chat(self) -> bool:
        """Whether the caller works on the chat's session. The agent of an AgentTool runs in a step, with its own."""
        return runlog.current_step() is self.outer_step


async def with_own_errors[T](step: Awaitable[T]) -> T:
    """Raises the exception of a step's function in place of StepFailed, because callbacks decide by its class."""
    try:
        return await step
    except runlog.StepFailed as failure:
        if failure.code or not isinstance(failure.__cause__, Exception):
            raise
        error = failure.__cause__
    raise error
