"""The data structures for steps that wait: for a time (sleep), for a message (inbox), or for a child run (call).

A `Wait` describes one such step, and `OpenWaits` indexes the waits of a run. `_wait_polling.py` records in them what
has happened, and `_wait_scheduler.py` ends them. All times are milliseconds on the run's clock.

While a run only waits, its host can *release* it, and another host continues it later. The `Surroundings` of a wait
help to decide that. `conditions_of` tells the cluster which messages and children a run waits for.

An inbox has "lost a race" if the agent has stopped awaiting it. It is then *unawaited*, and must take no message,
because nobody would get that message.
"""

import asyncio
import itertools
import math
from collections.abc import Callable, Collection, Iterable
from contextvars import copy_context
from dataclasses import dataclass, field

from .._api_types import JsonObject
from .._lease._drain_gate import DrainGate
from .._step import Attempt
from .._warnings import warn_once
from ._scope import Scopes, current_framework

_MAX_KEYS = 10_000  # the most children that the cluster watches for one run


class Abandoned(asyncio.CancelledError):
    """Ends a wait because the agent, or the step around the wait, has returned without it.

    Unlike a cancel, this gets no step record, because the same happens on each host.
    """


@dataclass(frozen=True)
class Surroundings:
    """Where in the agent a step waits."""

    attempts: list[Attempt]
    """The steps around it, the innermost first."""
    parts: Collection[object]
    """The running parts of a framework around it, such as the nodes of a graph."""
    can_release: Callable[[], bool]
    """Returns whether the next host can run these parts again."""


IN_AGENT = Surroundings([], (), lambda: True)
"""Outside all steps and frameworks."""


def surroundings_of_caller(scopes: Scopes, gate: DrainGate) -> Surroundings:
    """Returns the steps and the framework parts that enclose the calling code."""
    if scopes.is_in_agent():
        return IN_AGENT
    framework, context = current_framework.get(), copy_context()
    # The gate has all running work: the attempts of steps, and the parts of frameworks.
    parts = [part for part in gate.steps if not isinstance(part, Attempt) and framework.encloses(part)]
    return Surroundings([*scopes.enclosing()], parts, lambda: context.run(framework.can_release))


@dataclass(eq=False)
class Wait:
    """One wait. It is over at a time, with a message, or at the end of a child."""

    name: str
    surroundings: Surroundings
    until: int | None = None
    """The time at which the wait ends at the latest."""
    has_lost_race: Callable[[], bool] | None = None
    """Only an inbox has this. It returns whether the inbox has lost a race, and so must take nothing."""
    child_request: JsonObject | None = None
    """For the call of a child run: the request that creates the child. Its `key` identifies the child."""
    is_backoff: bool = False
    """Whether it is the pause between two attempts of a step."""
    is_checked: bool = False
    """Whether the cluster was asked for the message or the child at least once."""
    has_missed_message: bool = False
    """Whether a message has come while nobody awaited the inbox."""
    event_time: float = math.inf
    """When the message was noticed, or the child has ended. It is infinite until then."""
    child_state: JsonObject = field(default_factory=dict)
    """The final state of the child, as the cluster has reported it."""
    ended: asyncio.Future[bool] = field(default_factory=asyncio.Future)
    """Resolves to True when the wait is over, and to False if it is abandoned."""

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
        """Whether the host polls for messages. For an unawaited inbox, it polls for one, to warn that it is missed."""
        return self.takes_message or (self.is_unawaited_inbox and not self.has_missed_message)

    @property
    def has_event(self) -> bool:
        """Whether its message has arrived, or its child has ended."""
        return self.event_time < math.inf

    @property
    def end_time(self) -> float:
        """When the wait is over, as far as this host knows."""
        return self.event_time if self.until is None else min(self.until, self.event_time)


class OpenWaits:
    """The waits of one run. The agent can have thousands of children, so a check of the waits does not visit each.

    A *call* is the wait for a child. It is *plain* if its child runs, and it is outside all steps and frameworks.

    `by_name` has all waits. `_plain_calls` and `_others` split them in two, so that `representatives` can skip the
    plain calls. `running_children` has the children to poll for: those of the plain calls, and those of the calls
    inside steps or frameworks.
    """

    def __init__(self) -> None:
        self.by_name: dict[str, Wait] = {}
        self.running_children: dict[str, Wait] = {}
        """The calls whose children exist and are not known to have ended, by their keys."""
        # Each wait is in exactly one of these two dicts, by name.
        self._plain_calls: dict[str, Wait] = {}
        self._others: dict[str, Wait] = {}

    def add(self, wait: Wait) -> None:
        """Adds a wait that begins."""
        self.remove(wait.name)
        self.by_name[wait.name] = self._others[wait.name] = wait

    def remove(self, name: str) -> None:
        """Forgets a wait, if it is open."""
        if wait := self.by_name.pop(name, None):
            self._others.pop(name, None)
            self._plain_calls.pop(name, None)
            if wait.child_request:
                self.running_children.pop(wait.child_request["key"], None)

    def update_child(self, wait: Wait) -> None:
        """Records that the child of a call exists, or has ended."""
        if not wait.child_request or self.by_name.get(wait.name) is not wait:
            return
        if wait.has_event:
            self.running_children.pop(wait.child_request["key"], None)
            self._plain_calls.pop(wait.name, None)
            self._others[wait.name] = wait
        else:
            self.running_children[wait.child_request["key"]] = wait
            if wait.surroundings is IN_AGENT:
                self._plain_calls[wait.name] = self._others.pop(wait.name)

    def all(self) -> list[Wait]:
        """Returns the waits that are not over."""
        return [wait for wait in self.by_name.values() if not wait.ended.done()]

    def representatives(self) -> list[Wait]:
        """Like `all`, but with at most one plain call.

        That is enough to decide whether the host keeps the run or releases it, because all plain calls are alike there.
        """
        others = [wait for wait in self._others.values() if not wait.ended.done()]
        plain_calls = (wait for wait in reversed(self._plain_calls.values()) if not wait.ended.done())
        return [*others, *itertools.islice(plain_calls, 1)]


def warn_of_held_message(inbox: str) -> None:
    """Warns that an inbox leaves a message in the queue, because it seems to have lost a race."""
    warn_once("the inbox %s seems to have lost a race, and leaves a message. Use run.race or keep_listening", inbox)


def conditions_of(keys: Iterable[str], *, message: bool) -> JsonObject:
    """Returns the body of a wait request: the keys of the children to watch, and whether to watch for a message."""
    conditions: JsonObject = {}
    if message:
        conditions["message"] = True
    if calls := list(itertools.islice(keys, _MAX_KEYS)):
        conditions["calls"] = calls
    return conditions
