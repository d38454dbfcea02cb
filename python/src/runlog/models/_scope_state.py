"""The state that model calls and durable tools share in each scope. A scope is the agent, or one attempt at a step.

Inside the step `plan#1`, a model replies with the tool call `c0`. The scope with the prefix `plan#1/` now *expects*
`c0`. The library runs a durable tool, which finds `c0` in the scopes around it, and *takes* it: it begins the step
`tool:c0`, whose full name is `plan#1/tool:c0#1`. After that, `c0` is no longer *free* for another tool.
"""

import weakref
from collections.abc import Iterator
from dataclasses import dataclass, field

from .._records._dropped_model_calls import RecordedModelCalls
from .._records._scope_history import scope_of
from .._step import SUMMARY_STEP, Attempt
from .._steps._execution import Execution
from ._step_names import StepNames
from ._tools._expected_tool_calls import ExpectedCall

# The step of a tool is named `tool:…`, or `call:…` if its result is not part of the conversation. The step of a
# summary counts as a tool, because its model calls are not part of the conversation either.
TOOL_STEP_PREFIXES = ("tool:", "call:", SUMMARY_STEP)


@dataclass
class ScopeState:
    """What this host has done in one scope."""

    prefix: str
    """The start of the full names of the scope's steps, such as `plan#1/`. It is empty for the agent."""
    model_step_names: StepNames
    """Names the steps of the scope's model calls."""
    is_tool: bool
    expected_calls: list[ExpectedCall] = field(default_factory=list)
    """The tool calls of the scope's replies, the newest reply first. A call leaves when a request has its result."""
    taken_steps: set[str] = field(default_factory=set)
    """The steps of the tool calls that this host has taken in this scope, such as `tool:c0`."""


class ScopeStates:
    """The states of all scopes of one run. Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self.used_call_ids = {*execution.has_result_by_call_id}
        """The ids that tool calls have in the log. A new call must get another one."""
        self._execution = execution
        self._prefix_by_begun_step: dict[str, str] = {}  # such as {"tool:c0": "plan#1/"}, for all hosts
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
        """Returns whether the caller may take the step of a tool call."""
        scope = self.current()
        if step in scope.taken_steps:
            return False
        if step not in self._prefix_by_begun_step:
            return True
        # If an earlier host has begun the step in this scope, the replay must take it again.
        return self._prefix_by_begun_step[step] == scope.prefix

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
            is_tool = attempt.name.rpartition("/")[2].startswith(TOOL_STEP_PREFIXES)
            # This order replays the steps inside the attempt. Without it, no model calls are recorded there.
            order = self._execution.scopes.order_inside(attempt)
            model_calls = order.replies if order else RecordedModelCalls()
            self._state_by_attempt[attempt] = self._new_state(f"{attempt.name}/", model_calls, is_tool=is_tool)
        return self._state_by_attempt[attempt]

    def _new_state(self, prefix: str, model_calls: RecordedModelCalls, *, is_tool: bool) -> ScopeState:
        return ScopeState(prefix, StepNames(self._execution.journal, prefix, model_calls), is_tool)
