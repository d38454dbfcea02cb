"""Chooses the step in which a durable tool runs, by finding the model's tool call that it serves.

The model makes the tool call `c1`: `weather(city="Oslo")`. The library then calls the Python function `weather`, which
is an *invocation*. It must run in the step `tool:c1`, which stores the result of `c1`. But most libraries pass only
"Oslo", and not the id. And `c1` can be from an earlier run, which has ended to ask for an approval.

If no tool call matches, the tool runs as a standalone step, which gives no tool call a result.
"""

from ..._steps._execution import Execution
from ..._tool_call_ids import id_meant_by, logged_id
from .._scope_state import ScopeStates
from ._earlier_tool_call_matching import EarlierCallMatcher
from ._earlier_tool_calls import EarlierCall, EarlierCalls
from ._tool_call_matching import ToolCallMatcher
from ._tool_invocation import ToolInvocation, ToolStep, not_approved_error


async def choose_tool_step(execution: Execution, invocation: ToolInvocation) -> ToolStep:
    """Returns the step for an invocation, which the caller must begin.

    It raises `not_approved` if the tool call lacks its approval. Otherwise the tool would run now, and again in the run
    that gets the approval.
    """
    earlier_calls = await _open_calls_of_earlier_runs(execution)
    earlier_call_with_id = None
    if log_id := logged_id(invocation.call_id or ""):  # the library has passed an id. The log has a long one hashed
        earlier_call_with_id = _find_by_id(earlier_calls, log_id)
        if not earlier_call_with_id:
            await _check_closed_call(execution, log_id, invocation)
    earlier_matcher = EarlierCallMatcher(execution, invocation, earlier_calls)

    # 1. A call of this run. If an earlier call has the invocation's id, equal arguments are not enough to beat it.
    if step := ToolCallMatcher(execution, invocation).take_best(needs_id=earlier_call_with_id is not None):
        return step
    # 2. The earlier call with the id.
    if earlier_call_with_id:
        return earlier_matcher.take([earlier_call_with_id])
    # 3. No call, if the id belongs to this run but rule 1 has found nothing, as when the tool has run for it already.
    calls_of_this_run = execution.has_result_by_call_id.keys()
    if invocation.call_id in calls_of_this_run:
        return invocation.standalone_step
    # 4. An earlier call with the same arguments, or else no call.
    return earlier_matcher.take_by_arguments()


async def _open_calls_of_earlier_runs(execution: Execution) -> list[EarlierCall]:
    if execution.singleton(ScopeStates).is_in_tool():
        return []  # a tool has its own conversation, so an invocation inside it cannot serve the thread's calls
    return await execution.singleton(EarlierCalls).with_removed()


def _find_by_id(calls: list[EarlierCall], log_id: str) -> EarlierCall | None:
    call_id = id_meant_by(log_id, [call.id for call in calls])
    return next((call for call in calls if call.id == call_id), None)


async def _check_closed_call(execution: Execution, log_id: str, invocation: ToolInvocation) -> None:
    """Raises if the id names a call that needs an approval, and that has a result or has left the transcript.

    Run 1 asks to approve `c1`, and run 2 brings the approval and runs the tool. If the library invokes the tool for
    `c1` again in run 3, that run has no decision on the interrupt, and must not repeat the tool.
    """
    scopes = execution.singleton(ScopeStates)
    # The id belongs to a call that this run has made or serves, or to the separate conversation of a tool.
    if log_id in scopes.used_call_ids or log_id in execution.has_result_by_call_id or scopes.is_in_tool():
        return
    earlier_calls = execution.singleton(EarlierCalls)
    interrupt_state = await earlier_calls.interrupt_state_of(log_id)
    earlier_calls.interrupts.enforce_decisions(log_id, invocation.arguments)
    if interrupt_state not in (None, "approved"):
        raise not_approved_error(log_id, interrupt_state)
