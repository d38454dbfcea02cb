"""The state of one step that waits: for a time (sleep), for a message (inbox), or for a child run (call).

For example, an inbox waits until 5000, and a message arrives at 3000. The poller sets `event_time` to 3000, which
becomes the `end_time`. The scheduler then resolves `ended`. All times are milliseconds on the run's clock.

An agent can stop awaiting an inbox, because other work has ended first. The inbox has then *lost a race*. It must take
no message, because nobody would get that message.
"""

import asyncio
import enum
import math
from collections.abc import Callable
from dataclasses import dataclass, field

from .._api_types import JsonObject
from .._warnings import warn_once
from ._wait_surroundings import Surroundings


class Abandoned(asyncio.CancelledError):
    """Ends a wait because the agent, or the step around the wait, has returned without it.

    Unlike a cancel, this gets no step record, because the same happens on each host.
    """


class Ending(enum.Enum):
    """Why a wait has ended."""

    OVER = enum.auto()
    ABANDONED = enum.auto()


@dataclass(eq=False)
class Wait:
    """One wait. It is over at a time, with a message, or at the end of a child."""

    name: str
    surroundings: Surroundings
    """The steps and the parts of a framework around the wait. They decide whether the host may release the run."""
    until: int | None = None
    """The time at which the wait ends at the latest."""
    has_lost_race: Callable[[], bool] | None = None
    """Only an inbox has this. It returns whether the inbox has lost a race, and so must take nothing."""
    child_request: JsonObject | None = None
    """For the call of a child run: the request that creates the child. Its `key` identifies the child."""
    is_backoff: bool = False
    """Whether it is the pause between two attempts of a step."""
    is_new: bool = True
    """Whether the poller has yet to handle the wait: to create its child, or to look for a queued message."""
    has_missed_message: bool = False
    """Whether a message has come while nobody awaited the inbox."""
    event_time: float = math.inf
    """When the message was noticed, or the child has ended. It is infinite until then."""
    child_state: JsonObject = field(default_factory=dict)
    """The final state of the child, as the cluster has reported it."""
    ended: asyncio.Future[Ending] = field(default_factory=asyncio.Future)

    @property
    def takes_message(self) -> bool:
        """Whether it is an inbox that the agent still awaits, so that a message ends it."""
        return self.has_lost_race is not None and not self.has_lost_race()

    @property
    def is_unawaited_inbox(self) -> bool:
        """Whether it is an inbox that nobody awaits at the moment."""
        return self.has_lost_race is not None and self.has_lost_race()

    @property
    def needs_message_poll(self) -> bool:
        """Whether a message matters: it ends the wait, or is the first one that an unawaited inbox must warn of."""
        return self.takes_message or (self.is_unawaited_inbox and not self.has_missed_message)

    @property
    def has_event(self) -> bool:
        """Whether its message has arrived, or its child has ended."""
        return self.event_time < math.inf

    @property
    def end_time(self) -> float:
        """When the wait is over, as far as this host knows."""
        return self.event_time if self.until is None else min(self.until, self.event_time)


def warn_of_held_message(inbox: str) -> None:
    """Warns that an inbox leaves a message in the queue, because it seems to have lost a race."""
    warn_once("the inbox %s seems to have lost a race, and leaves a message. Use run.race or keep_listening", inbox)
