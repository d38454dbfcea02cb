"""Finds the tool call of the current run for which a library invokes a durable tool.

A *durable tool* is a function of the user that runs as a step. A *tool call* is what a model's reply asks for. An
*invocation* is one call of that function by a library, which may not say which tool call it serves.

This module matches by the call's id if the library has passed one, and otherwise by name and arguments. A tool call is
*free* until an invocation *takes* it, by beginning the step that is named after the call. A call has two ids: `id` in
the log, and `provider_id`, which the library knows. It is *silent* if its reply is kept out of the conversation.

An invocation runs as one of three steps:

- The step of a call (`call.step`), if the match is certain. That call gets the result, unless it is silent.
- The ambiguous step, if the match is not certain. No call gets the result, because none must get a wrong one.
- Its `standalone_step`, if no call matches.

In a replay, the choice of the earlier host stays.
"""

from typing import NamedTuple

from ..._errors import RunlogError
from ..._steps._execution import Execution
from ..._steps._framework import current_framework
from ..._warnings import warn_once
from .._scope_state import ScopeStates
from ._copied_results import CopiedResults
from ._expected_tool_calls import ExpectedCall
from ._tool_argument_similarity import Distance
from ._tool_invocation import ID_ADVICE, ToolInvocation, ToolStep, are_interchangeable, not_approved_error


class _Mismatch(NamedTuple):
    """How badly a call fits an invocation. The lowest wins: the id counts most, then the name, then the arguments."""

    id_differs: bool
    name_differs: bool
    distance: Distance


