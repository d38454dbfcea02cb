"""Finds the scope in which the calling code runs. The scope decides the name and the replay order of the next step.

A scope is the agent, or the function of one step. A step's full name is the scope's prefix, its own escaped name, and
a counter: `outer#1/inner#2` is the second call of `inner` inside `outer`. So a new host arrives at the same names.

A scope's *replay order* lists its step calls and results as earlier hosts have seen them. A new host must repeat the
calls, and gets the stored results in that order. Otherwise the run *diverges*: its code does not fit its records.

A framework such as LangGraph does not run the agent again from its start, but only some parts, such as graph nodes.
Each such part is a scope too. Its steps are matched with their records by name, without a replay order.
"""

import weakref
from collections import Counter
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass

from .._lease._held_run import HeldRun
from .._lease._run_writer import RunWriter
from .._records._dropped_model_calls import RecordedModelCalls
from .._records._fatal_state import FatalState
from .._records._journal import Journal
from .._records._replay_order import ReplayOrder
from .._records._same_name_warning import REORDERED
from .._records._scope_history import entries_of
from .._records._unordered_replay import StepsByName
from .._runtime._determinism_warnings import check_name
from .._step import Attempt, current_attempt
from .._warnings import warn_once
from ._race_inboxes import Inboxes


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


_NO_FRAMEWORK = Framework(encloses=lambda _: False, can_release=lambda: True)
current_framework: ContextVar[Framework] = ContextVar("runlog_framework", default=_NO_FRAMEWORK)


def escape(name: str) -> str:
    """Returns a name without the characters that structure the names of step records."""
    if not isinstance(name, str):
        raise TypeError(f"a name or an id must be a str, not {type(name).__name__}")
    return name.replace("%", "%25").replace("/", "%2F").replace("#", "%23")


class Scopes:
    """The scopes of one run on one host."""

    def __init__(self, held_run: HeldRun, writer: RunWriter, journal: Journal, fatal: FatalState) -> None:
        self._held_run, self._writer, self._journal, self._fatal = held_run, writer, journal, fatal
        self.agent = self.new_order("")
        """The replay order of the agent's scope, which has the steps outside other steps."""
        self.agent_has_raised = False
        self._unordered_scopes: dict[str, StepsByName] = {}  # the scopes inside frameworks, by prefix
        self._uses: Counter[str] = Counter()  # how often each name was used outside steps
        self._inboxes = weakref.WeakKeyDictionary[StepsByName, Inboxes]()
        # For `check_name`: for each step name, the first coroutine of an `as_completed` that has used it.
        self._branches: dict[str, object] = {}

    def attempt(self) -> Attempt | None:
        """Returns the attempt of the step in whose function the caller runs, or None outside steps."""
        attempt = current_attempt.get()
        return attempt if attempt and attempt.writer is self._writer else None  # it can belong to another run

    def is_in_agent(self) -> bool:
        """Returns whether the caller is outside all steps and frameworks."""
        return current_framework.get() is _NO_FRAMEWORK and self.attempt() is None

    def enclosing(self) -> Iterator[Attempt]:
        """Yields the steps around the caller, the innermost first."""
        attempt = self.attempt()
        while attempt:
            yield attempt
            attempt = attempt.outer

    def has_raised(self) -> bool:
        """Returns whether the function of the caller's scope has raised. Its other tasks can go on."""
        outer = self.attempt()
        return outer.raised if outer else self.agent_has_raised

    def next_name(self, escaped: str) -> str:
        """Returns the name of the next step record with this name, such as `outer#1/inner#2`."""
        outer, name = self.attempt(), self._prefix() + escaped
        uses = outer.uses if outer else self._uses
        uses[name] += 1
        check_name(name, self._branches)
        return f"{name}#{uses[name]}"

    def count_of(self, escaped: str) -> int:
        """Returns how often this host has used a name in the caller's scope."""
        outer = self.attempt()
        uses = outer.uses if outer else self._uses
        return uses[self._prefix() + escaped]

    def is_next(self, escaped: str) -> bool:
        """Returns whether a step with this name may come next: it is recorded, or the replay is over."""
        return not self.order().has_unreplayed_steps or self.is_recorded(escaped)

    def is_recorded(self, escaped: str) -> bool:
        """Returns whether an earlier host has called the next step with a name in the caller's scope."""
        numbered = f"{self._prefix()}{escaped}#{self.count_of(escaped) + 1}"
        # An optional step is from a failed run that this run retries. The agent may call it, but need not.
        return numbered in self.order().recorded or self._journal.is_optional(numbered)

    def order(self) -> StepsByName:
        """Returns the object that gives the steps of the caller's scope their stored results.

        Outside frameworks, it is the scope's `ReplayOrder`. That is a subclass of `StepsByName`, which has no order.
        """
        if order := self._replay_order():
            return order
        # Inside a framework, steps are matched with their records only by name.
        prefix = self._prefix()
        if prefix not in self._unordered_scopes:
            self._unordered_scopes[prefix] = StepsByName(entries_of(self._journal.records_by_scope.get(prefix, ())))
        return self._unordered_scopes[prefix]

    def is_replaying(self) -> bool:
        """Returns whether an earlier host has got further in the caller's scope. Any thread may call this."""
        if self._held_run.is_read_only:
            return True
        if order := self._replay_order():
            return order.has_unreplayed_steps
        prefix = self._prefix()
        if not prefix:  # in a framework, but in none of its parts: a graph continues at its checkpoint, without replay
            return False
        by_name = self._unordered_scopes.get(prefix)
        return by_name.has_unreplayed_steps if by_name else bool(self._journal.records_by_scope.get(prefix))

    def inboxes(self) -> Inboxes:
        """Returns the object that tracks the scope's inbox steps, which wait for a user message."""
        return self._inboxes.setdefault(self.order(), Inboxes())

    def new_order(self, prefix: str) -> ReplayOrder:
        """Returns the order for a scope that this host enters."""
        records = self._journal.records_by_scope.get(prefix, ())
        # `RecordedModelCalls` says which of the recorded model calls this host need not repeat.
        return ReplayOrder(entries_of(records), RecordedModelCalls(prefix, records), self._fatal, self._warn_of_order)

    def leave_to_framework(self, name: str) -> None:
        """Removes a step from the agent's replay order if a framework calls it.

        Scenario: a graph's node calls a step, and the host dies before it has stored the graph's first record. To the
        next host, that step looks like one of the agent, so it is in the agent's order.
        """
        if current_framework.get() is not _NO_FRAMEWORK:
            self.agent.forget(name)

    def _replay_order(self) -> StepsByName | None:
        """Returns the replay order of the caller's scope. A scope inside a framework has none."""
        if current_framework.get() is not _NO_FRAMEWORK:
            return None
        outer = self.attempt()
        return outer.order if outer else self.agent

    def _warn_of_order(self, step: str) -> None:
        if not self._held_run.is_read_only:
            name = step.rpartition("/")[2].rpartition("#")[0]
            warn_once(f"run %s: {REORDERED}", self._held_run.run_id, step, about=name)

    def _prefix(self) -> str:
        """Returns what the names of the caller's steps begin with: the outer step, and the part of a framework."""
        outer, scope = self.attempt(), current_framework.get().scope()
        prefix = f"{outer.name}/" if outer else ""
        # Add no part outside frameworks, or if the outer step runs in the same part, and so has it in its name.
        if not scope or (outer and outer.framework_scope == scope):
            return prefix
        return f"{prefix}{escape(scope)}#1/"
