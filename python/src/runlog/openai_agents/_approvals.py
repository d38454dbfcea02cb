"""Turns the SDK's `needs_approval` into interrupts.

When a tool call needs an approval, the SDK stops and returns a RunState. `raise_interrupts` stores that state in a
step, and the run ends. A later run brings the person's decisions, and `resume` applies them to the stored state. The
stored state with its decisions is a *paused turn*.

Several runs can resume the same interrupt, for example if the first one fails. So a call can already have a result,
or a denial, when its decision arrives.
"""

import functools
from typing import Any

from agents import Agent, RunResult, RunState

from .._api_types import JsonObject
from .._decisions import Decision, outdated_error
from .._events import object_in
from .._step import Step
from .._steps._execution import Execution
from .._steps._function_step import perform
from ._agent_discovery import team_of
from ._approval_requests import Approval, ApprovalRequest, approval_of, grouped_by_call, joint_approval, requests_of
from ._approved_calls import check_edit, check_performed, check_reviewed, is_due, result_of
from ._context_across_approvals import ContextChanges
from ._paused_state_lookup import APPROVALS_STEP, PausedTurns
from ._private_api import set_first_agent
from ._reply_layout import METADATA
from ._run_state_codec import directory_of, dump_state, load_state
from ._steering import SteeringMessages


class Approvals:
    """The approvals of one call of `invoke`."""

    def __init__(self, execution: Execution, agent: Agent[Any], context: Any, steering: SteeringMessages) -> None:
        self._execution, self._agent, self._context, self._steering = execution, agent, context, steering
        self.open_calls: set[str] = set()
        """After `resume`: the ids of the tool calls that wait for an approval in the stored state."""
        self.denied: set[str] = set()
        """After `resume`: the ids of the tool calls that a person has denied."""
        self.call_id = ""
        """After `resume`: the transcript's id of one decided call. `invoke` finds the later messages by it."""
        self._context_changes = ContextChanges(context)
        self._decisions: dict[str, Decision] = {}  # by interrupt id

    async def raise_interrupts(self, result: RunResult, metadata: JsonObject) -> None:
        """Makes the run end as `waiting`, with one interrupt for each approval. Each gets `metadata`."""
        # The SDK stores only the approvals of agents that it can reach from the first one. `directory_of` returns a
        # dummy agent that reaches them all.
        set_first_agent(result, directory_of(self._agent))
        state = result.to_state()
        requests = requests_of(state)

        async def store(_: Step) -> JsonObject:
            return {
                "agent": self._agent.name,
                "ids": [request.interrupt_id for request in requests],
                "state": dump_state(state),
                "late": self._steering.inserted,  # user messages that were inserted while the agent ran
                **self._context_changes.dump(),
            }

        await perform(self._execution, APPROVALS_STEP, store)
        for request in requests:
            # A note becomes a part of the run's RUN_FINISHED.
            self._execution.add_note({"interrupt": request.interrupt(metadata)})

    async def resume(self, *, context_lasts: bool) -> RunState[Any] | None:
        """Returns the RunState that this run resumes, with its decisions applied.

        It also restores the user's context object from the stored state. With `context_lasts` it does not: the object
        is then carried from run to run (`start_with_last_context`), and can already have newer changes.
        """
        turn = await self._execution.singleton(PausedTurns).take_newest(self._agent.name)
        if not turn:
            return None
        if not context_lasts:
            self._context_changes.restore(turn.value)
        self._steering.inserted = turn.value["late"]
        self._decisions = turn.decisions
        self.call_id = next(iter(turn.decisions.values())).call_id
        state = await load_state(turn.value["state"], self._agent, self._context)
        requests = requests_of(state)
        for request in requests:
            await self._check_decision(request)
        self.open_calls = {request.call_id for request in requests}
        for group in grouped_by_call(requests):
            self._apply_decisions(state, group)
        return state

    def is_state_outdated(self, later_messages: list[JsonObject]) -> bool:
        """Returns whether the agent must continue from the conversation, and not from the stored state.

        `later_messages` came after the interrupt. The state is outdated if the model has replied in them, unless an
        approved call has yet to run, which needs the state. If an earlier run has denied such a call, this run fails:
        the model's reply can build on that denial.
        """
        if not any(message["role"] == "assistant" for message in later_messages):
            return False
        yet_to_run = [decision for decision in self._decisions.values() if is_due(self._execution, decision)]
        # `is_due` holds only for an approved call that has no result, or a denial from an earlier run.
        for decision in yet_to_run:
            if result_of(self._execution, decision):  # so this result is a denial
                raise self._execution.fail(outdated_error(decision.id))
        return not yet_to_run

    async def require_approved_calls(self) -> None:
        """Registers checks for the end of the run. They fail it if an approved call of the agent's tools has not run.

        The checks wait until then because a later `invoke` can still run these calls.
        """
        decisions = [*self._decisions.values()]
        # `remaining` has the paused turns that this run brings decisions for, and that no `resume` has taken yet.
        for turn in await self._execution.singleton(PausedTurns).remaining():
            decisions += [decision for decision in turn.decisions.values() if self._has_tool_of(decision)]
        checks = [functools.partial(check_performed, self._execution, decision) for decision in decisions]
        self._execution.final_checks += checks

    async def _check_decision(self, request: ApprovalRequest) -> None:
        """Raises if a person has approved another call than the one that would run."""
        decision = self._decisions.get(request.interrupt_id)
        if decision and decision.approves:
            check_edit(self._execution, decision, request.item)
            if request.is_top_level:  # not the call of an inner agent
                await check_reviewed(self._execution, decision, request.item)

    def _apply_decisions(self, state: RunState[Any], group: list[ApprovalRequest]) -> None:
        """Approves or rejects requests in the SDK's state. Without a decision, they stay open.

        The requests of a `group` have the same tool name and call id. Older SDKs cannot tell them apart, so they are
        decided together.
        """
        approval = joint_approval([self._approval_for(request) for request in group])
        if approval is None:
            return
        if approval.approved:
            for request in group:
                state.approve(request.item, always_approve=approval.always)
        else:
            for request in group:
                state.reject(request.item, always_reject=approval.always)
            self.denied |= {request.call_id for request in group if request.is_top_level}

    def _approval_for(self, request: ApprovalRequest) -> Approval | None:
        """Returns what to tell the SDK about a request, or None if it is still undecided."""
        decision = self._decisions.get(request.interrupt_id)
        approval = None if decision is None else approval_of(decision)
        earlier_tool = self._execution.journal.earlier_steps.tool(request.call_id)
        if earlier_tool and earlier_tool.outcome and not (approval and approval.approved):
            # An earlier run has resumed the same interrupt, and the tool's step has ended there. Approve the call
            # even without an approval in this run: the step only returns the stored outcome.
            return Approval(True)
        return approval

    def _has_tool_of(self, decision: Decision) -> bool:
        """Returns whether the decision can be about a tool of this agent. An MCP server can have any tool."""
        name = object_in(object_in(decision.interrupt, "metadata"), METADATA).get("tool")
        team = team_of(self._agent)
        return any(agent.mcp_servers or any(tool.name == name for tool in agent.tools) for agent in team)
