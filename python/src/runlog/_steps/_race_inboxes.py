"""Tracks the open inbox steps of a scope, so that `Run.race` can cancel those of its losing branches.

An inbox step removes messages from the thread's queue. In a losing branch, nobody would get these messages. So the
race cancels ("dismisses") such a step, unless the step is already taking messages.

A race sees only the inbox steps of its own scope. An inbox inside another step belongs to that step, which a new host
may skip.
"""

import asyncio
import weakref
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from .._runtime._task_factory import this_task

Racer = asyncio.Future[Any]
"""The task or future of one branch of a race."""

racers_around: ContextVar[tuple[Racer, ...]] = ContextVar("runlog_racers", default=())
"""The race branches in which the caller runs, the outermost first. It also has the task that waits for each race."""


class OpenInbox:
    """One open inbox step."""

    def __init__(self, *, is_taking: bool) -> None:
        self.tasks_around = (*racers_around.get(), this_task())
        """The race branches and tasks around the step, the outermost first. The last one is the step's own task."""
        self.is_taking = is_taking
        """Whether the log has the step's messages, or is about to get them."""
        self.is_dismissed = False
        self.ended = asyncio.Event()
        """Is set when the step has returned or raised."""

    def dismiss(self) -> None:
        """Cancels the inbox, unless the log has its result or is about to get it."""
        if not self.is_taking and not self.is_dismissed:
            self.tasks_around[-1].cancel()
        self.is_dismissed = True


class RaceInboxes:
    """The inboxes of one scope."""

    def __init__(self) -> None:
        self.losers = weakref.WeakSet[Racer]()
        """The branches that have lost. Their later inbox steps are dismissed at once."""
        self.with_messages = weakref.WeakSet[Racer]()
        """The branches in which an inbox step has returned messages."""
        self._open: list[OpenInbox] = []

    @contextmanager
    def opened(self, inbox: OpenInbox) -> Iterator[None]:
        """Encloses an inbox from its call to its result."""
        self._open.append(inbox)
        if not self.losers.isdisjoint(inbox.tasks_around):
            inbox.dismiss()
        try:
            yield
        finally:
            self._open.remove(inbox)
            inbox.ended.set()

    def dismiss(self, losers: Iterable[Racer]) -> list[OpenInbox]:
        """Dismisses the open and the later inboxes of some branches. It returns the open ones."""
        new_losers = set(losers)
        self.losers |= new_losers
        inboxes = [inbox for inbox in self._open if not new_losers.isdisjoint(inbox.tasks_around)]
        for inbox in inboxes:
            inbox.dismiss()
        return inboxes
