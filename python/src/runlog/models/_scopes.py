"""What model steps and tools share in one run. A scope is the agent, or one attempt at a step."""

import time
import weakref
from collections.abc import Iterator
from dataclasses import dataclass, field

from .._records._entries import entries_of, scope_of
from .._step import Attempt
from .._steps._execution import Execution
from .._steps._scopes import escape
from ._names import Names
from ._wire import Call


@dataclass(eq=False)
class Answer:
    """The calls of one answer of a model."""

    calls: dict[str, Call]
    is_silent: bool
    """Whether the conversation lacks them."""
    sent_ids: dict[str, str | None]
    """The ids that the library knows, by those of the log."""
    doubtful: set[str] = field(default_factory=set)
    """The calls that have fitted a tool which has taken the call of another answer."""
    given_at: float = field(default_factory=time.monotonic)
    """When the library has got it."""

    def step_of(self, call_id: str) -> str:
        """Returns the name of the step that runs the tool for a call."""
        return f"{'call' if self.is_silent else 'tool'}:{escape(call_id)}"


@dataclass
class Scope:
    """What this host has done in a scope."""

    prefix: str
    names: Names
    is_tool: bool
    answers: list[Answer] = field(default_factory=list)
    """Those with calls that may still get a result, the newest first."""
    taken: set[str] = field(default_factory=set)
    """The steps of calls that have begun here."""

    def forget_calls_in(self, request: str) -> None:
        """A call that is part of a request has a result, also if no tool has run."""
        for answer in self.answers:
            answer.calls = {id: call for id, call in answer.calls.items() if f'"{id}"' not in request}
        self.answers = [answer for answer in self.answers if answer.calls]


class Scopes:
    """Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self.call_ids = {*execution.calls}
        """The ids that calls have in this run."""
        self._execution = execution
        self._places: dict[str, str] = {}
        self.note_begun()
        self._agent = self._new("", is_tool=False)
        self._inner: weakref.WeakKeyDictionary[Attempt, Scope] = weakref.WeakKeyDictionary()

    @staticmethod
    def of(execution: Execution) -> "Scopes":
        """Returns the one for a run."""
        if Scopes not in execution.integrations:
            execution.integrations[Scopes] = Scopes(execution)
        scopes: Scopes = execution.integrations[Scopes]
        return scopes

    def current(self) -> Scope:
        """Returns the scope of the caller."""
        return next(self.enclosing())

    def enclosing(self) -> Iterator[Scope]:
        """Yields the scopes around the caller, from the innermost up to a tool, which has its own conversation."""
        for attempt in self._execution.scopes.enclosing():
            if attempt not in self._inner:
                is_tool = attempt.name.rpartition("/")[2].startswith(("tool:", "call:"))
                self._inner[attempt] = self._new(f"{attempt.name}/", is_tool=is_tool)
            yield self._inner[attempt]
            if self._inner[attempt].is_tool:
                return
        yield self._agent

    def is_in_tool(self) -> bool:
        """Returns whether the caller is inside a tool."""
        return any(scope.is_tool for scope in self.enclosing())

    def note_begun(self) -> None:
        """Notes the scope of each step that has begun, on any host."""
        begun = self._execution.journal.begun
        self._places |= {name.rpartition("/")[2].rpartition("#")[0]: scope_of(name) for name in begun}

    def is_free(self, step: str) -> bool:
        """Returns whether the caller may take the step of a call. A scope that this host has skipped can have it."""
        scope = self.current()
        return step not in scope.taken and self._places.get(step, scope.prefix) == scope.prefix

    def take(self, step: str) -> None:
        """Notes that the caller begins the step of a call."""
        scope = self.current()
        scope.taken.add(step)
        self._places[step] = scope.prefix

    def _new(self, prefix: str, *, is_tool: bool) -> Scope:
        return Scope(prefix, Names(entries_of(self._execution.journal.scopes.get(prefix, ()))), is_tool)
