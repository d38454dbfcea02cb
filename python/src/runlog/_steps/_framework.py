"""What an adapter tells the steps that are called inside its framework.

A framework such as LangGraph does not run the agent again from its start. A new host runs only the unfinished *parts*,
such as the nodes of a graph. The adapter sets `current_framework` while the framework runs.
"""

import enum
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from .._api_types import JsonObject
from .._records._steps_of_earlier_resumes import StepOrigin


class Reuse(enum.Enum):
    """When a step counts whose run has failed after a decision. The step of a run that has paused always does."""

    ALWAYS = enum.auto()
    SAME_DECISIONS = enum.auto()
    NEVER = enum.auto()


class PausedStep(NamedTuple):
    """What a step has done before a pause."""

    outcome: JsonObject | None = None
    """A copy of its outcome."""
    origin: StepOrigin | None = None
    """For a step that has begun and not finished: where it first began."""
    begin: JsonObject | None = None
    """For such a step: the fields of its `begin` records."""


class StepsBeforePause(Protocol):
    """Knows the steps of a part that has paused in an earlier run, and now runs again from its start."""

    def marks_for(self, call_id: str | None) -> JsonObject:
        """Returns the fields by which a later run recognizes the record of the caller's step."""

    def is_later_call(self, call_id: str) -> bool:
        """Reports whether a call was made after the pause, so that it can only share its id with an approved call."""

    def begins_of(self, name: str) -> list[JsonObject]:
        """Returns the `begin` records that the caller's steps have had before. The name lacks its number."""

    def has_passed_without(self, name: str) -> bool:
        """Reports whether the caller's part has got further before than it is now, and has not called this step."""

    async def take(self, name: str, call_id: str | None, reuse: Reuse) -> PausedStep:
        """Returns what the caller's step has done before."""


@dataclass(eq=False)
class PartAttempt:
    """One of the times that a framework runs a part on this host."""

    error: BaseException | None = None
    """What has ended it."""
    is_superseded: bool = False
    """Whether the next attempt has begun."""
    finished_before: Sequence[str] = ()
    """For a retry: the steps of the run that had their results when it began."""


@dataclass(frozen=True)
class Framework:
    """How steps behave inside a framework that does not run the agent again from its start."""

    scope: Callable[[], str] = lambda: ""
    """Returns the name of the part in which the caller runs, or "". Step names are counted per part."""
    pauses: tuple[type[BaseException], ...] = ()
    """The exceptions with which the framework pauses. They are not the result of a step."""
    cut_off: Callable[[], bool] = lambda: True
    """Abandons the caller's part because the host shuts down (drains). It returns False if that part must finish."""
    encloses: Callable[[object], bool] = lambda _: True
    """Takes a part that is running now, and returns whether the caller is inside that part."""
    can_release: Callable[[], bool] = lambda: False
    """Returns whether the host may forget the caller's part while it waits. The next host then runs it again."""
    before_pause: StepsBeforePause | None = None
    """Is asked about each step."""
    attempt: Callable[[], PartAttempt | None] = lambda: None
    """Returns the attempt of the caller's part, if it is known."""
    check_new_step: Callable[[str], None] = lambda _: None
    """Gets the full name of a step before it first begins, and raises if it must not."""


NO_FRAMEWORK = Framework(encloses=lambda _: False, can_release=lambda: True)
current_framework: ContextVar[Framework] = ContextVar("runlog_framework", default=NO_FRAMEWORK)
