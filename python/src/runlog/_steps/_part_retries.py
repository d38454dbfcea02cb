"""Lets the steps of a part keep their names when its framework retries it, as LangGraph's `retry_policy` does.

For example, a node calls `charge#1`, and then fails in `ship#1`. Its next attempt counts from the start again. So it
gets the result of `charge#1`, and `ship#1` runs again with its key.
"""

import asyncio
from collections import Counter
from dataclasses import dataclass, field

from .._records._failures import failed_steps_in
from .._records._journal import Journal
from .._records._scope_history import scope_of
from ._framework import PartAttempt, current_framework


@dataclass
class _Part:
    """The counts are the uses of the part's step names."""

    attempt: PartAttempt
    first_counts: dict[str, int] = field(default_factory=dict)
    """Where each attempt begins to count."""
    highest_counts: Counter[str] = field(default_factory=Counter)
    """How far the attempts of this host have got."""


class PartRetries:
    """Knows which attempt of each part has called a step last."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self._parts: dict[str, _Part] = {}  # by the prefix of their steps

    def restart_if_new(self, attempt: PartAttempt, prefix: str, uses: Counter[str]) -> bool:
        """Sets `uses` back at the first step of a later attempt, and returns whether it has done so."""
        if attempt.is_superseded:  # a task of a failed attempt would take the names of the current one
            raise asyncio.CancelledError
        part = self._parts.get(prefix) or self._parts.setdefault(prefix, _Part(attempt))
        if part.attempt is attempt:
            return False
        error, part.attempt = part.attempt.error, attempt
        counts = Counter({name: count for name, count in uses.items() if scope_of(name) == prefix})
        part.highest_counts |= counts
        failed_names = {step.rpartition("#")[0] for step in failed_steps_in(error)} if error else set()
        if any(self._has_old_attempt(name, part.highest_counts[name] + 1) for name in failed_names & counts.keys()):
            part.first_counts = counts
        for name in counts:
            uses[name] = part.first_counts.get(name, 0)
        return True

    def _has_old_attempt(self, name: str, number: int) -> bool:
        """In old records, the next attempt has gone on counting: `ship#1` has failed, and `ship#2` has repeated it."""
        step, before_pause = f"{name}#{number}", current_framework.get().before_pause
        begins = [self._journal.begin_records.get(step, {}), *(before_pause.begins_of(name) if before_pause else ())]
        return any(begin.get("begin") == step and "task" not in begin for begin in begins)
