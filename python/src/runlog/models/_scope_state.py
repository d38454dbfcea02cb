"""The state that model calls and durable tools share in each scope. A scope is the agent, or one attempt at a step.

A model call registers the tool calls of its reply in the current scope. When the library then runs a durable tool, the
tool looks for its tool call in the enclosing scopes, and "takes" it by beginning the step that is named after it.

The full name of a step has the prefix of its scope, its name and a number: `plan#1/tool:c0#1`. A parameter `step` is
only the name: `tool:c0`.
"""

import weakref
from collections.abc import Iterator
from dataclasses import dataclass, field

from .._records._dropped_model_calls import RecordedModelCalls
from .._records._scope_history import scope_of
from .._step import SUMMARY_STEP, Attempt
from .._steps._execution import Execution
from ._expected_tool_calls import ExpectedCall
from ._step_names import StepNames

# The step of a tool is named `tool:…`, or `call:…` if its result is not part of the conversation. The step of a
# summary counts as a tool, because its model calls are not part of the conversation either.
_TOOL_STEP_PREFIXES = ("tool:", "call:", SUMMARY_STEP)


@dataclass
class ScopeState:
    """What this host has done in one scope."""

    prefix: str
    """The start of the names of the scope's steps: "" for the agent, or the step's name and a slash."""
    model_step_names: StepNames
    is_tool: bool
    expected_calls: list[ExpectedCall] = field(default_factory=list)
    """The tool calls of the scope's replies, the newest reply first. A call leaves when a request has its result."""
    taken_steps: set[str] = field(default_factory=set)
    """The steps of the tool calls that this host has taken in this scope."""


class ScopeStates:
    """The states of all scopes of one run. Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self.used_call_ids = {*execution.has_result_by_call_id}
        """The ids that tool calls have in the log. A new call must get another one."""
        self._execution = execution
        # For the name of each step that has begun, the prefix of its scope. Unlike `ScopeState.taken_steps`, this
        # covers all scopes, and earlier hosts, too.
        self._prefix_by_begun_step: dict[str, str] = {}
        self.record_begun_steps()
        self._agent_state = self._new_state("", execution.scopes.agent.replies, is_tool=False)
        self._state_by_attempt: weakref.WeakKeyDictionary[Attempt, ScopeState] = weakref.WeakKeyDictionary()

    def current(self) -> ScopeState:
        """Returns the scope of the caller."""
        return next(self.enclosing())

    def enclosing(self) -> Iterator[ScopeState]:
        """Yields the scopes around the caller, from the innermost up to a tool, which has its own conversation."""
        for attempt in self._execution.scopes.enclosing():
            state = self._state_of(attempt)
            yield state
            if state.is_tool:
                return
        yield self._agent_state

    def is_in_tool(self) -> bool:
        """Returns whether the caller is inside a tool. A summary counts as one."""
        return any(scope.is_tool for scope in self.enclosing())

    def expect(self, calls: list[ExpectedCall]) -> None:
        """Registers the tool calls of a reply in the caller's scope."""
        self.current().expected_calls[:0] = calls

    def free_calls(self) -> list[ExpectedCall]:
        """Returns the tool calls in the caller's scope that no tool has taken."""
        return [call for call in self.current().expected_calls if self.is_free(call.step)]

    def is_free(self, step: str) -> bool:
        """Returns whether the caller may take the step of a tool call.

        Two things must hold: this host has not taken it in this scope, and no host has begun it in another scope. A
        step that an earlier host has begun in this scope is free, so that the replay can take it again.
        """
        scope = self.current()
        is_taken_here = step in scope.taken_steps
        return not is_taken_here and self._prefix_by_begun_step.get(step, scope.prefix) == scope.prefix

    def take(self, step: str) -> None:
        """Records that the caller begins the step of a tool call."""
        scope = self.current()
        scope.taken_steps.add(step)
        self._prefix_by_begun_step[step] = scope.prefix

    def next_full_name(self, step: str) -> str:
        """Returns the full name that a step would get if the caller called it now."""
        return f"{self.current().prefix}{step}#{self._execution.scopes.count_of(step) + 1}"

    def record_begun_steps(self) -> None:
        """Records the scope of each step that has begun, on any host."""
        for full_name in self._execution.journal.attempt_counts:
            step = full_name.rpartition("/")[2].rpartition("#")[0]
            self._prefix_by_begun_step[step] = scope_of(full_name)

    def _state_of(self, attempt: Attempt) -> ScopeState:
        if attempt not in self._state_by_attempt:
            is_tool = attempt.name.rpartition("/")[2].startswith(_TOOL_STEP_PREFIXES)
            # `attempt.order` tracks the steps inside the attempt. Without it, there are no recorded calls to discard.
            replies = attempt.order.replies if attempt.order else RecordedModelCalls()
            self._state_by_attempt[attempt] = self._new_state(f"{attempt.name}/", replies, is_tool=is_tool)
        return self._state_by_attempt[attempt]

    def _new_state(self, prefix: str, replies: RecordedModelCalls, *, is_tool: bool) -> ScopeState:
        """`replies` knows which recorded model calls of the scope a host may discard, because nothing has used them."""
        return ScopeState(prefix, StepNames(self._execution.journal, prefix, replies), is_tool)
