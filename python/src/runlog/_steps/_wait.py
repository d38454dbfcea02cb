"""One step that waits."""

import asyncio
import math
from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from .._events import Json
from .._step import Attempt

_MAX_KEYS = 10_000  # that the cluster watches for one run


class Abandoned(asyncio.CancelledError):
    """The agent or the step around a wait has returned. Unlike a cancel, this is not recorded: each host repeats it."""


@dataclass(frozen=True)
class Surroundings:
    """Where in the agent a step waits."""

    attempts: list[Attempt]
    """The steps around it, the innermost first."""
    parts: Collection[object]
    """The running parts of a framework around it."""
    can_release: Callable[[], bool]
    """Returns whether the next host can run these parts again."""


@dataclass(eq=False)
class Wait:
    """Is over at a time, with a message, or at the end of a child."""

    name: str
    around: Surroundings
    until: int | None = None
    has_lost: Callable[[], bool] | None = None
    """Only an inbox has this. It returns whether the inbox has lost a race, and so must take nothing."""
    call: Json | None = None
    """What creates the child."""
    is_retry: bool = False
    """Whether it is the pause between two attempts of a step."""
    checked: bool = False
    """Whether the cluster was asked for the message or the child at least once."""
    happened: float = math.inf
    """When the message was noticed, or the child has ended."""
    ending: Json = field(default_factory=dict)
    """The state of a call that has ended."""
    over: asyncio.Future[bool] = field(default_factory=asyncio.Future)
    """Gets False if the wait is abandoned."""

    @property
    def message(self) -> bool:
        """Whether a message ends the wait."""
        return self.has_lost is not None and not self.has_lost()

    @property
    def is_deaf(self) -> bool:
        """Whether it is an inbox that nobody awaits at the moment."""
        return self.has_lost is not None and self.has_lost()

    @property
    def time(self) -> float:
        """When the wait is over, as far as this host knows."""
        return self.happened if self.until is None else min(self.until, self.happened)

    def is_due(self, now: float) -> bool:
        """Returns whether the wait is over. The end of a child has the log's time, which can be ahead."""
        return self.happened < math.inf or (self.until is not None and self.until <= now)


def conditions_of(waits: Collection[Wait]) -> Json:
    """Returns what the cluster must watch for some waits, apart from the time."""
    keys = [wait.call["key"] for wait in waits if wait.call][:_MAX_KEYS]
    return ({"message": True} if any(wait.message for wait in waits) else {}) | ({"calls": keys} if keys else {})
