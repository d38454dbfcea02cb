"""Finds the tool call of an earlier run for which a library invokes a durable tool.

For example, the model makes the call `c1`, `pay(amount=9)`, and the run ends to ask for an approval. In the next run,
the library invokes the function `pay` with `amount=9`, but without an id. This *invocation* matches `c1`, and *takes*
it: the tool runs as the step `tool:c1`, which gives `c1` its result. Until then, `c1` is *free*.

If no call matches for certain, the tool runs as a *standalone step*, which gives no call a result.
"""

from ..._errors import RunlogError
from ..._steps._execution import Execution
from ..._warnings import warn_once
from .._scope_state import ScopeStates
from ._earlier_tool_calls import EarlierCall, EarlierCalls
from ._tool_argument_similarity import Distance, distance, leaves_of
from ._tool_invocation import ID_ADVICE, ToolInvocation, ToolStep, are_interchangeable, not_approved_error


class EarlierCallMatcher:
    """Matches one invocation. Its methods raise if the tool call lacks its approval."""

    def __init__(self, execution: Execution, invocation: ToolInvocation, calls: list[EarlierCall]) -> None:
        self._execution = execution
        self._scope_states = execution.singleton(ScopeStates)
        self._interrupts = execution.singleton(EarlierCalls).interrupts
        self._invocation = invocation
        if calls:
            self._scope_states.record_begun_steps()  # `run.tool` can have taken a call in the meantime
        self._free_calls = [call for call in calls if self._is_free(call)]

    def take_by_arguments(self) -> ToolStep:
        """Takes the call that has the name and the arguments of the invocation, if there is one."""
        name = self._invocation.name
        best_calls = self._best_among([call for call in self._free_calls if call.name == name])
        if not best_calls:
            return self._invocation.standalone_step
        # If only some of these calls have begun, a wrong guess would repeat the tool's effect or skip it.
        if len({call.has_begun for call in best_calls}) > 1:
            reason = f"Two calls of {name} have the same arguments, and an earlier run has begun one. {ID_ADVICE}."
            raise self._execution.fail(RunlogError("ambiguous_call", reason))
        return self.take(best_calls)

    def _best_among(self, calls: list[EarlierCall]) -> list[EarlierCall]:
        """Returns the calls that match best.

        The invocation must have all arguments of the call, because a program can also run a tool without a model.
        """
        # `lacking` counts the values in the call's arguments that the invocation does not have.
        distances = {call: self._distance_to(call) for call in calls}
        calls_with_all_arguments_passed = [call for call in calls if distances[call].lacking == 0]
        candidates = self._likeliest_group(calls_with_all_arguments_passed)
        if not candidates:
            if any(map(_is_approved, calls)):
                warn_once(
                    "a tool has other arguments than its approved call, so that call gets no result. %s", ID_ADVICE
                )
            return []
        least_distance = min(distances[call] for call in candidates)
        return [call for call in candidates if distances[call] == least_distance]

    def _distance_to(self, call: EarlierCall) -> Distance:
        """Compares the invocation with the call as the model has made it, or as an approver has edited it."""
        versions = [call.arguments, *self._interrupts.edits_of(call.id)]
        return min(distance(self._invocation.leaves, leaves_of(arguments)) for arguments in versions)

    def _likeliest_group(self, calls: list[EarlierCall]) -> list[EarlierCall]:
        """Returns the approved calls, or else those that need no approval, or else those that lack it."""
        for is_in_group in (_is_approved, _may_run_without_approval, self._lacks_approval):
            if group := [call for call in calls if is_in_group(call)]:
                return group
        return []

    def _lacks_approval(self, call: EarlierCall) -> bool:
        """Returns whether a call counts as unapproved. A call without an interrupt has the `interrupt_state` None."""
        is_resolved_by_another_run = call.interrupt_state == "closed"
        if call.interrupt_state is None or is_resolved_by_another_run:
            return False
        # A call without arguments would match any invocation. So it counts only if that has no arguments either.
        # The leaves of arguments are their scalar values.
        return bool(leaves_of(call.arguments)) or not self._invocation.leaves

    def take(self, best_calls: list[EarlierCall]) -> ToolStep:
        """Takes the first of some calls that fit equally well, unless the result could go to the wrong one."""
        call = best_calls[0]
        if self._has_begun_anywhere(call):  # its step must continue
            self._check_available(call)
            return self._take_step_of(call)

        if self._has_begun_as_standalone_step():
            return self._invocation.standalone_step
        self._check_available(call)
        if not are_interchangeable(best_calls):  # taking the first would be a guess
            return self._invocation.standalone_step
        return self._take_step_of(call)

    def _take_step_of(self, call: EarlierCall) -> ToolStep:
        self._scope_states.take(call.step)
        self._scope_states.used_call_ids.add(call.id)  # so that no new call gets this id
        return ToolStep(call.step, call.id)

    def _is_free(self, call: EarlierCall) -> bool:
        """Returns whether no invocation has taken the call's step, and this host has not called it otherwise."""
        return self._scope_states.is_free(call.step) and not self._execution.scopes.count_of(call.step)

    def _has_begun_anywhere(self, call: EarlierCall) -> bool:
        """Returns whether the call's step has begun in an earlier run, or on an earlier host of this run."""
        full_name = f"{self._scope_states.current().prefix}{call.step}#1"
        return call.has_begun or full_name in self._execution.journal.attempt_counts

    def _has_begun_as_standalone_step(self) -> bool:
        """Returns whether an earlier host or run has begun this invocation as a standalone step.

        Old runs can have such a step. The tool then keeps that step and its idempotency key.
        """
        journal = self._execution.journal
        full_name = self._scope_states.next_full_name(self._invocation.standalone_step.name)
        return full_name in journal.attempt_counts or full_name in journal.earlier_steps.function_steps

    def _check_available(self, call: EarlierCall) -> None:
        """Raises if the call is taken already, or lacks the approval of these arguments."""
        if call not in self._free_calls:
            advice = "To try again, use the option retry"
            raise RunlogError("invalid_event", f"This run has called the tool of {call.id} already. {advice}.")
        self._interrupts.enforce_decisions(call.id, self._invocation.arguments)
        if not call.has_begun and call.interrupt_state not in (None, "approved"):
            raise not_approved_error(call.id, call.interrupt_state)


def _is_approved(call: EarlierCall) -> bool:
    return call.interrupt_state == "approved"


def _may_run_without_approval(call: EarlierCall) -> bool:
    """Returns whether a call has no interrupt, and this run is expected to execute it or to continue it."""
    return not call.interrupt_state and (call.is_due or call.has_begun)
