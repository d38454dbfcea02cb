"""The state that model calls and durable tools share in each scope. A scope is the agent, or one attempt at a step.

A model call registers the tool calls of its reply in the current scope. When the library then runs a durable tool, the
tool looks for its tool call in the enclosing scopes, and "takes" it by beginning the step that is named after it.
"""

import weakref
from collections.abc import Iterator
from dataclasses import dataclass, field

from .._records._dropped_model_calls import Replies
from .._records._scope_history import scope_of
from .._step import SUMMARY_STEP, Attempt
from .._steps._execution import Execution
from .._steps._scope import escape
from ._step_names import StepNames


@dataclass
class ExpectedCall:
    """A call that a model has made in this run, and whose tool is expected to run."""

    id: str
    sent_id: str | None  # the id that the library knows
    name: str
    arguments: str
    is_silent: bool  # whether its reply is kept out of the conversation
    reply: object = field(compare=False)  # an object that only the tool calls of one reply share
    given_at: float = field(compare=False)  # `time.monotonic()` when the library received it
    may_have_run: bool = field(compare=False, default=False)
    """Whether a tool has run that matched this call, but also others."""

    @property
    def step(self) -> str:
        """The name of the step of its tool."""
        return f"{'call' if self.is_silent else 'tool'}:{escape(self.id)}"


@dataclass
class Scope:
    """What this host has done in a scope."""

    prefix: str
    """The start of the names of the scope's steps: "" for the agent, or the step's name and a slash."""
    names: StepNames
    is_tool: bool
    calls: list[ExpectedCall] = field(default_factory=list)
    """The calls for which no request has had a result, from the newest reply to the oldest."""
    taken: set[str] = field(default_factory=set)
    """The steps of calls that have begun here."""


class Scopes:
    """The scopes of one run. Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self.call_ids = {*execution.has_result_by_call_id}
        """The ids that calls have in this run."""
        self._execution = execution
        self._scope_of_step: dict[str, str] = {}  # for each begun step, by its bare name, the prefix of its scope
        self.record_begun_steps()
        self._agent = self._new("", execution.scopes.agent.replies, is_tool=False)
        self._inner: weakref.WeakKeyDictionary[Attempt, Scope] = weakref.WeakKeyDictionary()

    def current(self) -> Scope:
        """Returns the scope of the caller."""
        return next(self.enclosing())

    def enclosing(self) -> Iterator[Scope]:
        """Yields the scopes around the caller, from the innermost up to a tool, which has its own conversation."""
        for attempt in self._execution.scopes.enclosing():
            if attempt not in self._inner:
                # The step of a tool is named `tool:…`, or `call:…` if it gives no tool call in the conversation a
                # result.
                is_tool = attempt.name.rpartition("/")[2].startswith(("tool:", "call:", SUMMARY_STEP))
                # `replies` knows which recorded model calls of the scope a host may discard, because nothing has used
                # them.
                replies = attempt.order.replies if attempt.order else Replies()
                self._inner[attempt] = self._new(f"{attempt.name}/", replies, is_tool=is_tool)
            yield self._inner[attempt]
            if self._inner[attempt].is_tool:
                return
        yield self._agent

    def is_in_tool(self) -> bool:
        """Returns whether the caller is inside a tool. A summary counts as one."""
        return any(scope.is_tool for scope in self.enclosing())

    def expect(self, calls: list[ExpectedCall]) -> None:
        """Registers the tool calls of a reply in the caller's scope."""
        self.current().calls[:0] = calls

    def record_begun_steps(self) -> None:
        """Records the scope of each step that has begun, on any host."""
        for name in self._execution.journal.attempt_counts:
            step = name.rpartition("/")[2].rpartition("#")[0]  # without the scope and the number
            self._scope_of_step[step] = scope_of(name)

    def is_free(self, step: str) -> bool:
        """Returns whether the step of a tool call has been taken neither here nor in another scope, on any host."""
        scope = self.current()
        return step not in scope.taken and self._scope_of_step.get(step, scope.prefix) == scope.prefix

    def take(self, step: str) -> None:
        """Records that the caller begins the step of a call."""
        scope = self.current()
        scope.taken.add(step)
        self._scope_of_step[step] = scope.prefix

    def _new(self, prefix: str, replies: Replies, *, is_tool: bool) -> Scope:
        return Scope(prefix, StepNames(self._execution.journal, prefix, replies), is_tool)
