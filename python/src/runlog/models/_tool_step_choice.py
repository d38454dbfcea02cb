"""Chooses the step in which a durable tool runs, by finding the model's tool call that it serves.

A *tool call* is the model's request for a tool. An *invocation* is a library's call of the tool's Python function.

The tool's step is named after its tool call, and stores the call's result. But most libraries give a tool only its
arguments, and not the id of the call. So the invocation is compared with the open tool calls of this run, and then with
those of earlier runs. If none matches, the tool runs as a standalone step, which gives no tool call a result.
"""

from .._steps._execution import Execution
from .._tool_call_ids import logged_id, without_suffix
from ._earlier_tool_call_matching import EarlierCallMatcher
from ._earlier_tool_calls import EarlierCall, EarlierCalls
from ._scope_state import ScopeStates
from ._tool_call_matching import ToolCallMatcher
from ._tool_invocation import ToolInvocation, ToolStep, not_approved_error


async def choose_tool_step(execution: Execution, invocation: ToolInvocation) -> ToolStep:
    """Returns the step for an invocation, which the caller must begin.

    It raises `not_approved` if the tool call lacks its approval. Otherwise the tool would run now, and again in the run
    that gets the approval.
    """
    # A tool has its own conversation, so an invocation inside another tool cannot serve the thread's earlier calls.
    is_in_tool = execution.singleton(ScopeStates).is_in_tool()
    earlier_calls = [] if is_in_tool else await execution.singleton(EarlierCalls).all()
    log_id = logged_id(invocation.call_id or "")  # the id as the log has it: a long one is hashed
    earlier_call_with_id = _find_by_id(earlier_calls, log_id)
    if log_id and not earlier_call_with_id:
        await _reject_if_decided_elsewhere(execution, log_id)
    earlier_matcher = EarlierCallMatcher(execution, invocation, earlier_calls)

    # The calls of this run come first. But a call of an earlier run with the invocation's id is strong evidence. Then a
    # call of this run wins only if it has that id, too.
    if step := ToolCallMatcher(execution, invocation).take_best(needs_id=earlier_call_with_id is not None):
        return step
    if earlier_call_with_id:
        return earlier_matcher.take([earlier_call_with_id])
    if invocation.call_id in execution.has_result_by_call_id:  # the keys include the calls without a result
        # The id names a call of this run that is not available, for example because the tool has run for it already.
        # The invocation must not take an unrelated earlier call that only has the same arguments.
        return invocation.standalone_step
    return earlier_matcher.take_by_arguments()


def _find_by_id(calls: list[EarlierCall], log_id: str) -> EarlierCall | None:
    """Returns the call with an id. The transcript adds a suffix to a reused id, and `log_id` can lack that suffix."""
    if not log_id:
        return None
    return next((call for call in calls if log_id in (call.id, without_suffix(call.id))), None)


async def _reject_if_decided_elsewhere(execution: Execution, log_id: str) -> None:
    """Raises `not_approved` if the id names a finished tool call of an earlier run that needed an approval.

    Another run has got that approval and has run the tool. This run must not run the tool again.
    """
    scopes = execution.singleton(ScopeStates)
    # The id belongs to a call that this run has made or serves, or to the separate conversation of a tool.
    if log_id in scopes.used_call_ids or scopes.is_in_tool():
        return
    # Look for an interrupt about the call on which this run has no decision. Another run can have had one.
    if interrupt_state := await execution.singleton(EarlierCalls).undecided_interrupt_about(log_id):
        raise not_approved_error(log_id, interrupt_state)
