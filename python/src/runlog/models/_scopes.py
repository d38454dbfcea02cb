"""What model steps and tools share in one run. A scope is the agent, or one attempt at a step."""

import weakref
from collections.abc import Iterator
from dataclasses import dataclass, field

from .._records._entries import scope_of
from .._records._replies import Replies
from .._step import SUMMARY_STEP, Attempt
from .._steps._execution import Execution
from .._steps._scopes import escape
from ._names import Names
from ._wire import Result, key_of


@dataclass
class Expected:
    """A call that a model has made in this run."""

    id: str
    sent_id: str | None  # the id that the library knows
    name: str
    arguments: str
    is_silent: bool  # whether the conversation lacks it
    answer: object = field(compare=False)  # the same for the calls of one answer
    given_at: float = field(compare=False)  # when the library has got it
    may_have_run: bool = field(compare=False, default=False)

    @property
    def step(self) -> str:
        """The name of the step of its tool."""
        return f"{'call' if self.is_silent else 'tool'}:{escape(self.id)}"


@dataclass
class Scope:
    """What this host has done in a scope."""

    prefix: str
    names: Names
    is_tool: bool
    calls: list[Expected] = field(default_factory=list)
    """Those that no request has answered, from the newest answer to the oldest."""
    taken: set[str] = field(default_factory=set)
    """The steps of calls that have begun here."""


class Scopes:
    """Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self.call_ids = {*execution.calls}
        """The ids that calls have in this run."""
        self._calls: dict[str, Expected | None] = {}
        """By what a request names them. If two share that, neither gets a result from it."""
        self._execution = execution
        self._places: dict[str, str] = {}
        self.note_begun()
        self._agent = self._new("", execution.scopes.agent.replies, is_tool=False)
        self._inner: weakref.WeakKeyDictionary[Attempt, Scope] = weakref.WeakKeyDictionary()

    def current(self) -> Scope:
        """Returns the scope of the caller."""
        return next(self.enclosing())

    def enclosing(self) -> Iterator[Scope]:
        """Yields the scopes around the caller, from the innermost up to a tool, which has its own conversation."""
        for attempt in self._execution.scopes.enclosing():
            if attempt not in self._inner:
                is_tool = attempt.name.rpartition("/")[2].startswith(("tool:", "call:", SUMMARY_STEP))
                replies = attempt.order.replies if attempt.order else Replies()
                self._inner[attempt] = self._new(f"{attempt.name}/", replies, is_tool=is_tool)
            yield self._inner[attempt]
            if self._inner[attempt].is_tool:
                return
        yield self._agent

    def is_in_tool(self) -> bool:
        """Returns whether the caller is inside a tool. A summary counts as one."""
        return any(scope.is_tool for scope in self.enclosing())

    def expect(self, calls: list[Expected]) -> None:
        """Takes the calls of an answer."""
        self.current().calls[:0] = calls
        for call in calls:
            key = call.sent_id or key_of(call.name, call.arguments)
            self._calls[key] = call if self._calls.get(key, call) == call else None

    def owed(self, results: list[Result]) -> dict[str, Result]:
        """Returns the results of a request for the tools that have run without knowing their calls, by the calls."""
        unsure, owed = {step.rsplit(":", 2)[0] for step in self._places if step.endswith(":unsure")}, {}
        for result in results:
            call = self._calls.get(result.key)
            if call and not call.sent_id:
                del self._calls[result.key]  # an equal call can follow
            if call and not call.is_silent and call.step not in self._places and escape(f"call:{call.name}") in unsure:
                owed[call.id] = result
        return owed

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

    def _new(self, prefix: str, replies: Replies, *, is_tool: bool) -> Scope:
        return Scope(prefix, Names(self._execution.journal, prefix, replies), is_tool)