class ToolCallMatcher:
    """Matches one invocation."""

    def __init__(self, execution: Execution, invocation: ToolInvocation) -> None:
        self._execution = execution
        self._scopes = execution.singleton(ScopeStates)
        self._copied_results = execution.singleton(CopiedResults).unclaimed
        self._invocation = invocation
        self._ambiguous_step = f"{invocation.standalone_step.name}:unsure"

    def take_best(self, *, needs_id: bool) -> ToolStep | None:
        """Takes the free call that fits best, if there is one. With `needs_id`, it must have the invocation's id."""
        candidates = self._candidates_with_id() if needs_id else self._candidates_with_id_or_name()
        best_calls = self._best_among([call for call in candidates if self._scopes.is_free(call.step)])
        if not best_calls:
            return None
        # Prefer a call whose step an earlier host has begun, and then one that no ambiguous invocation may have served.
        call = min(best_calls, key=lambda call: (not self._is_recorded(call.step), call.may_have_run))
        step = self._choose_step(call, is_certain=self._is_certain(best_calls))
        self._reject_if_interrupted(call)
        if step == self._ambiguous_step:
            self._reject_ambiguous_repeat(best_calls)
            warn_once("the arguments of the tool %s do not show its call. %s", self._invocation.name, ID_ADVICE)
            call.may_have_run = True
        self._scopes.take(step)
        gives_result = step == call.step and not call.is_silent
        return ToolStep(step, call.id, self._copied_results.get(call.id)) if gives_result else ToolStep(step, None)

    def _reject_ambiguous_repeat(self, calls: list[ExpectedCall]) -> None:
        """Fails the run if the tool may have run for the invocation before it was durable, with an unknown result."""
        if any(call.id in self._copied_results for call in calls) and not self._is_recorded(self._ambiguous_step):
            cause = f"Several calls of {self._invocation.name} fit these arguments, and an earlier host has run one"
            raise self._execution.fail(RunlogError("ambiguous_call", f"{cause}. {ID_ADVICE}"))

    def _candidates_with_id(self) -> list[ExpectedCall]:
        return [call for call in self._calls_in_enclosing_scopes() if self._has_same_id(call)]

    def _candidates_with_id_or_name(self) -> list[ExpectedCall]:
        name = self._invocation.name
        calls = self._calls_in_enclosing_scopes()
        if call_from_other_step := self._call_from_other_step(calls):
            calls.append(call_from_other_step)
        candidates = [call for call in calls if self._has_same_id(call) or call.name == name]
        if calls and not candidates:
            warn_once("the model has not called a tool %s. If it knows it by another name, set `name`", name)
        return candidates

    def _calls_in_enclosing_scopes(self) -> list[ExpectedCall]:
        """Returns the calls of the replies that the library has got in the caller's scope, or in one around it."""
        return [call for scope in self._scopes.enclosing() for call in scope.expected_calls]

    def _call_from_other_step(self, enclosing_calls: list[ExpectedCall]) -> ExpectedCall | None:
        """Returns the call with the invocation's id if the conversation has it, but the enclosing scopes do not.

        That happens when a program calls the model in one step, and runs the tool outside that step.
        """
        # A tool has its own conversation, so it takes no such call. Neither does code inside a framework's adapter.
        # There, `scope()` names the framework's running part, such as a node of a graph.
        if self._scopes.is_in_tool() or current_framework.get().scope():
            return None
        call_id = self._invocation.call_id
        if not call_id or not self._is_in_conversation(call_id) or any(map(self._has_same_id, enclosing_calls)):
            return None
        name = self._invocation.name
        # Only the id and the name of that call are known here.
        call = ExpectedCall(call_id, call_id, name, arguments="", is_silent=False, reply=None, delivered_at=0)
        return None if self._has_result_from_elsewhere(call) else call

    def _best_among(self, calls: list[ExpectedCall]) -> list[ExpectedCall]:
        mismatches = [self._mismatch_of(call) for call in calls]
        return [call for call, mismatch in zip(calls, mismatches, strict=True) if mismatch == min(mismatches)]

    def _mismatch_of(self, call: ExpectedCall) -> _Mismatch:
        return _Mismatch(
            id_differs=not self._has_same_id(call),
            name_differs=call.name != self._invocation.name,
            distance=self._invocation.distance_to(call),
        )

    def _is_certain(self, best_calls: list[ExpectedCall]) -> bool:
        """Returns whether the invocation fits only one call, or only equal calls of one reply."""
        call = best_calls[0]
        call_id = self._invocation.call_id
        # An id that is known to belong to a call decides alone. Any other id may be the library's invention.
        if self._has_same_id(call):
            return len(best_calls) == 1
        if call_id and self._is_in_conversation(call_id):
            return False
        competitors = self._competitors_of(call)
        if self._has_result_from_elsewhere(call):
            return False
        return are_interchangeable(competitors) and all(competitor.reply is call.reply for competitor in competitors)

    def _competitors_of(self, call: ExpectedCall) -> list[ExpectedCall]:
        """Returns the calls in the scope of `call` that fit the invocation as well as it does, including itself.

        The calls of the same reply compete even if they are taken, because a program can run a tool twice.
        """
        best_distance = self._invocation.distance_to(call)
        scope = next(scope for scope in self._scopes.enclosing() if call in scope.expected_calls)
        competitors = []
        for candidate in scope.expected_calls:
            can_compete = candidate.reply is call.reply or self._scopes.is_free(candidate.step)
            if candidate.name == call.name and can_compete and self._fits_as_well(candidate, best_distance):
                competitors.append(candidate)
        return competitors

    def _fits_as_well(self, call: ExpectedCall, best_distance: Distance) -> bool:
        """Returns whether a call fits as well as the best one.

        After an exact match, it must be exact, too. Otherwise it must explain as many of the invocation's arguments:
        `extra` counts the values in the invocation that the call lacks.
        """
        distance = self._invocation.distance_to(call)
        return distance.is_exact if best_distance.is_exact else distance.extra <= best_distance.extra

    def _choose_step(self, call: ExpectedCall, *, is_certain: bool) -> str:
        """Returns the name of the step. If an earlier host has begun one of the possible steps, it is that one."""
        by_preference = [call.step, self._ambiguous_step] if is_certain else [self._ambiguous_step, call.step]
        for step in (*by_preference, self._invocation.standalone_step.name):
            if self._is_recorded(step):
                return step
        return by_preference[0]

    def _reject_if_interrupted(self, call: ExpectedCall) -> None:
        """Raises if this run has raised an interrupt about the call. Only a later run can have the approval."""
        # The notes are what the run will add to its RUN_FINISHED, including its interrupts.
        for note in self._execution.notes:
            if note.get("interrupt", {}).get("toolCallId") == (call.provider_id or call.id):
                raise not_approved_error(call.id, "pending")

    def _has_same_id(self, call: ExpectedCall) -> bool:
        return bool(self._invocation.call_id) and call.provider_id == self._invocation.call_id

    def _is_in_conversation(self, call_id: str) -> bool:
        return call_id in self._execution.has_result_by_call_id

    def _has_result_from_elsewhere(self, call: ExpectedCall) -> bool:
        """Returns whether the call has a result, and the invocation would not replay the step that has stored it."""
        if call.id in self._copied_results:  # the invocation would return that result
            return False
        return bool(self._execution.has_result_by_call_id.get(call.id)) and not self._is_recorded(call.step)

    def _is_recorded(self, step: str) -> bool:
        """Returns whether the journal says that the next step with this name has begun."""
        return self._scopes.next_full_name(step) in self._execution.journal.attempt_counts
