"""Turns the SDK's `needs_approval` into interrupts.

1. In run 1, the model calls `refund`, which needs an approval. The SDK stops and returns a RunState. `raise_interrupts`
   stores that state in a step, and the run ends.
2. Run 2 brings a person's decision. `resume` finds the stored state, which with its decisions is a *paused turn*, and
   applies the decision to it. The SDK continues there.
3. If run 2 fails, run 3 can resume the same interrupt. By then, `refund` can have a result or a denial, and the model
   can have replied to that.
"""

import functools
from typing import Any, NamedTuple

from agents import Agent, RunResult, RunState

from .._api_types import JsonObject
from .._decisions import Decision, outdated_error
from .._events import object_in
from .._step import Step
from .._steps._execution import Execution
from .._steps._function_step import run_step
from ._agent_discovery import team_of
from ._approval_requests import requests_of
from ._approved_calls import check_performed, is_due, result_of
from ._context_across_approvals import ContextChanges
from ._decision_applying import apply_decisions
from ._paused_state_lookup import APPROVALS_STEP, PausedTurns
from ._private_api import set_first_agent
from ._reply_layout import METADATA
from ._run_state_codec import directory_of, dump_state, load_state
from ._steering import SteeringMessages


class ResumedTurn(NamedTuple):
    """A paused turn to which the decisions of this run have been applied."""

    state: RunState[Any]
    open_calls: set[str]
    """The ids of the tool calls that have waited for an approval in the state."""
    denied_calls: set[str]
    decided_call_id: str
    """The transcript's id of one decided call. It shows where in the conversation the turn has paused."""


class Approvals:
    """The approvals of one call of `invoke`."""

    def __init__(self, execution: Execution, agent: Agent[Any], context: Any, steering: SteeringMessages) -> None:
        self._execution, self._agent, self._context, self._steering = execution, agent, context, steering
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
                **self._context_changes.dump(),  # how the user's context object has changed during this `invoke`
            }

        await run_step(self._execution, APPROVALS_STEP, store)
        for request in requests:
            # A note becomes a part of the run's RUN_FINISHED.
            self._execution.add_note({"interrupt": request.interrupt(metadata)})

    async def resume(self, *, context_lasts: bool) -> ResumedTurn | None:
        """Returns the turn that this run resumes, if any. It also restores the user's context object from that turn.

        With `context_lasts`, the object is carried from run to run. It can have newer changes, so it is not restored.
        """
        turn = await self._execution.singleton(PausedTurns).take_newest(self._agent.name)
        if not turn:
            return None
        if not context_lasts:
            self._context_changes.restore(turn.value)
        self._steering.inserted = turn.value["late"]
        self._decisions = turn.decisions
        decided_call_id = next(iter(turn.decisions.values())).call_id
        state = await load_state(turn.value["state"], self._agent, self._context)
        requests = requests_of(state)
        denied_calls = await apply_decisions(self._execution, state, requests, turn.decisions)
        return ResumedTurn(state, {request.call_id for request in requests}, denied_calls, decided_call_id)

    def is_state_outdated(self, later_messages: list[JsonObject]) -> bool:
        """Returns whether the agent must continue from the conversation, because it has gone on since the pause."""
        has_model_replied = any(message["role"] == "assistant" for message in later_messages)
        if not has_model_replied:
            return False
        # An approved call is due if it has no result, or only an earlier denial.
        approved_but_not_run = [decision for decision in self._decisions.values() if is_due(self._execution, decision)]
        for decision in approved_but_not_run:
            # A call that has not run has a result only if an earlier run has denied it. The reply can build on that.
            if result_of(self._execution, decision):
                raise self._execution.fail(outdated_error(decision.id))
        return not approved_but_not_run  # only the stored state can run such a call

    async def require_approved_calls(self) -> None:
        """Registers checks for the end of the run. They fail it if an approved call of the agent's tools has not run.

        The checks wait until then because a later `invoke` can still run these calls.
        """
        decisions = [*self._decisions.values()]
        for turn in await self._execution.singleton(PausedTurns).remaining():
            decisions += [decision for decision in turn.decisions.values() if self._has_tool_of(decision)]
        checks = [functools.partial(check_performed, self._execution, decision) for decision in decisions]
        self._execution.final_checks += checks

    def _has_tool_of(self, decision: Decision) -> bool:
        """Returns whether the decision can be about a tool of this agent. An MCP server can have any tool."""
        name = object_in(object_in(decision.interrupt, "metadata"), METADATA).get("tool")
        team = team_of(self._agent)
        return any(agent.mcp_servers or any(tool.name == name for tool in agent.tools) for agent in team)
